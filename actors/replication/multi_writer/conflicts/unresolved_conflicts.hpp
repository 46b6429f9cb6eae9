#pragma once
/// The records whose lost writes are not yet determined. Collects their writes from the entries of
/// a scan (lost_write_tracker.hpp), and decides which local requests are lost. No actor, no I/O.
///
/// The histories have a share of the node's memory. A conflict that does not fit is *postponed*: a
/// later scan reads its writes from the log again.

#include "actors/replication/multi_writer/conflicts/conflict_history.hpp"
#include "actors/replication/multi_writer/storage/store.hpp"

#include <map>

namespace understudy::multi_writer {

class unresolved_conflicts {
 public:
  /// Conflicts on further records are counted as incomplete and are not tracked.
  static constexpr std::size_t unresolved_max = 100'000;

  /// `node` is the local node. `resolved` is the tracker's resolved vector, which may advance.
  unresolved_conflicts(const group& replica_group, const store& local_store, std::string node,
                       const crdt::version_vector& resolved, std::size_t history_bytes_max)
      : group_(replica_group),
        store_(local_store),
        node_(std::move(node)),
        resolved_vector_(resolved),
        history_bytes_max_(history_bytes_max) {}

  /// Starts or continues tracking `key`. If `from_log_start` is true, the conflict may involve
  /// stable writes, which end at `stable_index`. Returns true if the record's history has a gap.
  bool track(const std::string& key, bool from_log_start, const crdt::version_vector& stable_vector,
             log_index stable_index);
  bool contains(const std::string& key) const { return conflicts_.contains(key); }
  bool empty() const { return conflicts_.empty(); }
  std::size_t size() const { return conflicts_.size(); }

  /// Begins a scan of the log as it is now. Returns the first log record that the scan must read.
  log_index begin_scan();
  /// Adds the changes of `source`, which is in the log record `index`, to the histories.
  void add_entry(const crdt::entry& source, log_index index);
  /// Adds a gap for the entries of `horizon`, which the snapshot in the log record `index` hides.
  void add_snapshot(const crdt::version_vector& horizon, log_index index);
  /// Decides the conflicts of the finished scan, and appends the lost requests of this node to
  /// `out`. The scan began with `stable_vector`, and ended at the log record `scanned_to`.
  void decide(log_index scanned_to, const crdt::version_vector& stable_vector, std::int64_t now_ms,
              std::vector<loss>& out);
  bool has_postponed() const { return scan_.has_postponed; }
  /// Returns the number of records whose losses may have been missed since the previous call.
  std::size_t take_incomplete_count() { return std::exchange(incomplete_count_, 0); }

  /// Appends the version vector of the scanned entries, and the key and history of each conflict.
  void encode(std::string& out);
  /// Adds the conflicts that encode() has written. Returns false if `bytes` is malformed.
  bool merge_encoded(std::string_view bytes);

 private:
  struct unresolved_conflict {
    conflict_history history;
    log_index next_index;  ///< The first log record that has not been searched for writes.
    bool in_scan = false;  ///< True if the running scan collects the record's writes.
    bool updated_during_scan = false;
    std::optional<crdt::dot> winner;  ///< The record's winner when the running scan started.
    /// The entries whose increments and renewals are collected: those from before the latest
    /// conflict. With the later ones too, the conflict of a busy counter would never be resolved.
    crdt::version_vector noted;
    log_index first_unnoted;  ///< The first log record of which a scan has left some out.
  };
  struct scan_memory {
    std::size_t history_bytes = 0;  ///< The size of all histories except that of `overdrawing`.
    const unresolved_conflict* overdrawing = nullptr;  ///< See charge_or_postpone().
    bool has_postponed = false;
  };

  void rewind(unresolved_conflict& conflict) const;
  void skip_compacted_entries(unresolved_conflict& conflict) const;
  crdt::dot observe_siblings(std::string_view key, conflict_history& history) const;
  std::vector<std::string> select_notes(unresolved_conflict& conflict, const crdt::entry& source,
                                        const crdt::change& change, log_index index) const;
  void charge_or_postpone(unresolved_conflict& conflict, std::size_t added_bytes);

  const group& group_;
  const store& store_;
  const std::string node_;
  const crdt::version_vector& resolved_vector_;
  /// Limits all histories together, and separately the one that overdraws this limit. The further
  /// writes of that history are collected without their requests.
  const std::size_t history_bytes_max_;
  std::map<std::string, unresolved_conflict, std::less<>> conflicts_;
  scan_memory scan_;
  std::size_t incomplete_count_ = 0;
};

/// Returns the record of `lost` for the journal of `node`, without its keys.
loss loss_of(const group& replica_group, const std::string& node, const concurrent_write& lost,
             std::string reason, std::int64_t now_ms);

}  // namespace understudy::multi_writer
