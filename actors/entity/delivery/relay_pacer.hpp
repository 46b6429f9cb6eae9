#pragma once
/// The relay works in *passes*. A pass looks at the work index, and starts every *round* that is
/// ready: the next requests for one channel, for the timers of one partition, or for the scan that
/// rebuilds an index.

#include "actors/entity/delivery/outbox_client.hpp"
#include "actors/entity/entity_host.hpp"
#include "runtime/core/timer.hpp"

#include <algorithm>

namespace understudy::entities {

using std::chrono_literals::operator""ms, std::chrono_literals::operator""s;

/// How long a pass waits for each unfinished round of the previous pass, and for all of them.
inline constexpr duration relay_pass_delay_per_round = 3ms;
inline constexpr duration relay_pass_delay_max = 30ms;
inline constexpr duration relay_retry_delay = 100ms;
/// The time until the next attempt of a message or timer that must wait for an upgrade or a crash.
inline constexpr duration relay_blocked_delay = 1s;
/// After a failed round, the relay pauses for this many times the round's duration.
inline constexpr int relay_pause_factor = 4;

/// The state of a round. Only relay_pacer moves it between its three states:
/// - Ready, until try_start() sets `is_running`.
/// - Running, until one of the end functions clears `is_running` and sets `not_before`.
/// - Pausing, until `not_before`. It is then ready again.
struct relay_round {
  bool is_running = false;
  std::uint64_t pass = 0;  ///< The number of the pass that has started the round.
  time_point started_at{};
  time_point not_before{};
  /// For how long work has been due without any progress. Counts ticks, and so ignores pauses.
  std::chrono::seconds stuck_for{};
};

/// Decides when the relay looks for work. Such a pass starts all rounds that are ready.
class relay_pacer {
 public:
  relay_pacer(node_actor& actor, std::function<void(std::uint64_t number)> pass)
      : actor_(actor), pass_(std::move(pass)) {}

  /// Schedules a pass at `time`, or later if rounds of the previous pass are still running (as in
  /// Nagle's algorithm). An idle relay thus starts at once, whereas under load messages collect and
  /// share log entries. The wait is in proportion to the running rounds, and is bounded, so that
  /// one slow receiver does not set the pace of all channels.
  void wake_at(time_point time) {
    const auto delay = open_rounds_ * relay_pass_delay_per_round + linger_.value_or(0ms);
    time = std::max(time, last_pass_ + std::min(delay, relay_pass_delay_max));
    if (!next_pass_.bring_forward(time)) return;

    const auto run = next_pass_.arm([this] {
      last_pass_ = actor_.now();
      open_rounds_ = 0;
      linger_ = 0ms;
      pass_(++pass_count_);
    });
    if (time <= actor_.now())
      actor_.defer(run);
    else
      actor_.after(time - actor_.now(), run);
  }

  /// Returns true if `round` may start now, and marks the round as running. Otherwise arranges a
  /// pass for the time at which the round may start.
  bool try_start(relay_round& round) {
    if (round.is_running) return false;
    if (actor_.now() < round.not_before) {
      wake_at(round.not_before);
      return false;
    }
    round.pass = pass_count_;
    round.started_at = actor_.now();
    ++open_rounds_;
    round.is_running = true;
    return true;
  }

  /// Ends a round after which further work may be urgent, so the next pass does not linger.
  void end(relay_round& round, duration retry_delay) {
    linger_.reset();
    release(round, retry_delay);
  }

  /// Ends a delivery for which no entity waits, and which has left no work behind.
  ///
  /// With many partitions, the messages of one commit spread over many channels, and nearly each
  /// would cost a request and a log entry of its own. After a pass of only such deliveries, the
  /// next pass therefore lingers for as long as they would have taken one after the other. A single
  /// delivery thus delays nothing, and neither does a chain of messages, whose rate would suffer.
  void end_and_linger(relay_round& round) {
    if (linger_ && round.pass == pass_count_) *linger_ += actor_.now() - round.started_at;
    release(round, 0ms);
  }

  /// Ends a round whose handlers may have run in vain. A leader refuses a write only after its
  /// handler has run, so prompt retries of a slow handler would keep an overloaded leader from
  /// catching up. The pause therefore grows with the time that the round has taken.
  void end_after_failure(relay_round& round) {
    end(round, std::clamp<duration>(relay_pause_factor * (actor_.now() - round.started_at),
                                    relay_retry_delay, relay_blocked_delay));
  }

 private:
  void release(relay_round& round, duration retry_delay) {
    round.is_running = false;
    round.not_before = actor_.now() + retry_delay;

    // The last round of a pass ends the wait for that pass.
    const bool is_of_latest_pass = round.pass == pass_count_;
    if (is_of_latest_pass) --open_rounds_;
    const bool was_last = is_of_latest_pass && open_rounds_ == 0;
    wake_at(was_last ? actor_.now() : round.not_before);
  }

  node_actor& actor_;
  std::function<void(std::uint64_t)> pass_;
  alarm_timer next_pass_;
  time_point last_pass_;
  std::uint64_t pass_count_ = 0;
  int open_rounds_ = 0;  ///< The running rounds that the last pass has started.
  /// The sum of end_and_linger() since the last pass, or nullopt once another round has ended.
  std::optional<duration> linger_;
};

/// What the drivers of one partition share.
struct driver_context {
  node_actor& actor_;
  const hosted_service& owner_;
  outbox_client& client_;
  relay_pacer& pacer_;
  std::uint32_t partition_;

  std::string group() const { return group_name(owner_.name(), {partition_, owner_.partitions}); }
  /// Counts one second, and returns true if `round` has been due for too long without progress.
  bool is_stuck(relay_round& round, bool is_due) const {
    round.stuck_for = is_due ? round.stuck_for + 1s : 0s;
    return round.stuck_for >= actor_.node().timing.stall_timeout;
  }
};

}  // namespace understudy::entities
