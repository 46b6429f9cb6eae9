#pragma once
/// The lease of a singleton: a node's time-limited right to run the instance.

#include "runtime/ports/clock.hpp"

#include <atomic>

namespace understudy {

/// The deadline until which a singleton instance may act, measured on the clock of the instance's
/// node.
///
/// The framework extends the lease while the node remains active. The instance checks the lease
/// before each message, so an instance that was paused beyond the deadline does no further
/// work. The accessors are atomic.
class singleton_lease {
 public:
  /// Creates a lease that expires at `deadline`.
  explicit singleton_lease(time_point deadline)
      : expires_at_(deadline.time_since_epoch().count()) {}

  /// Returns true if the lease is not revoked and has not expired at the time `now`.
  bool is_valid(time_point now) const { return !revoked_ && now < expires_at(); }
  /// Returns the current expiry time.
  time_point expires_at() const { return time_point{duration{expires_at_.load()}}; }
  /// Moves the expiry time to `deadline`. Does nothing if `deadline` is not later.
  void extend(time_point deadline) {
    if (deadline > this->expires_at()) expires_at_ = deadline.time_since_epoch().count();
  }
  /// Invalidates the lease permanently.
  void revoke() { revoked_ = true; }

 private:
  std::atomic<duration::rep> expires_at_;
  std::atomic<bool> revoked_{false};
};

}  // namespace understudy
