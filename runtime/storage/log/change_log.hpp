#pragma once
/// The interface of a replica's write-ahead log, which durably stores the replica's entries and
/// Raft vote.
///
/// One actor at a time owns the log, and only that actor may call the log. Blocking I/O runs on the
/// executor (the node's background threads). Entries are opaque to the log, and are stored in the
/// same encoding as on the wire (message::LogEntry).
///
/// By default, "durable" means synced to disk. With log_options::sync_interval, "durable" only
/// means written. Such an entry survives a process crash immediately, and survives a power loss
/// once synced_index() has reached the entry.
///
/// The log uses group commit: entries that are appended during a write go into the next write. The
/// on_durable callback reports progress in index order.
///
/// A failed write or sync is fatal and is reported through on_failure. The owner must then stop,
/// and the replica must be reopened from disk. A full disk is not fatal. is_full() gives early
/// warning: it becomes true while the preallocated space can still hold some entries and votes.
/// Records that no longer fit wait in memory, and the log retries automatically. The owner should
/// stop appending while is_full() is true.
///
/// See Ongaro's Raft thesis, 3.5 and 3.8. The segment files follow LogCabin and Kafka.

#include <understudy/error.hpp>

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"
#include "runtime/ports/disk.hpp"
#include "runtime/ports/executor.hpp"

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace understudy {

class redo_log;

/// The bytes of one log entry (a serialized Cap'n Proto message, 8-byte aligned). The log, the
/// network links and the uncommitted state share the bytes without copying. This object keeps the
/// owner of the memory alive, which is a string or the frame that delivered the entry.
class entry_bytes {
 public:
  entry_bytes(std::nullptr_t = nullptr) {}
  template <class Text>
  entry_bytes(std::shared_ptr<Text> text) : bytes_(*text), owner_(std::move(text)) {}
  entry_bytes(std::string_view bytes, std::shared_ptr<const void> owner)
      : bytes_(bytes), owner_(std::move(owner)) {}

  explicit operator bool() const { return owner_ != nullptr; }
  const std::string_view& operator*() const { return bytes_; }
  const std::string_view* operator->() const { return &bytes_; }
  const std::shared_ptr<const void>& owner() const { return owner_; }

 private:
  std::string_view bytes_;
  std::shared_ptr<const void> owner_;
};

struct log_entry {
  log_index index;
  understudy::epoch epoch;
  entry_bytes bytes;
  /// If true, append() syncs the entry and all earlier ones despite log_options::sync_interval.
  bool needs_sync = false;
  /// True if `bytes` are known to be a well-formed message in one segment, without far pointers.
  /// Its readers then need no bounds checks. The log neither sets nor stores this flag.
  bool is_flat = false;
};

/// Raft's currentTerm and votedFor. The vote must survive a restart, so that a replica never votes
/// twice in one epoch.
struct vote {
  understudy::epoch epoch;
  /// The node that received the vote, or 0 if the replica has not voted in this epoch.
  node_id candidate;
};

/// Limits how much of the log compaction retains for lagging followers to catch up from.
struct log_retention {
  std::uint64_t bytes = 64u << 20;
  /// Age at which compaction discards a log segment, measured from when the segment became full.
  duration age = std::chrono::hours{24};
};

/// Describes the state in which a crash may have left the log records that were written but not yet
/// synced.
enum class unsynced_tail : unsigned char {
  /// No unsynced records need handling: the log always synced a record before reporting the record
  /// as durable.
  none,
  /// Only the process crashed. All records are readable, but may exist only in the page cache.
  cached,
  lost,  ///< The machine lost power. Any part of the unsynced records may be missing.
};

struct log_options {
  std::uint64_t segment_bytes = 16u << 20;
  std::uint64_t cache_bytes = 8u << 20;  ///< Size of the in-memory cache of recent entries.
  /// If 0, an entry counts as durable once the entry is synced. Otherwise, an entry counts as
  /// durable once written, and is synced within this interval. Votes and truncations are always
  /// synced immediately.
  duration sync_interval{0};
  /// What the last crash may have done to unsynced records. Tells recovery which damage to expect.
  unsynced_tail tail_state = unsynced_tail::none;
  /// The node's redo log, through which the log shares its syncs with the node's other logs. Must
  /// be set while a node runs on the data directory.
  std::shared_ptr<redo_log> redo = {};
};

class change_log {
 public:
  struct callbacks {
    /// Called when the log is durable up to the given index. Also called when a vote becomes
    /// durable or synced_index() advances.
    std::function<void(log_index)> on_durable;
    /// Called after a fatal disk error. No further record will become durable.
    std::function<void(const failure&)> on_failure;
  };

  virtual ~change_log() = default;

  /// Makes the actor `owner` the only user of the log, replacing any previous owner. The callbacks
  /// in `handlers` run in the context of `owner`.
  virtual void attach(caf::actor owner, callbacks handlers) = 0;

  // -- log state, including entries that are not yet durable
  virtual log_index first_index() const = 0;  ///< Returns 1 unless the log was compacted.
  virtual log_index last_index() const = 0;
  virtual understudy::epoch last_epoch() const = 0;
  /// Returns the epoch of an entry, or nullopt if `index` is outside [first_index() - 1,
  /// last_index()]. Index 0 has epoch 0.
  virtual std::optional<understudy::epoch> epoch_at(log_index index) const = 0;
  virtual log_index durable_index() const = 0;
  /// Returns the last index that would survive a power loss. Never exceeds durable_index().
  virtual log_index synced_index() const = 0;
  virtual understudy::vote vote() const = 0;
  /// Returns the highest commit index that was stored with the entries. After a restart, this value
  /// is a lower bound on the true commit index.
  virtual log_index stored_commit_index() const = 0;
  virtual bool is_full() const = 0;
  /// Returns true if the log's disk space can hold `bytes` more bytes after the records that are
  /// queued for writing. May return true while is_full() is true, because is_full() gives early
  /// warning while preallocated space remains.
  virtual bool has_room(std::uint64_t bytes) const = 0;
  /// Returns true if no record is queued or being written.
  virtual bool is_idle() const = 0;
  virtual std::uint64_t disk_bytes() const = 0;
  /// Returns the part of disk_bytes() that compact() could free: the size of all segments before
  /// the segment that is being written.
  virtual std::uint64_t sealed_bytes() const = 0;

  // -- writing
  /// Appends an entry, and stores `commit` with the entry as a hint for recovery. `entry.index`
  /// must be last_index() + 1, and `entry.epoch` must be at least last_epoch(). The caller must
  /// validate entries from peers first.
  virtual void append(log_entry entry, log_index commit) = 0;
  /// Removes all entries after `last`. The truncation is visible immediately and becomes durable
  /// asynchronously.
  virtual void truncate_after(log_index last) = 0;
  /// Discards the oldest log entries, but none after `up_to`, which must be synced. Within that
  /// limit, keeps at least `retention.bytes` of log, except for entries older than `retention.age`.
  /// Only whole segment files are deleted, so fewer entries than requested may be discarded. A
  /// crash may undo the compaction.
  virtual void compact(log_index up_to, const log_retention& retention) = 0;
  /// Lets compact() discard all present entries within `age`, however little is appended later:
  /// starts a new segment if the current one has entries, and the disk has room. Segments from
  /// before the log was opened have an unknown age, and count as expired from now on.
  virtual void rotate(duration age) = 0;
  /// Discards all entries and continues the log after `last`. A durable snapshot must cover `last`,
  /// whose epoch is `epoch`. The reset is visible immediately and becomes durable asynchronously.
  /// The vote is preserved.
  virtual void reset_after(log_index last, understudy::epoch epoch) = 0;
  /// Stores a vote, and calls `callback` once the vote is durable. The vote's epoch must not be
  /// less than the epoch of the previous vote.
  virtual void store_vote(understudy::vote new_vote, std::function<void()> callback) = 0;

  // -- reading
  /// Reads the entries [first, last] from disk and calls `visit` for each entry in order. Blocks,
  /// and requires is_idle(). Used to restore the state at startup. Fails with `not_found`,
  /// `corrupted` or a disk error.
  virtual status replay(log_index first, log_index last,
                        const std::function<void(const log_entry&)>& visit) const = 0;
  /// Returns cached entries starting at `first`, up to a total of `bytes_max` but at least one
  /// entry. Returns an empty vector if `first` is not cached.
  virtual std::vector<log_entry> read_cached(log_index first, std::size_t bytes_max) const = 0;
  /// Reads entries like read_cached(), but asynchronously and from disk if necessary. `callback`
  /// receives an error if the entries are not in the log or fail their checksum. If the log's owner
  /// changes first, `callback` is never called.
  virtual void read(log_index first, std::size_t bytes_max,
                    std::function<void(result<std::vector<log_entry>>)> callback) = 0;
};

/// Opens or creates the log in `directory`. Blocks. Truncates a torn tail, which is the part of the
/// last, unacknowledged write that a crash left behind. Fails with `corrupted` if records before
/// the tail are corrupted. All recovered records are durable on return.
///
/// First fences any earlier log instance with the same directory and disk object: waits for that
/// instance's running work items, and makes the queued work items fail with `wrong_owner`. Then
/// completes the segments with the writes in the redo log (flush_redo_log()).
result<std::unique_ptr<change_log>> open_segmented_log(std::shared_ptr<disk> storage,
                                                       std::shared_ptr<executor> items,
                                                       std::shared_ptr<clock> time,
                                                       std::string directory, log_options options);

/// Returns true if the newest segment is a copy of the file that was originally written. The log
/// may then be an old backup or belong to another replica. Returns false if the file system cannot
/// identify files. The result stays true until the next write, which starts a new segment.
result<bool> is_log_copied(disk& storage, const std::string& directory);

}  // namespace understudy
