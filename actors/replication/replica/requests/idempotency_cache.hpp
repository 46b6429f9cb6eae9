#pragma once
/// The results of the requests that had an idempotency key, for every replication pattern. Pure: no
/// actor, no clock. The cache knows no limits; its owner calls expire() and shrink_to().
///
/// All owners (see key_owner()) share the cache. When the cache is full, the owner who holds the
/// most bytes loses the oldest result, so a flood evicts the flooder's own results. That rule alone
/// would fail with thousands of owners: whoever added a second result would lose the first one at
/// once, while day-old results stayed. So if nobody holds a large share, the oldest result goes.
///
/// Invariant: the eviction order depends only on the sizes and times of each owner's results, in
/// the order of insertion. A copy that is filled from for_each() therefore evicts the same results.

#include <algorithm>
#include <cstddef>
#include <cstdint>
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
  /// The present age of the youngest key that was evicted for lack of memory, or 0 if none was.
  std::int64_t evicted_age_ms = 0;
};

template <class Result>
class idempotency_cache {
 public:
  /// The memory of a key beside its result: a tree node and the allocator's rounding. This is no
  /// `sizeof`, because replicas on different platforms must count the same bytes.
  static constexpr std::size_t overhead_bytes = 120;

  struct entry {
    std::uint32_t owner = 0;   ///< See key_owner().
    std::int64_t time_ms = 0;  ///< The time of the execution.
    std::size_t bytes = 0;     ///< The size of the result.
    Result result;
  };

  /// Returns the result for `key`, or null if the key is unknown or was evicted.
  const Result* find(std::uint64_t key) const {
    const auto found = results_.find(key);
    return found == results_.end() ? nullptr : &found->second.result;
  }

  /// Stores the result for `key`. Keeps an earlier result for the key.
  void insert(std::uint64_t key, entry added) {
    const auto time_ms = std::max<std::int64_t>(added.time_ms, 0);
    const auto bytes = added.bytes + overhead_bytes;
    if (!results_.try_emplace(key, kept_result{std::move(added.result), time_ms, bytes}).second)
      return;
    const auto [position, is_new] =
        shares_.try_emplace(added.owner, owner_share{key, key, time_ms});
    auto& share = position->second;
    if (is_new)
      owners_by_age_.emplace(time_ms, added.owner);
    else
      results_.at(std::exchange(share.newest_key, key)).next_key = key;
    resize_share(added.owner, share, share.bytes + bytes);
  }

  /// Evicts the results that are older than `age_ms`. A result never expires before the results
  /// that its owner has inserted earlier. One call evicts a limited number, to keep the turn short.
  void expire(std::int64_t now_ms, std::int64_t age_ms) {
    if (now_ms <= age_ms) return;
    constexpr std::size_t evictions_max = 32'768;
    const auto size_min = size() - std::min(size(), evictions_max);
    while (size() > size_min && owners_by_age_.begin()->first < now_ms - age_ms)
      evict_oldest(owners_by_age_.begin()->second);
  }
  /// Evicts results until the rest takes at most `bytes_max`.
  void shrink_to(std::size_t bytes_max) {
    while (bytes() > bytes_max) {
      const auto largest = owners_by_bytes_.rbegin()->second;
      const auto& share = shares_.at(largest);
      // One large reply is no flood, and must not evict itself.
      const bool is_flooding =
          share.bytes >= bytes_max / large_shares_max && share.oldest_key != share.newest_key;
      const auto time_ms = evict_oldest(is_flooding ? largest : owners_by_age_.begin()->second);
      displaced_until_ms_ = std::max(displaced_until_ms_, time_ms);
    }
  }

  /// Returns false if every result that `owner` has inserted since `since_ms` is still present.
  /// Requires that the times of the insertions never decrease.
  bool may_have_evicted(std::uint32_t owner, std::int64_t since_ms) const {
    if (evicted_until_ms_ < std::max<std::int64_t>(since_ms, 0)) return false;
    const auto share = shares_.find(owner);
    return share == shares_.end() || share->second.oldest_ms >= since_ms;
  }
  /// Returns the latest time of an evicted result, or -1 if no result was evicted.
  std::int64_t evicted_until_ms() const { return evicted_until_ms_; }
  void mark_evicted_until(std::int64_t ms) { evicted_until_ms_ = std::max(evicted_until_ms_, ms); }

