#pragma once
/// Group commit across the change logs of one node: one sync makes the waiting writes of all logs
/// durable.
///
/// A work item on lane::log takes all waiting writes. The work item performs each write in the
/// write's segment without a sync, appends a copy of the writes to the redo log, and syncs only the
/// redo log. A write that waits alone, or a large write, syncs its own segment instead. Logs read
/// only their segments. The redo log is read only by replay (redo_replay.hpp).
///
/// While several logs are busy, the work item *lingers*: it starts only after the event loop has
/// polled once more, so that the writes which are about to follow share its sync.
///
/// The redo log consists of two files. When one file is full, appends continue in the other file,
/// and a *checkpoint* on lane::sync syncs the segments that the full file refers to and empties the
/// file. A checkpoint also follows the closing of a log, and precedes the opening of a log. The
/// files are created on demand. While no file has space, every write syncs its own segment.
///
/// Invariants:
/// - Every write that was reported as durable is in a synced segment or in the synced redo log.
/// - The redo log holds no write of a log while the log is opened. Opening may cut the log's tail,
///   and replay would put the old bytes over the records that the log writes there next.
/// - After a failed write or sync of the redo log, or a failed checkpoint, the files are neither
///   appended to nor emptied. The next opening of a log replays and deletes the files.
///
/// All public functions are thread-safe. The design follows the journal of Apache BookKeeper.

#include "runtime/caf/systems.hpp"
#include "runtime/ports/ports.hpp"
#include "runtime/storage/log/log_work.hpp"
#include "runtime/storage/redo/redo_file.hpp"

#include <atomic>
#include <map>
#include <mutex>
#include <optional>

namespace understudy {

struct redo_options {
  std::uint64_t bytes = 16u << 20;  ///< The size of both files together. At least 4 KiB.
  /// The files are created once they could have saved this many syncs. A node whose logs rarely
  /// write at the same time thus has no redo log.
  std::uint64_t saved_syncs_min = 64;
};

class redo_log : public std::enable_shared_from_this<redo_log> {
 public:
  /// Creates the redo log object of a node. Does not access the disk.
  redo_log(const ports& node_ports, const redo_options& options);

  /// Performs and syncs `item` on lane::log, and then runs `on_done` in the context of `owner`. The
  /// work item has finished before any work item starts that is added to lane::log later.
  void submit(std::shared_ptr<group_write> item, caf::actor owner, task on_done);
  /// Moves the logged writes of the log in `directory` durably into the log's segments. The
  /// first call replays the redo log that the previous process left. Blocks. Fails with
  /// `newer_format` or a disk error.
  status flush(const std::string& directory);
  /// Starts a checkpoint for a log that was closed, and redo logs no further write of the log.
  void on_log_closed(const std::shared_ptr<log_files>& files);
  /// Starts to empty and overwrite each file with a copy that is older than `age`. A quiet node
  /// would otherwise keep the values of deleted records there until its restart.
  void erase_copies_older_than(duration age);

 private:
  enum class phase : unsigned char { needs_replay, without_files, creating_files, appending };

  struct waiting_write {
    std::shared_ptr<group_write> item;
    caf::actor owner;
    task on_done;
  };
  using write_batch = std::vector<waiting_write>;

  struct log_with_redo {
    std::shared_ptr<log_files> files;
    std::shared_ptr<file> unsynced_segment;  ///< Null if the log has synced the segment itself.
    std::shared_ptr<watermark_writer> marks;
    watermark end_mark;  ///< The log's watermark once `unsynced_segment` is synced.
  };
  /// One of the two files, with the logs that have writes in the file.
  struct half {
    redo_file file;
    std::map<std::string, log_with_redo> logs = {};  ///< By directory.
    bool awaits_checkpoint = false;
    bool awaits_erasure = false;  ///< True if that checkpoint also overwrites the file.
    /// When the first batch was appended whose bytes may still be in the file.
    std::optional<time_point> used_since = {};
  };

  void run_batch(write_batch& batch);
  void write_together(const write_batch& batch);
  half* select_half(std::uint64_t batch_bytes);
  void append(half& target, const std::vector<group_write*>& items);
  void forget_previous_segment(const group_write& item);
  void notify_owners(write_batch finished) const;

  void count_saved_syncs(std::uint64_t count);
  void create_files();
  result<std::vector<half>> create_halves() const;

  bool holds_writes_of(const std::string& directory) const;
  void checkpoint_log(const std::string& directory);
  void checkpoint();
  void fail(const failure& reason);
  status replay();

  const std::shared_ptr<disk> disk_;
  const std::shared_ptr<executor> executor_;
  const std::shared_ptr<clock> clock_;
  const std::shared_ptr<random_source> random_;
  const std::shared_ptr<log_sink> events_;
  actor_loop* const loop_;
  const std::uint64_t file_bytes_;

  /// Guards the next two members, and the elements of the open batch. Never held during I/O.
  std::mutex batch_mutex_;
  /// The writes whose work item has not started. The work item owns the writes, so that a dropped
  /// work item releases the owners.
  std::weak_ptr<write_batch> open_batch_;
  /// How many of the next batches linger: as many as a recent batch had writes besides its first.
  /// Writes that come one at a time thus never wait.
  std::size_t lingering_batches_ = 0;

  /// Serializes the creation of the files, checkpoints and replays. Locked before write_mutex_.
  std::mutex maintenance_mutex_;
  /// Held while a batch is written, and guards the following members.
  mutable std::mutex write_mutex_;
  std::atomic<phase> phase_ = phase::needs_replay;  ///< May be read without the mutex.
  std::vector<half> halves_;  ///< Is resized only while maintenance_mutex_ is held too.
  std::size_t current_half_ = 0;
  std::uint64_t saved_syncs_ = 0;  ///< The syncs that files would have saved while none existed.
  std::uint64_t saved_syncs_min_;
  std::string payload_;  ///< The buffer for the payload of a batch.
};

/// Returns the redo log of a node. Its files take `segment_bytes` together, but at most 64 MiB.
std::shared_ptr<redo_log> make_redo_log(const ports& node_ports, std::uint64_t segment_bytes);

/// Makes the segments of the log in `directory` complete. Call this function before reading,
/// renaming or repairing the segments. If `redo` is null, the caller must be the only user of
/// the data directory, and the function replays and deletes the directory's redo log. Blocks.
status flush_redo_log(disk& storage, redo_log* redo, const std::string& directory);

}  // namespace understudy
