#pragma once
/// The replicated clock of a Raft group. Request handlers see this clock as the current time, and
/// key expiry is based on this clock. This module does no I/O.
///
/// Wall clocks jump and disagree. With the leader's wall clock, keys could expire early or reappear
/// after a leader change. The group clock instead advances with the leader's monotonic clock and
/// never goes backward. The leader sends the clock's time in append requests, and followers
/// extrapolate from that value.
///
/// A key that a read reported as expired stays expired after a leader change. Before the reply to
/// the read, a majority had either received the time of the read or granted a lease (lease.hpp)
/// that outlasts that time. A new leader starts from the latest time reported by its voters.
///
/// The leader gradually corrects the group clock toward the median of the nodes' wall clocks. The
/// correction is less than 1% of the elapsed time, because clients that hold locks tolerate only
/// that much drift. After a restart of all replicas, the median wall clock determines how much time
/// has passed.

#include "runtime/node/wall_clocks.hpp"
#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

namespace understudy::raft {

class group_clock {
 public:
  /// Raises the clock to at least `ms`, the creation time of a log entry of unknown age.
  void observe_entry(std::int64_t ms) {
    ms_ = std::max(ms_, ms);
    has_entry_ |= ms > 0;
  }
  /// Moves this copy of the Raft group's replicated clock to the time `ms` that the leader sent. A
  /// backward move is limited to take_slew_budget(). Ignores a value that is not positive.
  void sync_to_leader(std::int64_t ms, time_point now);
  /// Raises this copy of the Raft group's replicated clock to at least `ms`, the time reported by
  /// another replica. Ignores 0, which means unknown.
  void advance_to(std::int64_t ms, time_point now);
  /// Makes this clock the group's time source until the next sync_to_leader(). `newest_ms` is the
  /// creation time of the last log entry, or 0 if unknown.
  void become_leader(std::int64_t newest_ms, const clock& local_clock,
                     const wall_clocks& peer_clocks);

  /// Returns the time of the Raft group's replicated clock in milliseconds since 1970. On a leader,
  /// the result never decreases.
  std::int64_t now_ms(const clock& local_clock, const wall_clocks& peer_clocks);
  /// Returns true if the clock has been set by another replica or by become_leader() since the
  /// store was opened.
  bool is_synced() const { return synced_; }
  /// Returns the earliest time that the clock may have shown `age_ms` before the time `now_ms`.
  ///
  /// Suppose that the clock is 1 s behind the wall clocks, and all replicas restart. The clock then
  /// jumps ahead, so that all earlier entries seem 1 s older than they are.
  std::int64_t earliest_ms(std::int64_t now_ms, std::int64_t age_ms) const;
  /// Returns how far now_ms() has stepped the clock since the last call, which is usually 0.
  std::int64_t take_step_ms() { return std::exchange(step_ms_, 0); }

 private:
  void tick(time_point now);
  /// Sets the clock, and remembers the jump if the clock is set for the first time.
  void set(std::int64_t ms);
  /// Returns by how many milliseconds the clock may now be corrected. A leader corrects toward the
  /// nodes' wall clocks, and a follower toward the leader's time. The allowance grows with elapsed
  /// time, and each call uses it up.
  std::int64_t take_slew_budget();

  std::int64_t ms_ = 0;
  /// The monotonic time that corresponds to `ms_`, or nullopt before first use.
  std::optional<time_point> updated_at_;
  /// Elapsed milliseconds that take_slew_budget() has not yet turned into an allowed correction.
  std::int64_t ms_since_slew_ = 0;
  std::int64_t first_set_ms_ = 0;   ///< The time that the first set() has set.
  std::int64_t first_jump_ms_ = 0;  ///< How far that time was ahead of the log, or 0 without a log.
  std::int64_t step_ms_ = 0;
  bool has_entry_ = false;
  bool synced_ = false;
  bool is_leader_ = false;
};

}  // namespace understudy::raft
