#pragma once
/// Retains recent resets of CRDT counters, so that snapshots can be merged with replicas that have
/// not applied those resets.
///
/// A counter stores a running total of increments for each origin (writing replica). When a write
/// resets the counter, the counter drops those totals (see cells.hpp). A replica that has not
/// received the reset still holds its own total, and keeps adding to it. When the states of two
/// such replicas are merged, only the increments after the reset may count. The reset log therefore
/// keeps each total as of the reset, so that the merge can subtract it.
///
/// A reset becomes obsolete in either of two cases:
/// - Every replica has applied the resetting write.
/// - The origin whose increments were reset has seen the resetting write, and this replica has
///   applied an entry that the origin wrote afterwards. A replica that lacks the reset can then
///   hold only increments that this replica has applied, and the local records show whether those
///   increments survive.
///
/// Only the latest reset per counter and origin is kept, because the latest reset subsumes the
/// earlier resets. An unreachable replica therefore costs one total for each counter that the
/// replica has incremented, however often the other replicas write. Garbage collection is
/// incremental: each call examines a bounded number of resets.

#include "actors/replication/multi_writer/crdt/entry.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace understudy::crdt {

class reset_log {
 public:
  struct location {
    std::uint32_t slot = 0;  ///< Hash slot of the key, from state::slot_of().
    std::string key = {};
    std::string cell = {};
    origin_id origin = {};  ///< The writer whose increments to the counter were reset.

    friend auto operator<=>(const location&, const location&) = default;
  };
  struct counter_reset {
    dot reset_by;  ///< The write that reset the counter.
    /// Number of the incrementing writer's last log entry that the resetting write observed.
    std::uint64_t until = 0;
    /// Sum of the incrementing writer's increments up to log entry `until`.
    std::int64_t total = 0;
  };
  using reset_map = std::map<location, counter_reset>;

  /// Records a counter reset, and evicts a few obsolete resets. `stable_vector` covers the entries
  /// that every replica is known to have applied.
  void add(location key, const counter_reset& reset, const version_vector& stable_vector);
  /// Records the causal context of an entry that this replica has applied. The context shows which
  /// resets the entry's origin has observed.
  void on_entry_applied(const entry& applied);
  /// Examines a bounded number of resets and evicts the obsolete resets.
  void collect_garbage(const version_vector& stable_vector);

  /// Calls visit(location, counter_reset) for each reset of the record with this key.
  template <class F>
  void for_each_of_key(std::uint32_t slot, std::string_view key, F&& visit) const {
    if (resets_.empty()) return;
    for (auto it = resets_.lower_bound({slot, std::string{key}});
         it != resets_.end() && it->first.key == key; ++it)
      visit(it->first, it->second);
  }
  /// Calls visit(location, counter_reset) for each reset in the hash slots [begin, end).
  template <class F>
  void for_each_in_slots(std::uint32_t begin, std::uint32_t end, F&& visit) const {
    for (auto it = resets_.lower_bound({begin}); it != resets_.end() && it->first.slot < end; ++it)
      visit(it->first, it->second);
  }
  std::size_t size() const { return resets_.size(); }

 private:
  void evict_obsolete(std::size_t count, const version_vector& stable_vector);

  reset_map resets_;
  /// For each origin (writer) whose increments a retained reset has cancelled, the causal context
  /// of that origin's latest applied log entry.
  std::map<origin_id, version_vector> origin_contexts_;
  location gc_cursor_;  ///< The next reset that garbage collection examines.
};

}  // namespace understudy::crdt
