#pragma once
/// The follower's side of catching up by snapshot: writes what the leader sends to a file, part by
/// part, and goes on from it once it is whole.
///
/// Driven by this side: each answer says how far the file is durable, and the leader sends what
/// follows. A file that a crash, or another leader's turn, left behind is gone on with from the end
/// of its last whole block. All work on the disk is done on the bulk lane; append requests and
/// votes are handled meanwhile. Receives SnapshotChunk; sends SnapshotReply.
///
/// Invariant: the store is replaced only by a verified snapshot that this replica still needs at
/// that moment (rules::needs_snapshot); a crash at any point leaves either the former store or the
/// new one.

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

/// Whether a follower lacks what a snapshot holds. Where its log has the same entry at the
/// snapshot's index, or has committed it, installing would only take acknowledged entries away.
bool needs_snapshot(const change_log& log, log_index commit, const snapshot_id& offered);

/// A snapshot being received. A part is taken only where the last one ended.
struct snapshot_download {
  snapshot_id id;
  std::uint64_t total_bytes = 0;  ///< bytes
  std::uint64_t written_bytes =
      0;                    ///< bytes from the beginning; after a crash, what is whole of them
  bool busy = false;        ///< the disk is at work on it
  bool installing = false;  ///< it is whole, and takes the place of what is here
  std::shared_ptr<const void> keep_alive{};  ///< held while what is loaded may be of use
};

struct snapshot_chunk {
  snapshot_id id;
  std::uint64_t total_bytes = 0;
  std::uint64_t offset = 0;
  std::string_view bytes;
  std::uint64_t checksum = 0;
};

enum class chunk_verdict : unsigned char {
  start_new,      ///< another snapshot than the one being received: look what is there of it
  accept,         ///< write it
  resend_offset,  ///< early, late or damaged: tell the leader how far this follower is
  ignore,         ///< the disk is at work; the answer follows
};
chunk_verdict check_chunk(const std::optional<snapshot_download>& download,
                          const snapshot_chunk& chunk);

}  // namespace rules

namespace snapshot_receiver {

/// `from` leads, and the snapshot is of its epoch.
void handle_chunk(follower_actor* self, message::SnapshotChunk::Reader chunk, const sender& from);

}  // namespace snapshot_receiver
}  // namespace understudy
