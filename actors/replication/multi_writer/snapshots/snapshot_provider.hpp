#pragma once
/// Sends snapshots to the peers that request them, because those peers lack entries that this
/// replica's log has compacted. Each transfer is a snapshot_upload that reads a snapshot_stream.
/// Runs inside the replica's actor.
///
/// The provider keeps the log entries that a receiver needs after the snapshot, and drops a
/// transfer whose receiver has been silent for 10 s.
///
/// Receives: SnapshotRequest and SnapshotReply. The receiving side is snapshot_fetcher.hpp.

#include "actors/replication/multi_writer/log_exchange/peer_table.hpp"
#include "actors/replication/multi_writer/snapshots/snapshot_stream.hpp"

#include <map>
#include <memory>
#include <optional>

namespace understudy::multi_writer {

class snapshot_provider {
 public:
  snapshot_provider(node_actor& self, const group& replica_group, store& local_store,
                    log_compactor& compactor)
      : self_(self), group_(replica_group), store_(local_store), compactor_(compactor) {}

  /// Starts a transfer to `from`, or keeps the running transfer alive.
  void handle_request(message::SnapshotRequest::Reader request, node_id from);
  void handle_reply(message::SnapshotReply::Reader reply, node_id from);
  /// Probes stalled transfers and drops ended transfers. Call on every heartbeat.
  void tick(const peer_table& peers);

 private:
  struct transfer {
    std::shared_ptr<snapshot_stream> stream;
    std::shared_ptr<snapshot_upload> upload;
    time_point last_contact;
    crdt::version_vector catch_up_vector;  ///< The local entries when the snapshot was installed.
    std::uint64_t written_bytes = 0;  ///< The bytes of the snapshot that the receiver has written.
    /// The fewest entries that the receiver has lacked since it has installed the snapshot.
    std::optional<std::uint64_t> lag_min;
    time_point advanced_at;            ///< When one of these two has last improved.
    std::uint64_t log_bytes_then = 0;  ///< The log's appended_bytes() at that time.
  };

  void record_progress(transfer& current) const;
  void pin_log();
  bool is_paused_for(node_id receiver) const;
  /// Records the progress of `receiver`, and returns false if the transfer has ended.
  bool renew(node_id receiver, transfer& current, const peer_table& peers) const;

  node_actor& self_;
  const group& group_;
  store& store_;
  log_compactor& compactor_;
  std::map<node_id, transfer> transfers_;
};

}  // namespace understudy::multi_writer
