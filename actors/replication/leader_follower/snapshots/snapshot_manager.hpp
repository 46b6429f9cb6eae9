#pragma once
/// Snapshotting and log compaction for a Raft replica (Raft thesis, chapter 5). The manager takes
/// snapshots in the background, keeps the newest two and compacts the log entries that the
/// snapshots cover. The manager belongs to the store and is used by one role at a time.
///
/// An in-memory state is saved as a fuzzy snapshot: the manager scans the records in chunks while
/// entries continue to be applied (snapshot_format.hpp explains why this is correct). A background
/// work item writes and syncs each chunk before the next chunk is built, at up to `snapshot_rate`
/// bytes per second. This pacing bounds the delay for the event loop and for log syncs, and keeps
/// only one chunk in memory. Loading such a snapshot requires the log entries applied during the
/// scan. The file therefore gets its final name only once those entries are synced.
///
/// The idempotency keys precede the records, and are written in chunks too. The snapshot gets those
/// keys of its log index that have not expired by the time of their chunk.
///
/// For a disk-based state (persistent_state.hpp), the manager flushes the engine and writes only a
/// file that references the engine's files. A full snapshot is written only to be sent to a
/// follower, and is deleted when no longer needed.
///
/// All replicas apply the same entries, so their snapshots would be due together and slow down
/// every majority. The leader therefore gives one replica at a time the turn. A replica waits for
/// its turn only until its log has grown by another half, and not at all if its disk is tight.
/// A snapshot is also due by age (snapshot_schedule.hpp).
///
/// A role change abandons the snapshot in progress. After a disk error or a full disk, the manager
/// logs the failure and retries later.
///
/// Invariant: the log is never compacted beyond the newest snapshot.

#include "actors/replication/leader_follower/group.hpp"
#include "actors/replication/replica/requests/idempotency_table.hpp"
#include "actors/replication/replica/snapshots/snapshot_schedule.hpp"
#include "runtime/node/limits/disk_limit.hpp"
#include "runtime/storage/log/log_files.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include <memory>
#include <optional>
#include <set>
#include <vector>

namespace understudy::raft {

struct replica_store;

class snapshot_manager {
 public:
  /// `found` lists the usable snapshots on disk, newest first.
  snapshot_manager(const ports& node_ports, std::shared_ptr<log_files> files,
                   std::vector<snapshot_info> found);
  snapshot_manager(const snapshot_manager&) = delete;
  snapshot_manager& operator=(const snapshot_manager&) = delete;

  /// Makes the role actor `owner` the receiver of all callbacks. Abandons any snapshot in progress
  /// and undoes all calls to pin() and hold_log(). `space` may be null.
  void attach(caf::actor owner, replica_store& store, const replica_limits& limits,
              std::shared_ptr<disk_limit> space = {});
  /// Starts or finishes a snapshot if one is due. Cheap; call whenever entries were applied or
  /// became durable.
  void advance();
  bool wants_turn() const { return owner_ && (is_in_progress() || is_due(true)); }
  void set_turn(bool has_turn) { has_turn_ = has_turn; }
  /// Registers a snapshot that was received from the leader and installed.
  void add(snapshot_info installed);
  /// Protects a snapshot, and the log entries after the snapshot, from deletion until unpin(). Used
  /// while the snapshot is sent to a follower.
  void pin(const snapshot_id& id);
  void unpin(const snapshot_id& id);
  /// Keeps the entries after `index` beyond the usual retention, as long as the log has at most
  /// `bytes_max` and the disk has room. Replaces the previous call.
  void hold_log(log_index index, std::uint64_t bytes_max);

  /// Quarantines a snapshot that failed verification on a follower, and starts a new snapshot.
  void discard(const snapshot_id& id);

  const snapshot_info* newest() const { return retained_.empty() ? nullptr : &retained_.front(); }
  /// Returns the newest snapshot that can be sent to a follower, or null if none exists yet. The
  /// regular snapshots of a disk-based storage engine contain no records. For such an engine,
  /// starts a snapshot with records if necessary and keeps that snapshot for a limited time. Call
  /// repeatedly while the snapshot is needed.
  const snapshot_info* request_sendable();
  bool is_in_progress() const { return phase_ != phase::idle; }
  const std::shared_ptr<log_files>& files() const { return files_; }
  static std::string path_of(const log_files& files, const snapshot_info& info);

 private:
  enum class phase : unsigned char { idle, flushing_state, scanning, awaiting_log_sync, renaming };
  struct chunk_writer;

  template <class F>
  task owner_task(F f) const {
    return task{[token = std::weak_ptr{owner_token_}, f = std::move(f)] {
      if (const auto self = token.lock()) f(**self);
    }};
  }
  persistent_state* stored() const;
  const snapshot_info* newest_sendable() const;
  std::uint64_t data_bytes() const;
  bool is_disk_tight() const;
  bool reserve_space(bool has_records);
  bool can_start() const;
  bool is_due(bool has_turn) const;
  bool is_needed(bool has_turn) const;
  bool is_aged() const;
  bool would_free_space() const;
  bool is_requested() const;
  /// Returns true if `info` is a snapshot that duplicates the records of a disk-based storage
  /// engine and that no follower needs any more.
  bool is_redundant(const snapshot_info& info) const;
  void start_periodic();
  void start_full();
  void prepare(store_name records);
  void await_state_flush();
  void add_keys_to_chunk();
  void fill_chunk();
  void write_chunk();
  void on_chunk_written();
  void finalize();
  void on_finalized();
  void abort(failure error);
  void schedule_retention_check();
  void check_retention();
  void compact();

  understudy::ports ports_;
  std::shared_ptr<log_files> files_;
  std::vector<snapshot_info> retained_;  ///< Newest first.
  std::uint64_t newest_data_bytes_;      ///< The data_bytes() of the newest snapshot.
  std::multiset<snapshot_id> pinned_;
  std::shared_ptr<snapshot_manager*> owner_token_;
  caf::actor owner_;
  replica_store* store_ = nullptr;
  replica_limits limits_;
  std::shared_ptr<disk_limit> space_;
  std::shared_ptr<void> reserved_space_;  ///< Held while a snapshot is in progress.

  phase phase_ = phase::idle;
  bool has_turn_ = false;
  snapshot_schedule schedule_;
  /// The entry that a snapshot must cover, because it is from a period that has ended.
  log_index aged_index_;
  snapshot_info current_;                               ///< The snapshot in progress.
  std::optional<idempotency_table::cursor> next_keys_;  ///< Empty once all keys are written.
  std::uint32_t next_slot_ = 0;
  slot_bookmark bookmark_;
  std::shared_ptr<chunk_writer> writer_;
  time_point not_before_;
  time_point chunk_started_at_;
  time_point requested_until_{};
  log_index held_after_;
  std::uint64_t held_bytes_max_ = 0;
};

}  // namespace understudy::raft
