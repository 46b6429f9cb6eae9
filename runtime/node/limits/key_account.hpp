#pragma once
/// Charges the memory of idempotency keys to their holders, once for the whole node. With a count
/// for each partition, a flooding user would be a newcomer in every further partition and service.

#include "runtime/core/users/share_holder.hpp"
#include "runtime/node/limits/memory_account.hpp"

#include <map>
#include <mutex>
#include <optional>
#include <vector>

namespace understudy {

/// The memory of a key whose reply is small enough to be always kept.
inline constexpr std::size_t small_key_bytes_max = 320;

/// The memory of the keys of one holder, or of one user with all its end users.
struct key_usage {
  std::int64_t bytes = 0;
  std::int64_t bytes_without_large_replies = 0;  ///< At most small_key_bytes_max for each key.
};
/// By share_id::number(). Has only the holders of keys.
using key_usage_map = std::map<std::uint32_t, key_usage>;

/// The keys that count against one holder.
struct held_keys {
  key_usage of_user = {};
  std::optional<key_usage> of_end_user = {};  ///< Is part of `of_user`. Set for an end user.
};

class key_claim;

/// The sum of the claims of one node. Thread-safe.
class key_account {
 public:
  held_keys usage_of(share_id holder) const;
  /// Returns the share_id::first_number_of() the user who holds the most, or 0 if nobody holds a
  /// key.
  std::uint32_t largest_user() const;
  /// Returns the bytes of the replicas that have failed to remove an expired key by the cluster
  /// time `now_ms`. Such a replica applies no entries.
  std::size_t stalled_bytes(std::int64_t now_ms) const;

 private:
  friend class key_claim;

  /// The caller must hold the mutex.
  void change(std::uint32_t holder, const key_usage& part, int sign);

  mutable std::mutex mutex_;
  key_usage_map holders_;
  key_usage_map users_;  ///< By share_id::first_number_of().
  std::vector<const key_claim*> claims_;
};

/// The keys of one replica, or the uncommitted keys of one leader, until the claim is destroyed.
/// One thread at a time may use a claim.
class key_claim {
 public:
  ~key_claim();

  /// Counts the keys in `account`, unless they are counted already.
  void charge_to(const std::shared_ptr<memory_account>& account);
  /// Adds one key, which takes `bytes`. `holder` is a share_id::number().
  void add(std::uint32_t holder, std::size_t bytes) { change(holder, bytes, +1); }
  void remove(std::uint32_t holder, std::size_t bytes) { change(holder, bytes, -1); }
  void clear();
  /// Sets the time at which the oldest key expires, in milliseconds since the Unix epoch.
  void set_next_expiry(std::int64_t time_ms) { next_expiry_ms_ = time_ms; }
  std::size_t bytes() const { return bytes_; }

 private:
  friend class key_account;

  void change(std::uint32_t holder, std::size_t bytes, int sign);
  key_account& node_keys() const { return memory_->account().keys(); }

  key_usage_map holders_;
  std::atomic<std::size_t> bytes_ = 0;
  std::atomic<std::int64_t> next_expiry_ms_ = INT64_MAX;
  std::optional<memory_claim> memory_;  ///< Empty until charge_to().
};

}  // namespace understudy
