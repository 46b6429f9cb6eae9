#pragma once
/// The idempotency keys of one replica, with the results of their requests, for every replication
/// pattern. No actor, no clock: the caller passes the time to expire().
///
/// A key leaves only when its lifetime has passed. The table has no size limit, because a replica
/// that evicted a key would run a retry twice once it led. It only reports its size to the node's
/// memory account, and the admitting node refuses new keys in time (request_runner.hpp).

#include "actors/replication/replica/requests/key_index.hpp"
#include "runtime/node/limits/key_account.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <queue>
#include <string_view>
#include <utility>

namespace understudy {

/// How long an idempotency key lasts.
struct key_lifetime {
  std::uint32_t seconds = UINT32_MAX;
  /// True if the client has chosen the time (temporary_key.hpp), and not `idempotency_seconds`.
  bool is_temporary = false;

  friend auto operator<=>(const key_lifetime&, const key_lifetime&) = default;
};

class idempotency_table {
 public:
  /// The memory of a key beside its result: its header, its places in the index and in an expiry
  /// queue, and the allocator's rounding.
  static constexpr std::size_t overhead_bytes = sizeof(stored_key) + 32;

  struct entry {
    std::string_view result;
    std::int64_t time_ms = 0;  ///< The time of the execution.
    key_lifetime lifetime = {};
    std::uint32_t owner = 0;  ///< The share_id::number() to which the key is charged.
  };
  /// The position of a scan, which sees only the keys that the table had when the scan began.
  struct cursor {
    std::uint32_t scan_count = 0;
    std::uint64_t next_key = 0;
  };

  /// Counts the table in `account` from now on.
  void charge_to(const std::shared_ptr<memory_account>& account) { claim_->charge_to(account); }

  /// Returns nullopt if `key` is unknown or has been removed. The result is valid until the table
  /// changes.
  std::optional<entry> find(std::uint64_t key) const;
  /// Stores a copy of `added` under `key`, unless the key has an entry that had not expired by
  /// then.
  void insert(std::uint64_t key, entry added);
  /// Removes the keys whose lifetime has passed at `now_ms`. One call removes a limited number, to
  /// keep the turn of the event loop short.
  void expire(std::int64_t now_ms);
  /// Returns true if expire() would remove a key.
  bool has_expired_key(std::int64_t now_ms) const;
  /// Removes all keys, and declares that any key up to `now_ms` may have been forgotten.
  void forget_all(std::int64_t now_ms);

  /// Returns a time after which no key has been forgotten, except for temporary keys whose lifetime
  /// has passed. Returns -1 if no such key was ever forgotten.
  std::int64_t forgotten_until_ms() const { return forgotten_until_ms_; }
  void mark_forgotten_until(std::int64_t ms);

  std::size_t size() const { return index_.size(); }
  /// Returns the memory of all keys.
  std::size_t bytes() const { return claim_->bytes(); }
  /// Returns the age of the oldest key, or 0 if there is no key.
  std::int64_t oldest_age_ms(std::int64_t now_ms) const;

  cursor begin_scan() const { return {++scan_count_}; }
  /// Visits the keys at `position` that take about `bytes_max` of memory. The table may change
  /// between two calls. Returns the next position, or nullopt at the end.
  std::optional<cursor> scan(cursor position, std::size_t bytes_max,
                             const std::function<void(std::uint64_t, const entry&)>& visit) const;

 private:
  struct is_newer {
    bool operator()(const stored_key::owner_ptr& a, const stored_key::owner_ptr& b) const {
      return std::pair{a->time_ms, a->key} > std::pair{b->time_ms, b->key};
    }
  };
  using expiry_queue =
      std::priority_queue<stored_key::owner_ptr, std::deque<stored_key::owner_ptr>, is_newer>;

  /// Removes `kept` from the index and the account. Its queue frees it.
  void forget(const stored_key& kept);
  void report_next_expiry();

  key_index index_;
  /// The keys of each lifetime, oldest first. No queue is empty.
  std::map<key_lifetime, expiry_queue> queues_;
  mutable std::uint32_t scan_count_ = 0;
  std::int64_t latest_ms_ = 0;  ///< The latest time that the table has seen.
  std::int64_t forgotten_until_ms_ = -1;
  std::unique_ptr<key_claim> claim_ = std::make_unique<key_claim>();
};

}  // namespace understudy
