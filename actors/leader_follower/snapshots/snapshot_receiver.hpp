#pragma once
/// The follower's side of Raft's InstallSnapshot (Raft thesis, 5.1): writes the chunks from the
/// leader to a file and installs the snapshot once the file is complete.
///
/// The follower drives the transfer: each reply carries the number of bytes written, and the leader
/// sends the chunk at that offset. After a crash or a leader change, a partial download of the same
/// snapshot resumes from the last complete block. Disk I/O runs on the executor, so the follower
/// keeps handling heartbeats and votes.
///
/// Receives: SnapshotChunk. Sends: SnapshotReply.
///
/// Invariants: the store is replaced only by a verified snapshot that the replica still needs at
/// that moment (rules::needs_snapshot()). A crash at any point leaves either the old store or the
/// new store.

#include "actors/leader_follower/roles.hpp"
#include "messages/handlers.hpp"
#include "runtime/storage/log/change_log.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include <memory>
#include <optional>
#include <string_view>

#include "messages/leader_follower.capnp.h"

namespace understudy {

namespace rules {

/// Returns true if the follower should install the snapshot `offered`. Returns false if the
/// follower has committed the snapshot's index or has the snapshot's last entry in the log, because
/// installing would then only discard acknowledged entries.
bool needs_snapshot(const change_log& log, log_index commit, const snapshot_id& offered);

/// The state of a snapshot that a follower is receiving. Chunks are accepted only in order.
struct snapshot_download {
  snapshot_id id;
  std::uint64_t total_bytes = 0;  ///< The size of the snapshot file.
  /// Bytes of the snapshot file written so far. After a crash, the length of the verified prefix.
  std::uint64_t written_bytes = 0;
  /// True while a background disk operation for this snapshot download is running.
  bool busy = false;
  /// True once the snapshot file is complete and is replacing the replica's state.
  bool installing = false;
  /// The background job that installs the snapshot stops when this pointer is released.
  std::shared_ptr<const void> keep_alive{};
};

struct snapshot_chunk {
  snapshot_id id;
  std::uint64_t total_bytes = 0;
  std::uint64_t offset = 0;
  std::string_view bytes;
  std::uint64_t checksum = 0;
};

enum class chunk_verdict : unsigned char {
  start_new,      ///< The chunk belongs to a new snapshot: look for a partial file to resume.
  accept,         ///< The chunk is the next in order: write the chunk.
  resend_offset,  ///< The chunk is empty or out of order: send the leader the expected offset.
  /// A disk operation for the download is running. The follower replies to the leader when the
  /// operation completes.
  ignore,
};
/// Decides how to handle `chunk`, given the download in progress, if any.
chunk_verdict check_chunk(const std::optional<snapshot_download>& download,
                          const snapshot_chunk& chunk);

}  // namespace rules

namespace snapshot_receiver {

/// Handles one snapshot chunk. The caller must have checked that `from` is the leader of the
/// current epoch.
void handle_chunk(follower_actor* self, message::SnapshotChunk::Reader chunk, const sender& from);

}  // namespace snapshot_receiver
}  // namespace understudy
