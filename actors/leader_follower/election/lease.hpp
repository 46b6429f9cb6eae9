#pragma once
/// The leader's lease: its right to answer reads without asking anybody. Pure.
///
/// A voter that has an append request of its leader promises not to vote for anybody else, and not
/// to stand, for some time by its own clock. So a leader that a majority has promised that cannot
/// have been replaced until the first of those promises may be over; counted from when it sent the
/// request, and made shorter by how far two clocks may run apart. Only the rates of clocks count,
/// not what they show. A leader that asks another to lead has no lease any more: that one's voters
/// are asked to break their promise. Source: Ongaro's thesis 6.4.1.

#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <cstdint>
#include <deque>
#include <optional>

namespace understudy {

/// How long a promise that was made for `promise` by another node's clock lasts for sure by this
/// one's, if neither runs faster or slower than time by more than `drift_ppm` (below 10^6). Of at
/// most two hours.
constexpr duration lease_duration(duration grant, std::uint32_t drift_ppm) {
  constexpr std::int64_t million = 1'000'000;
  return grant * (million - drift_ppm) / (million + drift_ppm);
}

/// When rounds were sent, of the last seconds: to a millisecond, and never later than it was.
class round_send_times {
 public:
  /// In order.
  void record(std::uint64_t round, time_point now) {
    if (!entries_.empty() && now - entries_.back().time < std::chrono::milliseconds{1}) return;
    entries_.push_back({round, now});
    if (entries_.size() > entries_max) entries_.pop_front();
  }
  /// nullopt: too long ago.
  std::optional<time_point> sent_at(std::uint64_t round) const {
    // One of the newest, mostly.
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
  std::deque<entry> entries_;  ///< by round
};

/// A leader's rounds: each begins with a beat. What a majority has answered to is confirmed.
struct heartbeat_rounds {
  std::uint64_t last_sent = 0;          ///< sent
  std::uint64_t confirmed = 0;          ///< the newest that is
  std::uint64_t first_after_pause = 0;  ///< it was away before this one, and may have been replaced
  time_point last_sent_at;              ///< when the newest was sent
  round_send_times send_times;
  bool requested = false;      ///< a read waits for one that was not sent yet
  bool lease_revoked = false;  ///< another one was asked to lead
};

}  // namespace understudy
