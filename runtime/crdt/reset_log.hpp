#pragma once
/// What writes have taken of counters, while a replica may have additions that do not know it.
///
/// A cell forgets additions once a write has taken them (cells.hpp). A replica that lacks that
/// write still has them, and its origin goes on from their sum. When both states are merged, only
/// what was added later may count. So this keeps the sum that was taken. It is needless once the
/// origin itself has seen the write, and its entries until then are here: who lacks the write can
/// only have additions that were applied here, and the records tell what became of these. It is
/// needless, too, once every replica has the write. So an absent replica costs one sum for each
/// cell to which it had added, however often the others write meanwhile. Of one cell and origin
/// only the newest sum is kept: it includes the others. Time: each sum that comes pays for a look
/// at a few others; nothing here ever looks at all.

#include "runtime/crdt/entry.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace understudy::crdt {

class reset_log {
 public:
  struct location {
    std::uint32_t slot = 0;  ///< of the key, as state::slot_of()
    std::string key = {};
    std::string cell = {};
    origin_id origin = {};  ///< that had added

    friend auto operator<=>(const location&, const location&) = default;
  };
  struct counter_reset {
    dot reset_by;             ///< the write that took it
    std::uint64_t until = 0;  ///< the origin's last entry that the write had seen
    std::int64_t total = 0;   ///< of all that the origin had added by then
  };
  using reset_map = std::map<location, counter_reset>;

  /// `everywhere`: what every replica is known to have applied.
  void add(location key, const counter_reset& reset, const version_vector& stable_vector);
  /// An entry was applied here.
  void on_entry_applied(const entry& applied);
  /// Forgets what is needless, some at a time.
  void collect_garbage(const version_vector& stable_vector);

  /// f(place, share), of one key.
  template <class F>
  void for_each_of_key(std::uint32_t slot, std::string_view key, F&& visit) const {
    if (resets_.empty()) return;
    for (auto it = resets_.lower_bound({slot, std::string{key}});
         it != resets_.end() && it->first.key == key; ++it)
      visit(it->first, it->second);
  }
  /// The same, of all keys in the slots from `begin` until `end`.
  template <class F>
  void for_each_in_slots(std::uint32_t begin, std::uint32_t end, F&& visit) const {
    for (auto it = resets_.lower_bound({begin}); it != resets_.end() && it->first.slot < end; ++it)
      visit(it->first, it->second);
  }
  std::size_t size() const { return resets_.size(); }

 private:
  void evict_obsolete(std::size_t count, const version_vector& stable_vector);

  reset_map resets_;
  std::map<origin_id, version_vector>
      origin_contexts_;  ///< by the newest entry of each origin that has a share
  location gc_cursor_;   ///< to be looked at
};

}  // namespace understudy::crdt
