#pragma once
/// A token bucket, which limits a rate and allows a burst.
///
/// The tokens are time: the bucket gains one second per second, and the caller converts its work
/// into a cost. At 1,000 requests per second, a request costs 1 ms, and a capacity of 50 ms allows
/// a burst of 50 requests. The whole state is thus one point in time, and needs no timer (the
/// generic cell rate algorithm). Not thread-safe.

#include "runtime/core/time.hpp"

#include <algorithm>

namespace understudy {

class token_bucket {
 public:
  /// Creates a full bucket.
  explicit token_bucket(duration capacity) : capacity_(capacity) {}
  /// Creates a bucket that is empty at the time `empty_at`.
  token_bucket(duration capacity, time_point empty_at)
      : capacity_(capacity), available_at_(empty_at) {}

  /// Takes `cost` if the bucket holds that much. Otherwise returns false, and takes nothing.
  bool try_consume(duration cost, time_point now) {
    if (available_after(cost, now) > now) return false;
    consume(cost, now);
    return true;
  }

  /// Takes `cost` in any case, for work whose cost is known only afterwards. The bucket may go into
  /// debt.
  void consume(duration cost, time_point now) { available_at_ = available_after(cost, now); }

  /// Returns the time from which the bucket has no debt. May be in the past.
  time_point available_at() const { return available_at_; }
  /// Returns how long the bucket stays in debt, or 0.
  duration delay(time_point now) const { return std::max(available_at_, now) - now; }

 private:
  time_point available_after(duration cost, time_point now) const {
    // A full bucket gains nothing, so an idle period counts for at most the capacity.
    return std::max(available_at_, now - capacity_) + cost;
  }

  duration capacity_;
  time_point available_at_ = time_point::min();
};

}  // namespace understudy