  std::size_t size() const { return results_.size(); }
  idempotency_usage usage(std::int64_t now_ms) const {
    const auto oldest_ms = shares_.empty() ? now_ms : owners_by_age_.begin()->first;
    // A clock that has gone back must not make an old eviction look recent for hours.
    const bool has_displaced = displaced_until_ms_ >= 0 && displaced_until_ms_ <= now_ms;
    return {bytes(), std::max<std::int64_t>(now_ms - oldest_ms, 0),
            has_displaced ? std::max<std::int64_t>(now_ms - displaced_until_ms_, 1) : 0};
  }
  /// Calls `visit(key, time_ms, result)` for each owner's results, in the order of insertion.
  template <class Visit>
  void for_each(Visit visit) const {
    for (const auto& [owner, share] : shares_)
      for (auto key = share.oldest_key;;) {
        const auto& each = results_.at(key);
        visit(key, each.time_ms, each.result);
        if (std::exchange(key, each.next_key) == share.newest_key) break;
      }
  }

 private:
  /// The memory of each owner after the first: one node in each of three trees.
  static constexpr std::size_t owner_bytes = 176;
  /// A share is large from this fraction of the cache on. A flood thus takes at most that fraction
  /// from many small owners, and a busy owner among them keeps at least as much.
  static constexpr std::size_t large_shares_max = 16;

  struct kept_result {
    Result result;
    std::int64_t time_ms;
    std::size_t bytes;
    std::uint64_t next_key = 0;  ///< The key that the same owner has inserted next.
  };
  /// A list of results, which is never empty.
  struct owner_share {
    std::uint64_t oldest_key;
    std::uint64_t newest_key;
    std::int64_t oldest_ms;
    std::size_t bytes = 0;
  };

  std::size_t bytes() const {
    return shares_.empty() ? 0 : result_bytes_ + (shares_.size() - 1) * owner_bytes;
  }
  /// Returns the time of the evicted result.
  std::int64_t evict_oldest(std::uint32_t owner) {
    auto& share = shares_.at(owner);
    const auto removed = results_.extract(share.oldest_key);
    const auto& evicted = removed.mapped();
    mark_evicted_until(evicted.time_ms);
    owners_by_age_.erase({evicted.time_ms, owner});
    resize_share(owner, share, share.bytes - evicted.bytes);
    if (share.bytes == 0) {
      shares_.erase(owner);
    } else {
      share.oldest_key = evicted.next_key;
      share.oldest_ms = results_.at(evicted.next_key).time_ms;
      owners_by_age_.emplace(share.oldest_ms, owner);
    }
    return evicted.time_ms;
  }
  void resize_share(std::uint32_t owner, owner_share& share, std::size_t bytes) {
    owners_by_bytes_.erase({share.bytes, owner});
    if (bytes > 0) owners_by_bytes_.emplace(bytes, owner);
    result_bytes_ = result_bytes_ - share.bytes + bytes;
    share.bytes = bytes;
  }

  std::size_t result_bytes_ = 0;
  std::int64_t evicted_until_ms_ = -1;
  /// Like `evicted_until_ms_`, but only for shrink_to(). Only the status reads it, so no snapshot
  /// has it.
  std::int64_t displaced_until_ms_ = -1;
  std::map<std::uint64_t, kept_result> results_;  ///< A tree, because clients choose the keys.
  std::map<std::uint32_t, owner_share> shares_;
  std::set<std::pair<std::size_t, std::uint32_t>> owners_by_bytes_;
  std::set<std::pair<std::int64_t, std::uint32_t>> owners_by_age_;  ///< By `oldest_ms`.
};

}  // namespace understudy
