#pragma once
/// A map from a session's request sequence numbers to values, stored as a sorted vector. Apart from
/// retries, requests arrive in sequence order, so most insertions are at the back and most removals
/// at the front. A nearly empty map uses little memory, which matters because a group has many
/// sessions.

#include "messages/ids.hpp"

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

namespace understudy {

template <class T>
class sequence_map {
 public:
  using iterator = typename std::vector<std::pair<request_sequence, T>>::const_iterator;

  bool empty() const { return begin() == end(); }
  std::size_t size() const { return static_cast<std::size_t>(end() - begin()); }
  auto begin() const { return items_.begin() + head_; }
  auto end() const { return items_.end(); }
  /// Returns true if `sequence` is greater than every key in the map.
  bool is_newest(request_sequence sequence) const {
    return empty() || items_.back().first < sequence;
  }

  /// Returns the value with the highest sequence number. The map must not be empty.
  T& newest() { return items_.back().second; }
  /// Returns the value for `sequence`, or null if there is no such value.
  const T* find(request_sequence sequence) const {
    if (is_newest(sequence)) return nullptr;
    const auto& found = items_[lower_bound_index(sequence)];
    return found.first == sequence ? &found.second : nullptr;
  }
  /// Inserts or replaces the value for `sequence`.
  void put(request_sequence sequence, T value) {
    if (is_newest(sequence)) {
      items_.emplace_back(sequence, std::move(value));
      return;
    }
    const auto pos = lower_bound_index(sequence);
    if (items_[pos].first == sequence)
      items_[pos].second = std::move(value);
    else
      items_.emplace(items_.begin() + static_cast<std::ptrdiff_t>(pos), sequence, std::move(value));
  }
  void erase(request_sequence sequence) {
    if (find(sequence) == nullptr) return;
    const auto pos = static_cast<std::ptrdiff_t>(lower_bound_index(sequence));
    if (pos == head_)
      drop_until(pos + 1);
    else
      items_.erase(items_.begin() + pos);
  }
  void erase_below(request_sequence sequence) {
    drop_until(static_cast<std::ptrdiff_t>(is_newest(sequence) ? items_.size()
                                                               : lower_bound_index(sequence)));
  }
  void clear() { drop_until(static_cast<std::ptrdiff_t>(items_.size())); }

 private:
  /// Returns the position of the first key that is not less than `sequence`. Such a key must exist.
  std::size_t lower_bound_index(request_sequence sequence) const {
    if (begin()->first >= sequence) return static_cast<std::size_t>(head_);
    const auto pos = std::lower_bound(
        begin(), end(), sequence,
        [](const auto& each, request_sequence target) { return each.first < target; });
    return static_cast<std::size_t>(pos - items_.begin());
  }
  /// Removes the items before position `end`. Compacts the vector once the removed prefix is at
  /// least as long as the remaining items.
  void drop_until(std::ptrdiff_t end) {
    for (; head_ < end; ++head_) items_[static_cast<std::size_t>(head_)].second = T{};
    const auto remaining = static_cast<std::ptrdiff_t>(items_.size()) - head_;
    if (head_ < remaining) return;
    items_.erase(items_.begin(), items_.begin() + std::exchange(head_, 0));
    if (items_.capacity() > 16 + 4 * items_.size()) items_.shrink_to_fit();
  }

  std::vector<std::pair<request_sequence, T>> items_;
  std::ptrdiff_t head_ = 0;  ///< The number of removed items at the front of `items_`.
};

}  // namespace understudy
