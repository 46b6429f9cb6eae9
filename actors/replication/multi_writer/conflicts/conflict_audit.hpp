#pragma once
/// Searches a log for conflicts that the record store has not reported. Pure: no actor, no I/O.
///
/// The record store reports a conflict when it applies a concurrent entry, but the effect of an
/// entry can also arrive inside a snapshot. Suppose that a writes a1 while it is cut off, and b
/// concurrently writes the same record and later compacts its log. Node a then catches up from b's
/// snapshot. The write a1 may have lost the conflict, but a never applies b's entry, so no conflict
/// is reported.
///
/// The audit runs after a restart and after a snapshot transfer. It follows each record from the
/// first local write that may still turn out to be lost. The record is a *suspect* unless each
/// later write was built on the write before it, and the snapshot has left the last write in place.
/// A false suspicion is harmless: the lost_write_tracker examines the record and finds no loss.

#include "actors/replication/multi_writer/crdt/records.hpp"
#include "runtime/storage/state/keyed_hash.hpp"

#include <set>
#include <string>
#include <unordered_map>

namespace understudy::multi_writer {

class conflict_audit {
 public:
  static constexpr std::size_t followed_keys_max = 1'000'000;

  /// `resolved` covers the writes whose conflicts are already decided. `node` is the local node.
  conflict_audit(const crdt::record_store& records, crdt::version_vector resolved, std::string node)
      : records_(records), resolved_(std::move(resolved)), node_(std::move(node)) {}

  /// Examines the next entry of the log.
  void add_entry(const crdt::entry& next);
  /// Records that a peer's snapshot was installed at this point of the log.
  void add_snapshot() { has_snapshot_ = has_snapshot_ || !last_writes_.empty(); }
  /// Ends the audit, and returns the keys of the suspected records.
  std::set<std::string> finish();
  /// Returns true if some records were not followed because of `followed_keys_max`.
  bool is_incomplete() const { return incomplete_; }

 private:
  struct last_write {
    crdt::dot id;
    bool is_put = false;
  };

  const crdt::record_store& records_;
  crdt::version_vector resolved_;
  std::string node_;
  std::unordered_map<std::string, last_write, keyed_hash> last_writes_;
  std::set<std::string> suspects_;
  bool has_snapshot_ = false;
  bool incomplete_ = false;
};

}  // namespace understudy::multi_writer
