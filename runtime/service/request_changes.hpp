#pragma once
/// What one request has changed so far, kept apart from the records until it has succeeded.
///
/// A view of the records looks here first. Owns keys and values.

#include "runtime/state/state.hpp"

#include <algorithm>
#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

namespace us {

struct change {
  change_kind kind;
  std::string key;
  std::string value;
  bool overwrites = false;  ///< the value was written from nothing
};

class request_changes {
 public:
  using one = change;

  void put(std::string_view key, std::string value, bool overwrites = false) {
    overwrites = overwrites || cleared_ || implies_overwrite(find(key));
    made_.push_back({change_kind::put, std::string{key}, std::move(value), overwrites});
  }
  void erase(std::string_view key) { made_.push_back({change_kind::erased, std::string{key}, {}}); }
  void clear() {
    cleared_ = true;
    made_.push_back({change_kind::cleared, {}, {}});
    newest_.clear();
    indexed_ = made_.size();
  }

  /// As new, but keeps its memory.
  void reset() {
    made_.clear();
    cleared_ = false;
    if (std::exchange(indexed_, 0) > 0) newest_.clear();
  }

  /// All records that were there before are gone.
  bool cleared() const { return cleared_; }
  /// The newest change of that record since all were cleared. Null: none.
  const one* find(std::string_view key) const {
    constexpr std::size_t few = 8;
    if (made_.size() > few) {
      const auto at = newest().find(key);
      return at == newest_.end() ? nullptr : &made_[at->second];
    }
    for (auto at = made_.size(); at-- > 0 && made_[at].kind != change_kind::cleared;)
      if (made_[at].key == key) return &made_[at];
    return nullptr;
  }
  /// Whether no later change replaces this one, which is of all().
  bool stands(const one& made) const {
    return made.kind != change_kind::cleared && (&made == &made_.back() || find(made.key) == &made);
  }
  /// Calls f for the newest change of each record that was changed since all were cleared.
  template <class F>
  void each_newest(F&& f) const {
    for (const auto& [key, at] : newest()) f(made_[at]);
  }

  /// In the order in which they were made.
  const std::vector<one>& all() const { return made_; }
  std::vector<one> take() { return std::move(made_); }
  bool empty() const { return made_.empty(); }
  /// It only takes records away.
  bool only_erases() const {
    return std::ranges::none_of(made_,
                                [](const one& each) { return each.kind == change_kind::put; });
  }
  std::size_t bytes() const {
    std::size_t sum = 0;
    for (const auto& each : made_) sum += each.key.size() + each.value.size();
    return sum;
  }

 private:
  struct text_hash {
    using is_transparent = void;
    std::size_t operator()(std::string_view text) const {
      return std::hash<std::string_view>{}(text);
    }
  };
  using places = std::unordered_map<std::string, std::size_t, text_hash, std::equal_to<>>;

  static bool implies_overwrite(const one* before) {
    return before != nullptr && (before->kind != change_kind::put || before->overwrites);
  }
  /// Made once it is needed.
  const places& newest() const {
    for (; indexed_ < made_.size(); ++indexed_)
      newest_.insert_or_assign(made_[indexed_].key, indexed_);
    return newest_;
  }

  std::vector<one> made_;
  bool cleared_ = false;
  mutable places newest_;  ///< of the changes below `indexed_`
  mutable std::size_t indexed_ = 0;
};

}  // namespace us
