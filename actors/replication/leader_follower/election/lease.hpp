#pragma once
/// Leader leases, which let a Raft leader serve linearizable reads without a heartbeat round for
/// each read. This header contains only data structures and arithmetic, without I/O.
///
/// On receiving an append request, a voter grants a lease: the voter will neither vote nor campaign
/// for a fixed time, measured on the voter's clock. While the leader holds unexpired grants from a
/// majority, no other leader can be elected. The leader measures each grant from the time at which
/// the request was sent, and shortens the grant by the maximum clock drift. Safety therefore
/// depends only on clock rates, not on synchronized clocks.
///
/// Suppose that the leader a sends a request at time 0, and b grants 150 ms when the request
/// arrives at 10 ms. From 160 ms on, b may help to elect c. If b's reply took until 100 ms and a
/// measured the grant from then, a would serve reads until 250 ms, and could miss writes that c has
/// committed.
///
/// In the election that a leadership transfer starts, voters vote despite their lease grants, so
/// the successor can commit writes before the grants expire. The leader therefore gives up its
/// lease when it tells a successor to start that election.
///
/// Source: Raft thesis (Ongaro 2014), 6.4.1.

#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <cstdint>
#include <deque>
#include <optional>

namespace understudy::raft {

/// Returns how long a lease grant is guaranteed to last on the local clock, if the grant lasts
/// `grant` on the grantor's clock and neither clock drifts from real time by more than `drift_ppm`.
/// Requires `drift_ppm` < 1,000,000 and `grant` of at most two hours.
constexpr duration lease_duration(duration grant, std::uint32_t drift_ppm) {
  constexpr std::int64_t million = 1'000'000;
  return grant * (million - drift_ppm) / (million + drift_ppm);
}

/// The send times of the heartbeat rounds of the last few seconds. Times have a resolution of one
/// millisecond and are never later than the true send time.
class round_send_times {
 public:
  /// Records that `round` was sent at `now`. Rounds must be recorded in increasing order.
  void record(std::uint64_t round, time_point now) {
    if (!entries_.empty() && now - entries_.back().time < std::chrono::milliseconds{1}) return;
    entries_.push_back({round, now});
    if (entries_.size() > entries_max) entries_.pop_front();
  }
  /// Returns a lower bound on the send time of `round`, or nullopt if the round is too old.
  std::optional<time_point> sent_at(std::uint64_t round) const {
    // Search backwards, because the round is usually recent.
    const auto it = std::find_if(entries_.rbegin(), entries_.rend(),
                                 [round](const entry& each) { return each.round <= round; });
    return it == entries_.rend() ? std::nullopt : std::optional{it->time};
  }

 private:
  struct entry {
    std::uint64_t round;
    time_point time;
  };
  static constexpr std::size_t entries_max = 4096;
  std::deque<entry> entries_;  ///< Sorted by round.
};

/// The leader's heartbeat rounds. Each heartbeat broadcast starts a numbered round, and followers
/// echo the number. A round acknowledged by a majority is "confirmed", which proves that the node
/// was still leader when the round was sent (Raft thesis, 6.4).
class heartbeat_rounds {
 public:
  /// A gap of more than `election_timeout` between two rounds counts as a pause of the leader.
  heartbeat_rounds(time_point now, duration election_timeout)
      : election_timeout_(election_timeout), last_sent_at_(now) {}

  std::uint64_t last_sent() const { return last_sent_; }  ///< Returns the newest round, or 0.
  std::uint64_t confirmed() const { return confirmed_; }  ///< Returns the newest confirmed round.
  /// Returns a lower bound on the send time of `round`, or nullopt if the round is too old.
  std::optional<time_point> sent_at(std::uint64_t round) const {
    return send_times_.sent_at(round);
  }
  /// Returns true if the leader was paused and no round has been confirmed since the pause. Another
  /// leader may have been elected during the pause.
  bool is_unconfirmed_after_pause(time_point now) const {
    return was_paused(now) || confirmed_ < first_after_pause_;
  }

  void start_round(time_point now) {
    ++last_sent_;
    if (was_paused(now)) first_after_pause_ = last_sent_;
    last_sent_at_ = now;
    send_times_.record(last_sent_, now);
  }
  /// Records the newest round that a majority of the current voters has acknowledged.
  void confirm(std::uint64_t round) { confirmed_ = round; }

 private:
  bool was_paused(time_point now) const { return now - last_sent_at_ > election_timeout_; }

  duration election_timeout_;
  std::uint64_t last_sent_ = 0;
  std::uint64_t confirmed_ = 0;
  std::uint64_t first_after_pause_ = 0;  ///< The first round after the leader was last paused.
  time_point last_sent_at_;
  round_send_times send_times_;
};

}  // namespace understudy::raft
