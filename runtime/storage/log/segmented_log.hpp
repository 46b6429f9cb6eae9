#pragma once
/// A write-ahead log in segment files with group commit. This class implements change_log. Files
/// are accessed through the disk interface, and blocking I/O runs on the executor (background
/// threads with one queue per `lane`).
///
/// The log owns the index of its entries, a cache of the newest entries, and the files. At most one
/// write runs at a time (lane::log). Records that are appended during that write form the next
/// group.
///
/// A full disk is detected one segment ahead. As soon as a segment is started, the log preallocates
/// the next segment (lane::bulk). If the disk is full, is_full() becomes true. The current segment
/// then still has space for votes and for entries that were already accepted. Preallocation on a
/// full disk is retried every 500 ms.
///
/// Callbacks go to the actor that called attach() last. The executor reports a work item's
/// completion to the actor that started the work item, which may be a previous owner. attach()
/// therefore asks the executor to report the unfinished work items to the new owner.
///
/// If log_options::sync_interval is set, a group of entries is written without a sync. A timer
/// starts the sync (lane::sync), and later groups are written concurrently. The synced records
/// always form a prefix of the log, because a segment is synced before the next segment is written.
///
/// Without a sync interval, a group may be synced as a copy in the node's redo log
/// (redo_log.hpp) instead of in the segment. A full segment is always synced itself.
///
/// After each sync, the log advances its watermark (watermark.hpp). The log fails if a segment to
/// which it appends is deleted, cut or zeroed (segment_watch.hpp).
///
/// Invariants: synced_ <= durable_ <= last_index(). A record counts as synced only after a sync
/// that began after the record's write returned. After any failed write or sync, the log writes
/// nothing and reports no further progress.

#include "runtime/storage/log/change_log.hpp"
#include "runtime/storage/log/entry_cache.hpp"
#include "runtime/storage/log/entry_index.hpp"
#include "runtime/storage/log/log_work.hpp"
#include "runtime/storage/log/recovery.hpp"
#include "runtime/storage/log/segment_watch.hpp"

#include <atomic>
#include <deque>

namespace understudy {

class segmented_log final : public change_log {
 public:
  segmented_log(std::shared_ptr<log_files> files, std::shared_ptr<executor> items,
                std::shared_ptr<clock> time, const log_options& options);
  ~segmented_log() override;
  segmented_log(const segmented_log&) = delete;
  segmented_log& operator=(const segmented_log&) = delete;

  /// Adopts the result of recovery. Blocks on the disk. Must be called before attach().
  status start(recovered_log recovered);

  void attach(caf::actor owner, callbacks handlers) override;
  log_index first_index() const override { return epochs_.first(); }
  log_index last_index() const override { return epochs_.last(); }
  understudy::epoch last_epoch() const override { return epochs_.last_epoch(); }
  std::optional<understudy::epoch> epoch_at(log_index index) const override {
    return epochs_.at(index);
  }
  log_index durable_index() const override { return durable_; }
  log_index synced_index() const override { return synced_; }
  understudy::vote vote() const override { return vote_; }
  log_index stored_commit_index() const override { return commit_; }
  bool is_full() const override { return full_; }
  bool has_room(std::uint64_t bytes) const override;
  bool is_idle() const override { return !writing_ && pending_.empty(); }
  std::uint64_t disk_bytes() const override;
  std::uint64_t sealed_bytes() const override { return sealed_bytes_; }
  void append(log_entry entry, log_index commit) override;
  void truncate_after(log_index last) override;
  void store_vote(understudy::vote new_vote, std::function<void()> callback) override;
  void compact(log_index up_to, const log_retention& retention) override;
  void rotate(duration age) override;
  void reset_after(log_index last, understudy::epoch epoch) override;
  status replay(log_index first, log_index last,
                const std::function<void(const log_entry&)>& visit) const override;
  std::vector<log_entry> read_cached(log_index first, std::size_t bytes_max) const override;
  void read(log_index first, std::size_t bytes_max,
            std::function<void(result<std::vector<log_entry>>)> callback) override;

 private:
  /// Connects the log to the actor that called attach(), the log's owner. Tasks that were queued
  /// for that actor do nothing once another actor has attached or the log is destroyed.
  struct attachment {
    std::atomic<segmented_log*> log;
    caf::actor owner;
    callbacks handlers;
  };
  struct used_segment {
    segment_name name;
    std::uint64_t bytes;
    time_point filled_at;       ///< when the segment became full, or when the log started
    bool is_recovered = false;  ///< True if the segment was already full when the log started.
  };
  struct pending_vote {
    std::uint64_t operation;
    std::function<void()> callback;
  };
  using read_result = result<std::vector<log_entry>>;

