#pragma once
/// The receiving side of a snapshot transfer, for all replication patterns (Raft thesis, 5.1).
/// Writes the chunks of one snapshot at a time to an ".incoming" file.
///
/// Each reply carries the number of bytes written, and tells whether a chunk is missing. After a
/// crash, a download of the same snapshot resumes behind the last intact block of the file. Disk
/// I/O runs on the executor, so the replica keeps handling messages. Once the file is complete, the
/// replication pattern verifies and installs the snapshot, and then calls finish().
///
/// Receives: SnapshotChunk. Sends: SnapshotReply. The sending side is snapshot_upload.hpp.

#include "runtime/node/limits/memory_account.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/storage/log/log_files.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string_view>

#include "messages/snapshot.capnp.h"

namespace understudy {

namespace rules {

/// The state of a snapshot that a replica is receiving. Chunks are accepted only in order.
struct download_progress {
  snapshot_id id;
  std::uint64_t total_bytes = 0;  ///< The size of the snapshot, or 0 if not yet known.
  /// Bytes of the snapshot file written so far. After a crash, the length of the verified prefix.
  std::uint64_t written_bytes = 0;
  /// True while the file is being opened, and from the last write until the download ends.
  bool busy = false;
  std::uint64_t queued_bytes = 0;  ///< Accepted bytes that wait for the disk.

  std::uint64_t next_offset() const { return written_bytes + queued_bytes; }
  bool is_complete() const { return total_bytes != 0 && written_bytes >= total_bytes; }
};

/// The contents of a message::SnapshotChunk.
struct snapshot_chunk {
  snapshot_id id;
  std::uint64_t total_bytes = 0;
  std::uint64_t offset = 0;
  std::string_view bytes;
  std::uint64_t checksum = 0;
  std::uint32_t attempt = 0;
};

enum class chunk_result : unsigned char {
  start_new,      ///< The chunk belongs to a new snapshot: look for a partial file to resume.
  accept,         ///< The chunk is the next in order: write the chunk.
  resend_offset,  ///< The chunk is empty or out of order: send the expected offset.
  ignore          ///< The download is busy. The reply follows when the operation completes.
};

/// Decides how to handle `chunk`, given the download in progress, if any.
chunk_result check_chunk(const std::optional<download_progress>& download,
                         const snapshot_chunk& chunk);

}  // namespace rules

/// Returns the contents of `chunk`. The bytes refer to the message.
rules::snapshot_chunk read_snapshot_chunk(message::SnapshotChunk::Reader chunk);

class snapshot_download {
 public:
  struct callbacks {
    std::function<envelope()> make_header;  ///< Returns the envelope for a reply.
    std::function<void()> on_complete;      ///< Called when the file is complete and synced.
    /// Called when a disk error has ended the download. The sender's next probe starts again.
    std::function<void(const failure&)> on_failure;
  };

  /// Creates an idle download that runs in the actor `owner` and writes to the directory `files`.
  snapshot_download(node_actor& owner, std::shared_ptr<log_files> files, callbacks handlers);

  /// Writes `chunk`, or tells `sender` which offset to send.
  void handle_chunk(const rules::snapshot_chunk& chunk, node_id sender);
  /// Tells `sender` that the replica does not need the snapshot of `chunk`.
  void decline(const rules::snapshot_chunk& chunk, node_id sender);
  /// Ends the download without a reply, and cancels its work items. Keeps the file for a later
  /// resume.
  void abandon();
  /// Deletes the files of ended downloads. Does nothing while a download is in progress.
  void remove_files();
  /// Returns true while the download waits for the disk or the installation, not for the sender.
  bool is_busy() const { return progress_ && (progress_->busy || progress_->queued_bytes > 0); }

  // -- The remaining functions may be called from `on_complete` until the download ends.

  const snapshot_id& id() const { return progress_->id; }
  std::uint64_t total_bytes() const { return progress_->total_bytes; }
  node_id sender() const { return sender_; }
  /// Returns the path of the downloaded file.
  std::string path() const;

  /// Calls `item` on the executor's lane for bulk work, and then `on_done` in the owner. Skips both
  /// if the download ends first. An error of `item` ends the download and goes to `on_failure`.
  void run_on_lane(std::function<status(const log_files&)> item, std::function<void()> on_done);
  /// Like run_on_lane(), but calls `step` at low priority until `step` returns a status.
  void run_steps(std::function<std::optional<status>(const log_files&)> step,
                 std::function<void()> on_done);
  /// Ends the download and tells the sender whether the snapshot was installed or `corrupted`.
  void finish(bool corrupted);

 private:
  enum class reply_kind : unsigned char { written, gap, finished, corrupted };

  void start(const rules::snapshot_chunk& chunk);
  void write(const rules::snapshot_chunk& chunk);
  void on_written(std::uint64_t written_bytes);
  task make_completion(std::shared_ptr<status> outcome, std::function<void()> on_done);
  void reply(node_id to, const snapshot_id& id, std::uint64_t offset, reply_kind kind) const;

  node_actor& owner_;
  std::shared_ptr<log_files> files_;
  callbacks callbacks_;
  std::optional<rules::download_progress> progress_;
  node_id sender_;
  std::uint32_t attempt_ = 0;                    ///< See message::SnapshotReply::attempt.
  std::unique_ptr<memory_claim> queued_memory_;  ///< A pointer keeps the download movable.
  /// Exists as long as the current download. Work items hold a weak reference to detect
  /// cancellation.
  std::shared_ptr<const done> token_;
};

}  // namespace understudy
