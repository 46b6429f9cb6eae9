#pragma once
/// The time of a group: what handlers see as now, and what decides whether a key has expired. Pure.
///
/// Wall clocks jump and disagree. If the leader's decided, keys would end early or come back
/// whenever another node leads. So the group has a time of its own. It goes on as the leader's
/// monotonic clock does, and never back. The leader tells it with each message, every replica
/// counts on from there, and a new leader begins with the latest that its voters know. So what a
/// read has shown as expired stays expired: before the read was answered, a majority had heard of
/// that time, or had promised (lease.hpp) not to vote until it is later.
///
/// The nodes' wall clocks only steer it, towards what the middle one shows, by less than one part
/// in a hundred of the time that passes: clients of locks allow for as much. Where no replica knows
/// how much time has passed, because all were down, the wall clocks tell.

#include "runtime/node/wall_clocks.hpp"
#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>

namespace understudy {

class group_clock {
 public:
  /// An entry on this disk was made at `ms`. How long ago that was is not known.
  void observe_entry(std::int64_t ms) { ms_ = std::max(ms_, ms); }
  /// Adopts the time `ms` that the leader sent. Ignores a value that is not positive.
  void sync_to_leader(std::int64_t ms, time_point now);
  /// Another replica knows that it is at least `ms`; 0: it does not know.
  void advance_to(std::int64_t ms, time_point now);
  /// This replica leads from now on, until another one tells it the time. Its newest entry was made
  /// at `newest_ms`; 0: not known.
  void become_leader(std::int64_t newest_ms, const clock& local_clock,
                     const wall_clocks& peer_clocks);

  /// Milliseconds since 1970. At a leader never less than before.
  std::int64_t now_ms(const clock& local_clock, const wall_clocks& peer_clocks);
  /// False: since this replica was opened, nobody has told it the time.
  bool is_synced() const { return synced_; }

 private:
  void tick(time_point now);
  /// By how many milliseconds it may be corrected now.
  std::int64_t take_slew_budget();

  std::int64_t ms_ = 0;
  std::optional<time_point> updated_at_;  ///< when it was `ms_`; nullopt: nobody has asked yet
  std::int64_t ms_since_slew_ = 0;  ///< milliseconds that have passed since the last correction
  bool synced_ = false;
  bool is_leader_ = false;
};

}  // namespace understudy
