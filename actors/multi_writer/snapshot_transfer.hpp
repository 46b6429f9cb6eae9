#pragma once
/// Transfers a snapshot of all records to a replica that lacks compacted entries, such as a new
/// replica or a replica that was down for a long time. Runs inside the replica's actor.
///
/// The receiver requests one chunk at a time, and the sender keeps no state per transfer, so either
/// side can stop at any time. The snapshot is fuzzy: the chunks are read while writes continue, and
/// are followed by the entries written in the meantime. Only the complete transfer is consistent,
/// so the receiver buffers all chunks in memory, which takes as much memory as the records, and
/// merges them at the end. A request is retried after 500 ms, and a transfer is abandoned after 5 s
/// without a reply.

#include <understudy/actor.hpp>

#include "actors/multi_writer/log_compactor.hpp"

#include <vector>

#include "messages/leader_leader.capnp.h"

namespace understudy::multi_writer {

class snapshot_transfer {
 public:
  /// `incarnation` must differ each time the replica starts.
  snapshot_transfer(node_actor& self, const group& replica_group, store& local_store,
                    log_compactor& compactor, std::uint64_t incarnation)
      : self_(self),
        group_(replica_group),
        store_(local_store),
        compactor_(compactor),
        incarnation_(incarnation) {}

  void handle_request(message::RecordsSnapshotRequest::Reader request, const sender& to);

  /// Starts or continues fetching a snapshot from `from`. Must be called on each heartbeat while a
  /// peer offers a snapshot.
  void fetch(node_id from);
  /// Buffers a chunk. Returns true if the transfer is complete (see release_chunks()).
  bool handle_chunk(message::RecordsSnapshotChunk::Reader chunk, const sender& from);
  /// All that was given; it is forgotten here.
  std::vector<entry_bytes> release_chunks() { return std::exchange(chunks_, {}); }
  std::size_t bytes() const { return bytes_; }

 private:
  struct cursor {
    std::uint32_t slot = 0;
    log_index next;
    log_index end;
    std::uint64_t install_count = 0;
    std::uint64_t incarnation = 0;
  };
  static cursor read(message::RecordsSnapshotCursor::Reader from);
  static void fill(message::RecordsSnapshotCursor::Builder to, const cursor& from);
  void send_log_entries(const cursor& from, std::uint64_t request_id, const sender& to);
  void send_chunk(const sender& to, std::uint64_t request_id,
                  const std::vector<std::string>& chunks, const cursor& next, bool is_first);
  void request_chunk();

  node_actor& self_;
  const group& group_;
  store& store_;
  log_compactor& compactor_;
  std::uint64_t incarnation_;

  // -- being fetched
  node_id source_;  ///< 0: nothing is
  std::uint64_t request_id_ = 0;
  cursor cursor_;
  time_point requested_at_{};
  time_point last_contact_{};
  std::vector<entry_bytes> chunks_;
  std::size_t bytes_ = 0;
};

}  // namespace understudy::multi_writer
