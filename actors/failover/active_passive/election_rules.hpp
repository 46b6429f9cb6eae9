#pragma once
/// The election rules of an active-passive group: which node holds the virtual IPs, and when a
/// passive node takes over. The rules use no actors, clocks or I/O. lease_rules.hpp has the rules
/// that prevent two active nodes.
///
/// Source: VRRP (RFC 9568) for counting missed heartbeats and for delaying the takeover of
/// lower-priority nodes. Raft for the epoch (term), which decides between two active nodes.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <compare>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

namespace understudy::active_passive::rules {

/// The claim of an active node to the virtual IPs. The claim with the higher epoch wins. Equal
/// epochs occur after takeovers on both sides of a network partition; then the higher priority
/// wins, and finally the lower node id.
struct claim {
  understudy::epoch epoch;
  unsigned priority = 0;
  node_id node;
};
/// Returns true if the claim `lhs` wins against `rhs`.
bool outranks(const claim& lhs, const claim& rhs);

/// A node that is eligible to take over.
struct contender {
  unsigned priority = 0;
  node_id node;
  bool is_reluctant = false;  ///< True if the node should be active only for lack of another.
};
/// Returns the number of `others` that precede `own` in the takeover order (reluctant nodes last,
/// otherwise higher priority first, then lower node id).
std::size_t rank(const contender& own, const std::vector<contender>& others);

struct takeover_timing {
  duration heartbeat;
  unsigned missed_heartbeats = 3;

  /// Returns the time without a heartbeat after which the active node is presumed dead.
  duration timeout() const { return heartbeat * missed_heartbeats; }
  /// Returns the additional takeover delay (VRRP's skew time): two heartbeat intervals for each of
  /// the `rank` nodes that precede this node in the takeover order.
  duration skew(std::size_t rank) const { return heartbeat * 2 * static_cast<int>(rank); }
  /// Returns how late a timer may fire. After a longer delay, a node assumes that its own process
  /// was paused, and does not suspect the peers of having failed.
  duration pause_max() const { return heartbeat + heartbeat / 2; }
};

/// The times of the "port unreachable" errors with which a peer's machine has answered one
/// heartbeat after the other.
struct refusal_series {
  time_point first;
  time_point latest;
};
/// Returns `earlier` with a refusal at `now`, or a new series if that one has ended.
refusal_series add_refusal(const std::optional<refusal_series>& earlier, time_point now,
                           const takeover_timing& own);
/// Returns when a refusing peer counts as gone unless it is heard before, or nullopt if the
/// refusals prove nothing.
///
/// A firewall that rejects the datagrams to node a sends the same error as a machine without the
/// process, but the heartbeats from node a keep arriving. So one heartbeat must be missing too, and
/// none may have arrived since the refusals began.
std::optional<time_point> departure_time(const refusal_series& refusals, time_point last_contact,
                                         const takeover_timing& peer);

/// The observations of a passive node about the active node.
struct active_observation {
  /// The time at which the passive node began to wait for heartbeats. Heartbeats missed before this
  /// time, for example while the local process was paused, do not count.
  time_point listening_since{};
  /// The arrival time of the active node's last heartbeat.
  std::optional<time_point> last_contact;
  /// The time at which the active node announced its shutdown, or reached its departure_time().
  std::optional<time_point> left_at;
};
/// Returns the time at which a passive node with the given `rank` takes over if no further
/// heartbeat arrives.
time_point takeover_deadline(const active_observation& observed, const takeover_timing& timing,
                             std::size_t rank);

/// Returns how long two nodes were both active. The local node was active for `own_active_for` and
/// stepped down `own_ended_ago` before now. The other node is still active and has been active for
/// `other_active_for`.
duration overlap_duration(duration own_active_for, duration own_ended_ago,
                          duration other_active_for);

/// Flap damping: suppresses preemption after a node has become active `activations_max` times
/// within `window`. A damped node still takes over if no node is active.
class flap_damper {
 public:
  flap_damper(unsigned activations_max, duration window)
      : activations_max_(activations_max), window_(window) {}
  void record_activation(time_point now);
  bool is_damped(time_point now) const;

 private:
  unsigned activations_max_;
  duration window_;
  std::deque<time_point> activations_;  ///< The times of the last `activations_max_` activations.
};

/// The backoff of a node that has left the active role while its workload kept failing.
///
/// If the workload fails on every node, for example because a provider's API is down, giving way
/// does not help. So no node gives way to a node that is backing off, which still takes over if no
/// node is active. The backoff doubles with each repetition.
class give_way_backoff {
 public:
  explicit give_way_backoff(duration first) : first_(first) {}
  void record_failure(time_point now);
  bool is_backing_off(time_point now) const { return ends_at_ && now < *ends_at_; }

 private:
  static constexpr int factor_max = 32;

  duration first_;
  duration length_{};  ///< The length of the latest backoff.
  std::optional<time_point> ends_at_;
};

}  // namespace understudy::active_passive::rules
