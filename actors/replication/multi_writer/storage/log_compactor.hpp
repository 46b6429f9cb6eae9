#pragma once
/// Bounds the size of a multi-writer replica's log. When the log has grown, the compactor appends a
/// fuzzy snapshot of the records to the log, one chunk at a time while writes continue. Once the
/// snapshot is synced, the compactor deletes the log before the snapshot. The caller paces the
/// chunks.

#include "actors/replication/multi_writer/storage/store.hpp"
#include "actors/replication/replica/snapshots/snapshot_schedule.hpp"
#include "runtime/node/limits/disk_limit.hpp"

#include <memory>

namespace understudy::multi_writer {

class log_compactor {
 public:
  log_compactor(store& local_store, const replica_limits& sizes, std::shared_ptr<clock> time,
                std::shared_ptr<disk_limit> space)
      : store_(local_store), limits_(sizes), clock_(std::move(time)), space_(std::move(space)) {}

  /// Returns true if a snapshot is due or in progress. Replicas take turns, because their snapshots
  /// would otherwise coincide and slow down every quorum.
  bool wants_turn() const { return !snapshot_.first.is_none() || is_due(true); }
  /// Returns true if the caller should call append_chunk(): a snapshot has unwritten chunks, or is
  /// due and has got its disk space reserved. On a tight disk, compacts the log first. Without the
  /// turn, a snapshot is due only once the log has grown by another half, or the disk is tight.
  bool prepare_chunk(bool has_turn);
  /// Appends the next chunk, starting a snapshot if necessary. Returns the chunk's size in bytes.
  std::size_t append_chunk();
  /// Frees space on a full disk: appends a whole snapshot if the snapshot fits into half of the
  /// remaining space. Tries at most once per log index.
  void snapshot_if_fits();
  /// Deletes the log before the newest synced snapshot. Call after each sync.
  void compact();
  /// Makes a snapshot due by age (snapshot_schedule.hpp), and deletes the log that has outlived its
  /// retention. Call periodically.
  void check_retention();
  /// Keeps the log from `first` on for the next 10 s, unless the disk is nearly full. Replaces the
  /// previous pin. A peer that fetches a snapshot needs the entries that are written meanwhile.
  void pin(log_index first);

 private:
  struct snapshot_progress {
    std::uint32_t next_slot = 0;
    log_index first;  ///< The first chunk, or none if no snapshot is in progress.
    log_index last;   ///< The last chunk, or none while chunks remain.
    std::size_t bytes = 0;
  };

  bool is_disk_tight() const;
  bool would_free_space() const;
  bool is_due(bool has_turn) const;
  entry_bytes make_chunk(std::uint32_t& slot);

  store& store_;
  replica_limits limits_;
  std::shared_ptr<clock> clock_;
  std::shared_ptr<disk_limit> space_;
  std::shared_ptr<void> reserved_space_;  ///< Held until the last chunk is on the disk.
  snapshot_progress snapshot_;
  snapshot_schedule schedule_;
  bool is_aged_ = false;  ///< True from the end of a period until the next snapshot begins.
  std::uint64_t data_at_snapshot_ = 0;  ///< The size of the records when the newest snapshot ended.
  /// The value of entry_log::appended_bytes() when append_chunk() last started a snapshot.
  std::uint64_t appended_at_snapshot_ = 0;
  std::uint64_t installs_at_snapshot_ = 0;  ///< Likewise for entry_log::install_count().
  log_index last_attempt_index_;            ///< The end of the log at the last snapshot_if_fits().
  log_index synced_snapshot_;               ///< The first chunk of the newest synced snapshot.
  log_index pinned_index_;
  time_point pinned_until_{};
};

}  // namespace understudy::multi_writer
