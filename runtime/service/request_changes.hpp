#pragma once
/// The write set of one request. The changes are buffered here, separately from the records, until
/// the request has succeeded.
///
/// A handler reads through a record_view, which consults the write set before the stored records,
/// so a request reads its own writes. The write set owns its keys and values.

#include "runtime/storage/state/keyed_hash.hpp"
#include "runtime/storage/state/ordered_overlay.hpp"
#include "runtime/storage/state/state.hpp"

#include <algorithm>
#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

namespace understudy {

struct change {
  change_kind kind;
  std::string key;
  std::string value;
  /// True for a blind write, whose value is not derived from the old value.
  bool overwrites = false;
};

class request_changes {
 public:
  using value_type = change;

  void put(std::string_view key, std::string value, bool overwrites = false) {
    overwrites = overwrites || cleared_ || implies_overwrite(find(key));
    changes_.push_back({change_kind::put, std::string{key}, std::move(value), overwrites});
  }
  void erase(std::string_view key) {
    changes_.push_back({change_kind::erased, std::string{key}, {}});
  }
  void clear() {
    cleared_ = true;
    changes_.push_back({change_kind::cleared, {}, {}});
    latest_.clear();
    ordered_.clear();
    indexed_ = changes_.size();
    ordered_through_ = changes_.size();
  }

  /// Removes all changes but keeps the allocated memory.
  void reset() {
    changes_.clear();
    cleared_ = false;
    if (indexed_ > 0) latest_.clear();
    if (ordered_through_ > 0) ordered_.clear();
    indexed_ = 0;
    ordered_through_ = 0;
  }

  /// Returns true if the request has deleted all records with clear().
  bool is_cleared() const { return cleared_; }
  /// Returns the newest change to `key` since the last clear(), or null if there is no such change.
  const value_type* find(std::string_view key) const {
    constexpr std::size_t linear_search_max = 8;
    if (changes_.size() > linear_search_max) {
      const auto position = latest_index().find(key);
      return position == latest_.end() ? nullptr : &changes_[position->second];
    }
    for (auto each = changes_.rbegin(); each != changes_.rend(); ++each) {
      if (each->kind == change_kind::cleared) break;
      if (each->key == key) return &*each;
    }
    return nullptr;
  }
  /// Returns true if `candidate`, an element of all(), is a put or an erase that no later change
  /// supersedes.
  bool is_latest(const value_type& candidate) const {
    return candidate.kind != change_kind::cleared &&
           (&candidate == &changes_.back() || find(candidate.key) == &candidate);
  }
  /// Calls `f` with the newest change to each key that was changed since the last clear(), in
  /// unspecified order.
  template <class F>
  void for_each_latest(F&& f) const {
    for (const auto& [key, position] : latest_index()) f(changes_[position]);
  }

  /// Reads a range of ordered keys through these changes. `stored` has the records before the
  /// changes.
  template <class Stored>
  void read_range(const Stored& stored, const key_range& range, const range_visitor& visit) const {
    for (; ordered_through_ < changes_.size(); ++ordered_through_)
      if (const auto& each = changes_[ordered_through_]; is_ordered_key(each.key))
        ordered_[each.key] = each.kind == change_kind::put;
    const auto load_changed = [this](std::string_view key) {
      return record_bytes{std::string_view{find(key)->value}};
    };
    read_through_overlay(ordered_, range, visit, load_changed, [&](const range_visitor& below) {
      if (!cleared_) stored.read_range(range, below);
    });
  }

  /// Returns all changes in the order in which the request made them.
  const std::vector<value_type>& all() const { return changes_; }
  std::vector<value_type> release() { return std::move(changes_); }
  bool empty() const { return changes_.empty(); }
  /// Returns true if the write set contains no put.
  bool has_only_deletes() const {
    return std::ranges::none_of(
        changes_, [](const value_type& each) { return each.kind == change_kind::put; });
  }
  /// Returns the total size of all keys and values in bytes.
  std::size_t bytes() const {
    std::size_t sum = 0;
    for (const auto& each : changes_) sum += each.key.size() + each.value.size();
    return sum;
  }
  /// Returns true if the changes make the keys and values of the records larger in total.
  /// `stored_size(key)` returns the size of the value before the changes, or nullopt if the record
  /// did not exist. After clear(), every put counts as growth.
  template <class StoredSize>
  bool adds_data(StoredSize stored_size) const {
    std::size_t before = 0;
    std::size_t after = 0;
    for (const auto& each : changes_) {
      if (!is_latest(each)) continue;
      if (each.kind == change_kind::put) after += each.key.size() + each.value.size();
      if (const std::optional<std::size_t> size = cleared_ ? std::nullopt : stored_size(each.key))
        before += each.key.size() + *size;
    }
    return after > before;
  }

 private:
  using index_map = std::unordered_map<std::string, std::size_t, keyed_hash, std::equal_to<>>;

  static bool implies_overwrite(const value_type* previous) {
    return previous != nullptr && (previous->kind != change_kind::put || previous->overwrites);
  }
  /// Returns the index from each key to its newest change. The index is built lazily.
  const index_map& latest_index() const {
    for (; indexed_ < changes_.size(); ++indexed_)
      latest_.insert_or_assign(changes_[indexed_].key, indexed_);
    return latest_;
  }

  std::vector<value_type> changes_;
  bool cleared_ = false;
  /// Maps each key to the position of its newest change in `changes_`. Covers only the positions
  /// below `indexed_`.
  mutable index_map latest_;
  mutable std::size_t indexed_ = 0;
  /// Whether each changed ordered key exists, after the changes below `ordered_through_`.
  mutable std::map<std::string, bool> ordered_;
  mutable std::size_t ordered_through_ = 0;
};

}  // namespace understudy
