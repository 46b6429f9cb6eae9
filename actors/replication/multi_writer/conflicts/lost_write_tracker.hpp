#pragma once
/// Finds the requests of this node that lost a conflict with a concurrent write. Their clients were
/// told of success, so the tracker records the requests in the loss journal, an on-disk list from
/// which an operator can replay them. Runs inside the replica's actor.
///
/// The loser is not known when a conflict appears, because a write that is still on its way may
/// change the winner (conflict_resolution.hpp). A conflict therefore passes through three stages:
/// 1. The record store reports concurrent writes to a record, which is now *unresolved*.
/// 2. A *scan* reads the log, and collects the writes to each unresolved record in a
///    conflict_history (unresolved_conflicts.hpp).
/// 3. The *stable vector*, the version vector of the entries that every replica has, comes to cover
///    these writes. The history then names the lost writes, and the tracker journals them.
///
/// A scan starts when the stable vector has advanced, at most once per second. While a replica is
/// down, the stable vector stands still, but the log is still compacted. A scan therefore also
/// starts before compaction can remove unscanned entries, and histories that may outlive their log
/// entries are saved in a checkpoint file. After a restart and after a snapshot transfer, a scan
/// also searches for unreported conflicts (conflict_audit.hpp).
///
/// Invariant: a surviving write is never journaled. If lost writes may be missing from the journal,
/// the tracker logs an event. Each replica journals only the writes of its own node, and journaling
/// is idempotent. The tracker also runs the salvage of a corrupted log (log_salvage.hpp).

#include "actors/replication/losses/conflict_list.hpp"
#include "actors/replication/losses/loss_journal.hpp"
#include "actors/replication/multi_writer/conflicts/conflict_audit.hpp"
#include "actors/replication/multi_writer/conflicts/log_salvage.hpp"
#include "actors/replication/multi_writer/conflicts/unresolved_conflicts.hpp"

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::multi_writer {

class lost_write_tracker {
 public:
  lost_write_tracker(node_actor& self, const group& replica_group, store& local_store,
                     const peer_table& peers);

  /// Records a conflict between concurrent writes to `key`. For `late`, see
  /// crdt::conflict::is_late.
  void on_conflict(const std::string& key, bool late = false);
  /// Schedules an audit. Must be called after a peer's snapshot was merged into the records.
  void on_snapshot_installed();
  /// Starts the scans and disk writes that are due. Must be called on each heartbeat.
  void tick();
  /// Gives the store its first stable vector, if the peers have reported. Must be called before a
  /// write, which could otherwise compact no counter until the first tick() after a restart.
  void before_write() {
    if (stable_vector_.empty()) update_stable_vector();
  }

  /// Returns the number of records whose lost writes are not yet determined.
  std::size_t unresolved_count() const { return unresolved_.size(); }
  /// Returns true if the loss journal has all lost writes among `entries`.
  bool has_decided(const crdt::version_vector& entries) const {
    return resolved_vector_.covers(entries);
  }
  const log_salvage& salvage() const { return salvage_; }

 private:
  struct log_scan {
    log_index next;
    log_index last;
    std::optional<conflict_audit> audit = {};
  };
  /// Schedules the rewrites of one file.
  struct file_schedule {
    bool dirty = false;
    time_point not_before{};
  };
  using journal_callback = log_salvage::journal_callback;

  void track(const std::string& key, bool from_log_start);
  void update_stable_vector();
  void request_audit();
  void start_scan_if_due();
  void start_scan();
  void resume_scan();
  void scan_record(const log_entry& record);
  void finish_scan();
  void report_incomplete(const std::string& records) const;
  void on_unsalvageable_entry(const crdt::entry& lost, const char* reason);
  void journal(std::vector<loss> lost, journal_callback callback);
  void journal_decided_losses();
  void save_conflict_list();
  void load_checkpoint();
  void restore_checkpoint(std::string_view bytes);
  void save_checkpoint();

  node_actor& self_;
  const group& group_;
  store& store_;
  const peer_table& peers_;
  log_salvage salvage_;
  std::vector<loss> unsalvageable_;  ///< Reported by the salvage, and not yet journaled.

  /// Covers the writes whose conflicts are decided and whose losses are in the journal.
  crdt::version_vector resolved_vector_;
  unresolved_conflicts unresolved_;
  crdt::version_vector stable_vector_;  ///< The most recent known stable vector.
  log_index stable_index_;              ///< The log entries up to this index are stable.
  log_index log_start_;                 ///< The log's first index at the previous tick.
  /// True if, at the previous tick, the log lacked entries that `resolved_vector_` does not cover.
  bool lacks_undecided_entries_ = false;

  std::optional<log_scan> scan_;
  log_index audit_from_;                  ///< Where the next audit starts. None if no audit is due.
  crdt::version_vector scanned_stable_;   ///< The stable vector when the last scan started.
  crdt::version_vector scanned_applied_;  ///< The applied vector when the last scan started.
  time_point next_scan_at_{};

  std::vector<loss> unjournaled_;  ///< Decided losses that are not yet durable.
  time_point next_journal_at_{};
  conflict_counter conflicts_;
  file_schedule list_{.dirty = true};   ///< The previous incarnation may have left a stale list.
  crdt::version_vector listed_vector_;  ///< The resolved vector in the conflict list on disk.
  file_schedule checkpoint_;
  bool checkpoint_loaded_ = false;
  bool checkpoint_exists_ = false;
};

}  // namespace understudy::multi_writer
