#pragma once
/// What is kept of one session's requests, in the order of their sequences. That is the order of
/// their coming but for retries, so most are added at the end and leave from the front. Small while
/// it holds little: a group has many sessions.

#include "messages/ids.hpp"

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

namespace us {

template <class T>
class by_sequence {
 public:
  using iterator = typename std::vector<std::pair<request_sequence, T>>::const_iterator;

  bool empty() const { return begin() == end(); }
  std::size_t size() const { return static_cast<std::size_t>(end() - begin()); }
  auto begin() const { return kept_.begin() + gone_; }
  auto end() const { return kept_.end(); }
  /// Whether it is above all that are here.
  bool is_newest(request_sequence sequence) const {
    return empty() || kept_.back().first < sequence;
  }

  /// There is one.
  T& newest() { return kept_.back().second; }
  /// Null: it is not here.
  const T* find(request_sequence sequence) const {
    if (is_newest(sequence)) return nullptr;
    const auto& found = kept_[from(sequence)];
    return found.first == sequence ? &found.second : nullptr;
  }
  /// In place of what was there.
  void put(request_sequence sequence, T value) {
    if (is_newest(sequence)) {
      kept_.emplace_back(sequence, std::move(value));
      return;
    }
    const auto at = from(sequence);
    if (kept_[at].first == sequence)
      kept_[at].second = std::move(value);
    else
      kept_.emplace(kept_.begin() + static_cast<std::ptrdiff_t>(at), sequence, std::move(value));
  }
  void erase(request_sequence sequence) {
    if (find(sequence) == nullptr) return;
    const auto at = static_cast<std::ptrdiff_t>(from(sequence));
    if (at == gone_)
      drop_until(at + 1);
    else
      kept_.erase(kept_.begin() + at);
  }
  void erase_below(request_sequence sequence) {
    drop_until(static_cast<std::ptrdiff_t>(is_newest(sequence) ? kept_.size() : from(sequence)));
  }
  void clear() { drop_until(static_cast<std::ptrdiff_t>(kept_.size())); }

 private:
  /// Of the first that is not below: there is one.
  std::size_t from(request_sequence sequence) const {
    if (begin()->first >= sequence) return static_cast<std::size_t>(gone_);
    const auto at = std::lower_bound(
        begin(), end(), sequence,
        [](const auto& each, request_sequence wanted) { return each.first < wanted; });
    return static_cast<std::size_t>(at - kept_.begin());
  }
  /// What is left moves to the front once it is no more than what went before it.
  void drop_until(std::ptrdiff_t end) {
    for (; gone_ < end; ++gone_) kept_[static_cast<std::size_t>(gone_)].second = T{};
    const auto left = static_cast<std::ptrdiff_t>(kept_.size()) - gone_;
    if (gone_ < left) return;
    kept_.erase(kept_.begin(), kept_.begin() + std::exchange(gone_, 0));
    if (kept_.capacity() > 16 + 4 * kept_.size()) kept_.shrink_to_fit();
  }

  std::vector<std::pair<request_sequence, T>> kept_;
  std::ptrdiff_t gone_ = 0;  ///< so many at the front are no more
};

}  // namespace us