  /// Returns a task that calls f(log). The task does nothing if another actor has called attach()
  /// in the meantime.
  template <class F>
  task bind_to_owner(F f) const {
    return task{[attached = attachment_, f = std::move(f)] {
      if (auto* log = attached->log.load(std::memory_order_acquire)) f(*log);
    }};
  }
  void enqueue(record_kind kind, std::uint64_t index, understudy::epoch epoch,
               log_index commit = {}, entry_bytes bytes = {});

  /// Returns true if groups go through the redo log. With a sync interval they do not, because
  /// a synced group must also make the earlier, unsynced groups durable.
  bool uses_redo() const { return options_.redo && options_.sync_interval == duration{0}; }
  void write_next_group();
  bool fits(std::uint64_t bytes) const;
  void roll_segment();
  void form_group();
  void take_pending_records();
  bool must_sync() const;
  void schedule_sync();
  void sync_if_due();
  void on_sync_done();
  void index_record(const pending_record& record, std::uint64_t offset);
  void on_write_done();
  bool has_segment(const segment_name& name) const;
  void preallocate_segment();
  std::uint64_t next_segment_bytes() const;
  void on_prepare_done();
  void schedule_preallocation_retry();
  void fail(const failure& reason);
  void notify_failure();
  void remove_obsolete_segments();
  void on_remove_done();

  std::shared_ptr<log_files> files_;
  std::shared_ptr<executor> executor_;
  std::shared_ptr<clock> clock_;
  log_options options_;
  /// The actor that owns the log, and that actor's callbacks. Null before the first attach().
  std::shared_ptr<attachment> attachment_;
  /// Notifies the log that a group commit has finished. Created once per attach(), and reused for
  /// every write.
  task write_done_task_;

  entry_epochs epochs_;        ///< Epochs of all appended entries.
  entry_locations locations_;  ///< File locations of the entries that are written or being written.
  entry_cache cache_;
  understudy::vote vote_{};
  log_index commit_;
  log_index durable_;
  log_index synced_;
  std::optional<failure> failure_;
  bool full_ = false;

  std::deque<used_segment> segments_;  ///< Sorted by number. The current segment is last.
  std::uint64_t sealed_bytes_ = 0;     ///< Total size of all segments before the current segment.
  std::optional<segment_file> current_;
  std::uint64_t current_end_ = 0;
  /// The segment file that follows the current segment: preallocated and still empty.
  std::optional<segment_file> next_segment_;
  bool preallocating_ = false;
  bool retry_scheduled_ = false;

  std::deque<pending_record> pending_;
  /// Sequence number of the last operation (append, vote, truncation or reset) that was requested
  /// from the log.
  std::uint64_t last_operation_ = 0;
  /// Sequence number of the last log operation that was included in a group commit.
  std::uint64_t operations_grouped_ = 0;
  /// Sequence number of the last log operation whose disk write has completed.
  std::uint64_t last_durable_operation_ = 0;
  /// Sequence number of the last log operation that removed entries.
  std::uint64_t last_truncation_ = 0;
  std::deque<pending_vote> pending_votes_;
  /// The last Raft vote that was included in a group commit. The next segment's header repeats this
  /// vote.
  understudy::vote grouped_vote_{};
  log_index grouped_commit_;
  /// Epoch of the last entry that is written or being written, at index locations_.last().
  understudy::epoch grouped_epoch_;
  /// True if log records were written for which no sync has started yet.
  bool has_unsynced_data_ = false;
  bool sync_timer_armed_ = false;
  /// True if the periodic sync is due. The sync starts once no write or other sync is running.
  bool sync_due_ = false;
  bool syncing_ = false;
  /// The last log index that the running sync covers. Becomes synced_ when the sync completes.
  log_index syncing_up_to_;
  bool writing_ = false;
  /// The last log index that the running write covers. Becomes durable_ when the write completes.
  log_index writing_up_to_;
  segment_watch watch_{executor_, clock_};
  std::shared_ptr<group_write> group_write_;
  std::shared_ptr<sync_work> sync_work_;
  std::shared_ptr<preallocate_work> preallocate_work_;
  std::shared_ptr<remove_work> remove_work_;
  std::vector<segment_name> obsolete_;  ///< compacted segments to delete, oldest first
  bool removing_ = false;
};

}  // namespace understudy
