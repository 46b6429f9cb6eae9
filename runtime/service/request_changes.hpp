#pragma once
/// What one request has changed so far, kept apart from the records until it has succeeded.
///
/// A view of the records looks here first. Owns keys and values.

#include "runtime/storage/state/state.hpp"

#include <algorithm>
#include <cstddef>
#include <functional>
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
  bool overwrites = false;  ///< the value was written from nothing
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
    indexed_ = changes_.size();
  }

  /// As new, but keeps its memory.
  void reset() {
    changes_.clear();
    cleared_ = false;
    if (std::exchange(indexed_, 0) > 0) latest_.clear();
  }

  /// All records that were there before are gone.
  bool is_cleared() const { return cleared_; }
  /// The newest change of that record since all were cleared. Null: none.
  const value_type* find(std::string_view key) const {
    constexpr std::size_t linear_search_max = 8;
    if (changes_.size() > linear_search_max) {
      const auto position = latest_index().find(key);
      return position == latest_.end() ? nullptr : &changes_[position->second];
    }
    for (auto position = changes_.size();
         position-- > 0 && changes_[position].kind != change_kind::cleared;)
      if (changes_[position].key == key) return &changes_[position];
    return nullptr;
  }
  /// Whether no later change replaces this one, which is of all().
  bool is_latest(const value_type& candidate) const {
    return candidate.kind != change_kind::cleared &&
           (&candidate == &changes_.back() || find(candidate.key) == &candidate);
  }
  /// Calls f for the newest change of each record that was changed since all were cleared.
  template <class F>
  void for_each_latest(F&& f) const {
    for (const auto& [key, position] : latest_index()) f(changes_[position]);
  }

  /// In the order in which they were made.
  const std::vector<value_type>& all() const { return changes_; }
  std::vector<value_type> release() { return std::move(changes_); }
  bool empty() const { return changes_.empty(); }
  /// It only takes records away.
  bool has_only_deletes() const {
    return std::ranges::none_of(
        changes_, [](const value_type& each) { return each.kind == change_kind::put; });
  }
  std::size_t bytes() const {
    std::size_t sum = 0;
    for (const auto& each : changes_) sum += each.key.size() + each.value.size();
    return sum;
  }

 private:
  struct text_hash {
    using is_transparent = void;
    std::size_t operator()(std::string_view text) const {
      return std::hash<std::string_view>{}(text);
    }
  };
  using index_map = std::unordered_map<std::string, std::size_t, text_hash, std::equal_to<>>;

  static bool implies_overwrite(const value_type* previous) {
    return previous != nullptr && (previous->kind != change_kind::put || previous->overwrites);
  }
  /// Made once it is needed.
  const index_map& latest_index() const {
    for (; indexed_ < changes_.size(); ++indexed_)
      latest_.insert_or_assign(changes_[indexed_].key, indexed_);
    return latest_;
  }

  std::vector<value_type> changes_;
  bool cleared_ = false;
  mutable index_map latest_;  ///< of the changes below `indexed_`
  mutable std::size_t indexed_ = 0;
};

}  // namespace understudy
