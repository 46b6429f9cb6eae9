#pragma once
/// The results of the requests that had an idempotency key, for every replication pattern. Pure: no
/// actor, no clock.
///
/// All users share the cache. When the cache is full, the user who holds the most bytes loses the
/// oldest result. A user who floods the cache therefore evicts only own results, unless another
/// user holds more than an equal share.
///
/// Invariant: the eviction order depends only on the users, logical times, keys and sizes of the
/// results. Replicas with the same results evict the same result, even after loading a snapshot.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <utility>

namespace understudy {

template <class Result>
class idempotency_cache {
 public:
  static constexpr std::size_t default_bytes_max = 8u << 20;
  /// Smaller results count as this size, so that the default limit holds 65,536 results.
  static constexpr std::size_t result_bytes_min = 128;

  struct entry {
    std::uint32_t user = 0;  ///< See message::Request::user.
    std::uint64_t time = 0;  ///< The logical time of the execution, such as a log index.
    std::size_t bytes = 0;   ///< The size of the result.
    Result result;
  };

  explicit idempotency_cache(std::size_t bytes_max = default_bytes_max) : bytes_max_(bytes_max) {}

  /// Returns the result for `key`, or null if the key is unknown or was evicted.
  const Result* find(std::uint64_t key) const {
    const auto found = entries_.find(key);
    return found == entries_.end() ? nullptr : &found->second.result;
  }

  /// Stores the result for `key` after making room for it. Keeps an earlier result for the key.
  void insert(std::uint64_t key, entry added) {
    if (entries_.contains(key)) return;
    added.bytes = std::max(added.bytes, result_bytes_min);
    while (!entries_.empty() && bytes_ + added.bytes > bytes_max_) evict_one();
    auto& share = shares_[added.user];
    share.keys_by_age.emplace(added.time, key);
    resize_share(added.user, share, share.bytes + added.bytes);
    entries_.emplace(key, std::move(added));
  }

  std::size_t size() const { return entries_.size(); }
  /// Gives access to the pairs of key and entry.
  auto begin() const { return entries_.begin(); }
  auto end() const { return entries_.end(); }

 private:
  struct user_share {
    std::size_t bytes = 0;
    std::set<std::pair<std::uint64_t, std::uint64_t>> keys_by_age;  ///< Pairs of time and key.
  };

  void evict_one() {
    const auto user = users_by_bytes_.rbegin()->second;
    auto& share = shares_.at(user);
    const auto oldest = share.keys_by_age.extract(share.keys_by_age.begin()).value().second;
    resize_share(user, share, share.bytes - entries_.extract(oldest).mapped().bytes);
    if (share.keys_by_age.empty()) shares_.erase(user);
  }
  void resize_share(std::uint32_t user, user_share& share, std::size_t bytes) {
    users_by_bytes_.erase({share.bytes, user});
    if (bytes > 0) users_by_bytes_.emplace(bytes, user);
    bytes_ = bytes_ - share.bytes + bytes;
    share.bytes = bytes;
  }

  std::size_t bytes_max_;
  std::size_t bytes_ = 0;
  std::map<std::uint64_t, entry> entries_;  ///< A tree, because clients choose the keys.
  std::map<std::uint32_t, user_share> shares_;
  std::set<std::pair<std::size_t, std::uint32_t>> users_by_bytes_;
};

}  // namespace understudy
