#pragma once
/// Keeps a *suspect*, the retry of a send that has thrown, apart from the other sends to one
/// instance. Another exception would end them all. Only the instance can decide this, because its
/// sends come from many nodes. A refused send waits in its outbox. No I/O, and no clock.
///
/// A suspect runs when no other send is open, and no other send starts beside it. Neither kind may
/// starve the other:
///
/// - The others have the first turn at a new instance, or a row of suspects would end each instance
///   at its start.
/// - Under steady load, a suspect would never find the instance idle. The instance therefore
///   *drains* in the end: it takes no further sends. It does so only while the suspect has waited
///   twice as long as the oldest send has run, so one long send stops the others only briefly.
/// - If others were refused for a suspect, they then have a turn of the same length.
///
/// A suspect that throws again ends the instance, and this object with it. Its relay then pauses
/// the suspects in proportion.

#include "runtime/core/time.hpp"

#include <algorithm>
#include <optional>

namespace understudy::detail {

/// How long a refused send waits in its outbox before it asks again.
inline constexpr duration send_retry_delay = std::chrono::seconds{1};

class send_isolation {
 public:
  struct periods {
    duration turn_min;  ///< The time in which waiting sends reach an instance.
    duration retry;     ///< The time within which a refused suspect asks again, if it still waits.
    duration patience;  ///< For how long a new instance does not drain. Also the longest turn.
    duration run_max;   ///< For how long a suspect that hangs keeps the others out.
  };

  send_isolation(const periods& lengths, time_point now)
      : lengths_(lengths),
        others_turn_until_(now + lengths.turn_min),
        drains_from_(now + lengths.patience) {}

  /// Returns true if a suspect may start now. Its end must then be reported. `oldest_other` is the
  /// arrival of the oldest send that is open at the instance.
  bool admit_suspect(std::optional<time_point> oldest_other, time_point now) {
    end_overdue_phase(now);
    if (!wait_ || now - wait_->last_ask > lengths_.patience) wait_ = suspect_wait{now, now};
    wait_->last_ask = now;

    if (phase_ == phase::alone || now < others_turn_until_) return false;
    if (!oldest_other) {
      wait_.reset();
      reserve(phase::alone, now, lengths_.run_max);
      return true;
    }
    const bool has_waited_enough = now - wait_->since >= 2 * (now - *oldest_other);
    if (has_waited_enough && now >= drains_from_) reserve(phase::draining, now, lengths_.retry);
    return false;
  }

  /// Returns true if any other send may start now.
  bool admit_other(time_point now) {
    end_overdue_phase(now);
    if (phase_ == phase::shared) return true;
    has_refused_others_ = true;
    return false;
  }

  /// Records that the admitted suspect is no longer open.
  void on_suspect_ended(time_point now) {
    if (phase_ == phase::alone) share(now);
  }

 private:
  enum class phase { shared, draining, alone };
  struct suspect_wait {
    time_point since;
    time_point last_ask;
  };

  void reserve(phase next, time_point now, duration length) {
    if (phase_ == phase::shared) reserved_since_ = now;
    phase_ = next;
    reserved_until_ = now + length;
  }

  void end_overdue_phase(time_point now) {
    if (phase_ != phase::shared && now >= reserved_until_) share(reserved_until_);
  }

  void share(time_point since) {
    phase_ = phase::shared;
    if (!has_refused_others_) return;
    has_refused_others_ = false;
    const auto owed = std::min(since - reserved_since_, lengths_.patience);
    others_turn_until_ = since + std::max(owed, lengths_.turn_min);
  }

  periods lengths_;
  phase phase_ = phase::shared;
  time_point reserved_since_;  ///< When the last phase `shared` has ended.
  time_point reserved_until_;
  bool has_refused_others_ = false;  ///< Since `reserved_since_`.
  time_point others_turn_until_;
  time_point drains_from_;
  std::optional<suspect_wait> wait_;
};

}  // namespace understudy::detail
