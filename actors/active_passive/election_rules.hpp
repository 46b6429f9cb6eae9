#pragma once
/// Which node is active, that is, holds the virtual addresses, and when a passive one takes over:
/// rules without actors, clocks or I/O. What keeps two from being active: lease_rules.hpp.
///
/// Source: VRRP (RFC 9568) for missed intervals and skew by priority; Raft for the epoch that
/// decides between two.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <compare>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

namespace understudy::active_passive::rules {

/// What an active puts forward. Of two the one with the newer epoch stays; with the same epoch (two
/// that took over on two sides of a partition) the higher priority, then the smaller node id.
struct claim {
  understudy::epoch epoch;
  unsigned priority = 0;
  node_id node;
};
bool outranks(const claim& lhs, const claim& rhs);

/// A node that could take over.
struct contender {
  unsigned priority = 0;
  node_id node;
};
/// How many of the others come before `own`.
std::size_t rank(const contender& own, const std::vector<contender>& others);

struct takeover_timing {
  duration heartbeat;
  unsigned missed_heartbeats = 3;

  /// Silence after which an active is taken for gone.
  duration timeout() const { return heartbeat * missed_heartbeats; }
  /// A contender waits two intervals for each one that comes before it in rank.
  duration skew(std::size_t rank) const { return heartbeat * 2 * static_cast<int>(rank); }
  /// How late its own timer may be before a node doubts itself rather than the others.
  duration pause_max() const { return heartbeat + heartbeat / 2; }
};

/// What a passive knows about the active.
struct active_observation {
  time_point listening_since{};            ///< it heard nothing, or was not scheduled, before
  std::optional<time_point> last_contact;  ///< the last beat of an active
  std::optional<time_point> left_at;       ///< it said goodbye, or its machine refuses it
};
/// When to take over if nothing more is heard until then.
time_point takeover_deadline(const active_observation& observed, const takeover_timing& timing,
                             std::size_t rank);

/// How long two were active at once, when the other's claim reaches the one that yields: both have
/// been since the later of their starts, and the one that yields until `own_ended_ago` before now.
duration overlap_duration(duration own_active_for, duration own_ended_ago,
                          duration other_active_for);

/// Stops a node from preempting after it became active `most` times within the window. It still
/// takes over when nobody is active.
class flap_damper {
 public:
  flap_damper(unsigned activations_max, duration window)
      : activations_max_(activations_max), window_(window) {}
  void record_activation(time_point now);
  bool is_damped(time_point now) const;

 private:
  unsigned activations_max_;
  duration window_;
  std::deque<time_point> activations_;  ///< the newest `most_`
};

}  // namespace understudy::active_passive::rules
