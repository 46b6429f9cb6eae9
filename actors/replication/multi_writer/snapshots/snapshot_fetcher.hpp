#pragma once
/// Catches up a replica that lacks compacted entries, such as a new replica or a replica that was
/// down for a long time, from a peer's snapshot. Runs inside the replica's actor.
///
/// 1. Download. The fetcher requests the snapshot, and a snapshot_download writes the snapshot to a
///    file. The replica keeps serving. A transfer is abandoned after 5 s without a chunk.
/// 2. Verify. A background work item checks all blocks, and that the disk has space for a second
///    copy.
/// 3. Merge. The fetcher reads one block at a time, merges the block into the records, and appends
///    the block to the log. Only the whole snapshot is consistent, so the store accepts no other
///    reads or writes meanwhile (store::is_merging()). The event loop stays responsive.
///
/// The fetcher keeps a few blocks in memory, regardless of the size of the snapshot.
///
/// Receives: SnapshotChunk. Sends: SnapshotRequest and SnapshotReply.

#include "actors/replication/multi_writer/storage/store.hpp"
#include "actors/replication/replica/log_backlog.hpp"
#include "actors/replication/replica/snapshots/snapshot_download.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>

namespace understudy::multi_writer {

class snapshot_fetcher {
 public:
  /// `on_merge_ended` is called after each merge, with true if the snapshot was installed.
  snapshot_fetcher(node_actor& self, const group& replica_group, store& local_store,
                   const log_backlog& backlog, std::function<void(bool installed)> on_merge_ended);

  /// Starts, repeats or abandons the request. `offered_by` is a peer that offers a snapshot, if
  /// any. Call on every heartbeat.
  void tick(std::optional<node_id> offered_by);
  /// Abandons a transfer, but not a merge. Call instead of tick() while the moves are paused.
  void pause();
  /// Returns how much of the latest snapshot has arrived.
  std::uint64_t received_bytes() const { return received_bytes_; }
  void handle_chunk(message::SnapshotChunk::Reader chunk, node_id from);
  /// Continues a merge that waits for the log. Call after each sync of the log.
  void on_durable();

 private:
  struct block_source;

  void send_request();
  void verify();
  void merge_next_block();
  void on_block_read();
  void end_merge(const status& outcome);
  void end_transfer();
  void report_failure(const std::string& reason);

  node_actor& self_;
  const group& group_;
  store& store_;
  const log_backlog& backlog_;
  std::function<void(bool)> on_merge_ended_;
  snapshot_download download_;

  node_id source_;  ///< None if no transfer is running.
  time_point last_chunk_at_{};
  time_point requested_at_{};
  std::uint64_t received_bytes_ = 0;
  /// When the files of interrupted transfers are deleted, unless a transfer has resumed by then.
  std::optional<time_point> cleanup_at_;
  std::shared_ptr<block_source> blocks_;  ///< The file that is being merged, or null.
  bool waits_for_log_ = false;            ///< True if the merge continues after the next sync.
  std::string reported_failure_;          ///< Suppresses repetitions of the same event.
};

}  // namespace understudy::multi_writer
