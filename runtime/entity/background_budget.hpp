#pragma once
/// Shares a node's event loop between background work (the handlers of messages and timers, and
/// periodic tasks) and everything else, such as clients' requests and heartbeats.
///
/// Two limits apply. A **slice** bounds one request of the relay: the request handles no further
/// message after 5 ms, and its finished part is committed. A **leaky bucket** bounds all slices of
/// the node together, because each partition and channel has slices of its own. For every 4 ms of
/// background work, the node owes 1 ms of rest, and a slice that finds too much rest owed does not
/// start. Background work thus gets at most four fifths of the loop, and about 50 ms in a row.
///
/// A handler cannot be interrupted, so one handler can exceed both limits.

#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <atomic>
#include <memory>
#include <utility>

namespace understudy::entities {

/// The leaky bucket of one node. Thread-safe, but only the event loop may charge the budget.
class background_budget {
 public:
  explicit background_budget(std::shared_ptr<const clock> time) : clock_(std::move(time)) {}

  /// Returns true if no slice may start now. The caller tries again later.
  bool is_exhausted() const { return rested_at_.load() - clock_->now() > debt_max; }

 private:
  friend class background_slice;

  static constexpr duration debt_max = std::chrono::milliseconds{12};
  /// The rest after one slice. Without this bound, a pause of the whole process in the middle of a
  /// slice would stop the background work for a quarter of that pause.
  static constexpr duration rest_max = std::chrono::milliseconds{250};

  void charge(time_point started_at) {
    const auto length = clock_->now() - started_at;
    rested_at_ = std::max(rested_at_.load(), started_at) + length + std::min(length / 4, rest_max);
  }

  std::shared_ptr<const clock> clock_;
  /// When the node will have had all the rest that it owes, if no further slice starts.
  std::atomic<time_point> rested_at_{};
};

/// A scope guard that charges its lifetime to a background_budget.
class background_slice {
 public:
  static constexpr duration length_max = std::chrono::milliseconds{5};

  explicit background_slice(background_budget& budget)
      : budget_(budget), started_at_(budget.clock_->now()) {}
  ~background_slice() { budget_.charge(started_at_); }
  background_slice(const background_slice&) = delete;
  background_slice& operator=(const background_slice&) = delete;

  /// Returns true if the slice must not start another handler.
  bool is_over() const { return budget_.clock_->now() - started_at_ >= length_max; }

 private:
  background_budget& budget_;
  time_point started_at_;
};

}  // namespace understudy::entities
