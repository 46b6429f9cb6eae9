#pragma once
/// Transfers a snapshot of all records to a replica that lacks compacted entries, such as a new
/// replica or a replica that was down for a long time. Runs inside the replica's actor.
///
/// The receiver requests one chunk at a time and holds the cursor, so either side can stop at any
/// time. The snapshot is fuzzy: the chunks are read while writes continue, and are followed by the
/// entries written in the meantime. Only the complete transfer is consistent, so the receiver
/// buffers all chunks in memory and merges the chunks at the end. A request is retried after
/// 500 ms, and a transfer is abandoned after 5 s without a reply.
///
/// A chunk holds whole records with all their siblings, and so can exceed a frame. The sender keeps
/// a large chunk in memory, and the receiver requests the chunk in fragments.
///
/// The transfer also carries the entries that the sender has logged since the first of the
/// receiver's own recent writes. The receiver's lost_write_tracker needs those entries to tell
/// whether the snapshot was built on the receiver's writes or has discarded them.

#include <understudy/actor.hpp>

#include "actors/multi_writer/storage/log_compactor.hpp"

#include <map>
#include <memory>
#include <vector>

#include "messages/leader_leader.capnp.h"

namespace understudy::multi_writer {

class snapshot_transfer {
 public:
  /// `incarnation` must be a random number that differs each time the replica starts.
  snapshot_transfer(node_actor& self, const group& replica_group, store& local_store,
                    log_compactor& compactor, std::uint64_t incarnation)
      : self_(self),
        group_(replica_group),
        store_(local_store),
        compactor_(compactor),
        incarnation_(incarnation),
        request_id_(incarnation) {}

  /// Sends the requested chunk, or one fragment of the chunk, to `to`.
  void handle_request(message::RecordsSnapshotRequest::Reader request, const sender& to);

  /// Starts or continues fetching a snapshot from `from`. Must be called on each heartbeat while a
  /// peer offers a snapshot.
  void fetch(node_id from);
  /// Buffers a chunk. Returns true if the transfer is complete (see release_chunks()).
  bool handle_chunk(message::RecordsSnapshotChunk::Reader chunk, const sender& from);
  /// Returns the log records of a complete transfer, and empties the buffer.
  std::vector<entry_bytes> release_chunks() { return std::exchange(chunks_, {}); }
  /// Returns the total size of the log records of the latest transfer.
  std::size_t bytes() const { return bytes_; }

 private:
  /// See RecordsSnapshotCursor in leader_leader.capnp.
  struct cursor {
    std::uint32_t slot = 0;
    log_index next;
    log_index end;
    std::uint64_t install_count = 0;
    std::uint64_t incarnation = 0;
  };
  struct outgoing_chunk {
    std::uint64_t request_id = 0;
    std::string payload;  ///< Log records, each preceded by its length.
    cursor next;
    bool is_first = false;
    time_point requested_at{};
  };
  static cursor read(message::RecordsSnapshotCursor::Reader from);
  static void fill(message::RecordsSnapshotCursor::Builder to, const cursor& from);
  std::size_t fragment_bytes() const;
  log_index first_entry_to_send(const crdt::version_vector& receiver_vector) const;
  void send_log_entries(outgoing_chunk chunk, crdt::version_vector receiver_vector,
                        const sender& to);
  void send_chunk(const sender& to, outgoing_chunk chunk);
  void send_fragment(const sender& to, const outgoing_chunk& chunk, std::size_t offset);
  void release_when_idle(node_id receiver);
  void request_chunk();
  bool append_fragment(message::RecordsSnapshotChunk::Reader fragment);
  void report_failure(const std::string& reason);

  node_actor& self_;
  const group& group_;
  store& store_;
  log_compactor& compactor_;
  std::uint64_t incarnation_;

  // -- sender
  /// For each receiver, the latest chunk that needed several fragments.
  std::map<node_id, outgoing_chunk> fragmented_;

  // -- receiver
  node_id source_;  ///< None if no transfer is running.
  std::uint64_t request_id_;
  cursor cursor_;
  time_point requested_at_{};
  time_point last_contact_{};
  std::string payload_;                    ///< The received fragments of the requested chunk.
  std::uint64_t payload_incarnation_ = 0;  ///< The source's incarnation that sent `payload_`.
  std::vector<entry_bytes> chunks_;
  std::size_t bytes_ = 0;
  std::string reported_failure_;  ///< Suppresses repetitions of the same event.
};

}  // namespace understudy::multi_writer
