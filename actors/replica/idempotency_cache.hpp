#pragma once
/// The results of the requests that had an idempotency key, for every replication pattern. Pure: no
/// actor, no clock. The cache knows no limits; its owner calls expire() and shrink_to().
///
/// All users share the cache. When the cache is full, the user who holds the most bytes loses the
/// oldest result. A user who floods the cache therefore evicts only own results, unless another
/// user holds more than an equal share.
///
/// Invariant: the eviction order depends only on the sizes and times of each user's results, in the
/// order of insertion. A copy that is filled from for_each() therefore evicts the same results.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <utility>

namespace understudy {

/// The limits of one partition's idempotency keys. See partition_idempotency_limits().
struct idempotency_limits {
  std::uint32_t age_seconds = UINT32_MAX;
  std::uint32_t bytes = UINT32_MAX;

  std::int64_t age_ms() const { return std::int64_t{age_seconds} * 1000; }
};

struct idempotency_usage {
  std::size_t bytes = 0;
  std::int64_t oldest_age_ms = 0;  ///< 0 if there is no key.
};

template <class Result>
class idempotency_cache {
 public:
  /// The memory of a key beside its result: a tree node, a queue item and the allocator's rounding.
  /// This is no `sizeof`, because replicas on different platforms must count the same bytes.
  static constexpr std::size_t overhead_bytes = 120;

  struct entry {
    std::uint32_t user = 0;    ///< See message::Request::user.
    std::int64_t time_ms = 0;  ///< The time of the execution.
    std::size_t bytes = 0;     ///< The size of the result.
    Result result;
  };

  /// Returns the result for `key`, or null if the key is unknown or was evicted.
  const Result* find(std::uint64_t key) const {
    const auto found = results_.find(key);
    return found == results_.end() ? nullptr : &found->second;
  }

  /// Stores the result for `key`. Keeps an earlier result for the key.
  void insert(std::uint64_t key, entry added) {
    if (!results_.try_emplace(key, std::move(added.result)).second) return;
    auto& share = shares_[added.user];
    share.keys.push_back(
        {key, std::max<std::int64_t>(added.time_ms, 0), added.bytes + overhead_bytes});
    resize_share(added.user, share, share.bytes + share.keys.back().bytes);
  }

  /// Evicts the results that are older than `age_ms`. A result never expires before the results
  /// that its user has inserted earlier. One call evicts a limited number, to keep the turn short.
  void expire(std::int64_t now_ms, std::int64_t age_ms) {
    if (now_ms <= age_ms) return;
    constexpr std::size_t evictions_max = 32'768;
    const auto size_min = size() - std::min(size(), evictions_max);
    for (auto share = shares_.begin(); share != shares_.end() && size() > size_min;)
      share = share->second.keys.front().time_ms < now_ms - age_ms ? evict_oldest(share)
                                                                   : std::next(share);
  }
  /// Evicts results until the rest takes at most `bytes_max`.
  void shrink_to(std::size_t bytes_max) {
    while (bytes_ > bytes_max) evict_oldest(shares_.find(users_by_bytes_.rbegin()->second));
  }

  /// Returns false if every result that `user` has inserted since `since_ms` is still present.
  /// Requires that the times of the insertions never decrease.
  bool may_have_evicted(std::uint32_t user, std::int64_t since_ms) const {
    if (evicted_until_ms_ < std::max<std::int64_t>(since_ms, 0)) return false;
    const auto share = shares_.find(user);
    return share == shares_.end() || share->second.keys.front().time_ms >= since_ms;
  }
  /// Returns the latest time of an evicted result, or -1 if no result was evicted.
  std::int64_t evicted_until_ms() const { return evicted_until_ms_; }
  void mark_evicted_until(std::int64_t ms) { evicted_until_ms_ = std::max(evicted_until_ms_, ms); }

  std::size_t size() const { return results_.size(); }
  idempotency_usage usage(std::int64_t now_ms) const {
    auto oldest_ms = now_ms;
    for (const auto& [user, share] : shares_)
      oldest_ms = std::min(oldest_ms, share.keys.front().time_ms);
    return {bytes_, now_ms - oldest_ms};
  }
  /// Calls `visit(key, time_ms, result)` for each user's results, in the order of insertion.
  template <class Visit>
  void for_each(Visit visit) const {
    for (const auto& [user, share] : shares_)
      for (const auto& each : share.keys) visit(each.key, each.time_ms, results_.at(each.key));
  }

 private:
  struct queued_key {
    std::uint64_t key;
    std::int64_t time_ms;
    std::size_t bytes;
  };
  struct user_share {
    std::size_t bytes = 0;
    std::deque<queued_key> keys;  ///< Never empty.
  };
  using share_iterator = typename std::map<std::uint32_t, user_share>::iterator;

  /// Returns `position`, or the next share if the user has no result left.
  share_iterator evict_oldest(share_iterator position) {
    auto& [user, share] = *position;
    mark_evicted_until(share.keys.front().time_ms);
    results_.erase(share.keys.front().key);
    resize_share(user, share, share.bytes - share.keys.front().bytes);
    share.keys.pop_front();
    return share.keys.empty() ? shares_.erase(position) : position;
  }
  void resize_share(std::uint32_t user, user_share& share, std::size_t bytes) {
    users_by_bytes_.erase({share.bytes, user});
    if (bytes > 0) users_by_bytes_.emplace(bytes, user);
    bytes_ = bytes_ - share.bytes + bytes;
    share.bytes = bytes;
  }

  std::size_t bytes_ = 0;
  std::int64_t evicted_until_ms_ = -1;
  std::map<std::uint64_t, Result> results_;  ///< A tree, because clients choose the keys.
  std::map<std::uint32_t, user_share> shares_;
  std::set<std::pair<std::size_t, std::uint32_t>> users_by_bytes_;
};

}  // namespace understudy
