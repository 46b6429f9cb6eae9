#pragma once
/// Timers that their owner can cancel, after Seastar's `timer`.
///
/// The clock cannot take a task back, so these classes wrap the task's callback, which then does
/// nothing if it is outdated. Use them only on the owner's actor.

#include "runtime/core/time.hpp"

#include <cstdint>
#include <memory>
#include <utility>

namespace understudy {

/// Runs at most one callback at a time. Destroying or overwriting the timer cancels it, so the
/// callback may refer to the timer's owner.
class timer {
 public:
  timer() = default;
  timer(timer&&) = default;
  timer& operator=(timer&&) = default;

  /// Runs `f()` after `delay`, in place of any earlier callback. `host` is the owner's actor.
  template <class Actor, class F>
  void restart(Actor& host, duration delay, F f) {
    host.after(delay, arm(std::move(f)));
  }
  /// Like restart(), but keeps an earlier callback, and then drops `f`.
  template <class Actor, class F>
  void start_unless_running(Actor& host, duration delay, F f) {
    if (!is_running()) restart(host, delay, std::move(f));
  }
  /// Like restart(), but returns the callback for the caller to schedule, for example by defer().
  template <class F>
  [[nodiscard]] auto arm(F f) {
    if (!current_) current_ = std::make_shared<std::uint64_t>();
    *current_ = ++last_number_;
    return [weak = std::weak_ptr{current_}, number = last_number_, f = std::move(f)] {
      const auto current = weak.lock();
      if (!current || *current != number) return;
      *current = none;
      f();
    };
  }

  void cancel() {
    if (current_) *current_ = none;
  }
  /// Returns true from the start until the callback begins.
  bool is_running() const { return current_ && *current_ != none; }

 private:
  static constexpr std::uint64_t none = 0;

  std::shared_ptr<std::uint64_t> current_;  ///< The number of the callback that may run.
  std::uint64_t last_number_ = none;
};

/// A timer that many deadlines share, and that is set for the earliest of them. It must outlive the
/// tasks of its actor.
class alarm_timer {
 public:
  /// Sets the time to `due`, and returns true. The caller then schedules the result of arm().
  /// Returns false if the time is `due` or earlier already.
  [[nodiscard]] bool bring_forward(time_point due) {
    if (due >= due_) return false;
    due_ = due;
    return true;
  }
  template <class F>
  [[nodiscard]] auto arm(F f) {
    return [this, due = due_, f = std::move(f)] {
      if (due_ != due) return;
      cancel();
      f();
    };
  }
  void cancel() { due_ = time_point::max(); }

 private:
  time_point due_ = time_point::max();
};

}  // namespace understudy
