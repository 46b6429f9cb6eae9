#pragma once
/// The rules that decide whether a node may take over, and which peers it must fence first. The
/// rules use no actors, clocks or I/O.
///
/// **Silence at a start proves nothing.** A switch port often forwards only some seconds after the
/// link is up. A node that has just started therefore first listens, until it hears the active node
/// or all peers, or group_timing::startup_listen has passed.
///
/// **With fencing, a candidate accounts for every peer that could be active.** Either the peer
/// consents, which it does only while it is neither active nor a candidate. Or the peer has been
/// stopped, by a fence or a shutdown, and has not been heard since. If it restarts, it must in turn
/// account for this node, which refuses its consent once it campaigns.
///
/// The active node tells a restarted node which peers are stopped. Two running nodes must not take
/// each other for stopped, however. Suppose that b and c have both restarted, and that only their
/// heartbeats are lost. The active node a would tell each that the other is down. A node therefore
/// relies on that list, and on a peer's announced shutdown, only once node a has heard the node,
/// and so no longer lists it. A node's own fences always count. That leaves one gap, which only a
/// lease closes: a node that no peer hears fences b and then a, and b reboots in between.
///
/// A recent heartbeat cannot replace the consent. Suppose that a and b are passive, and lose their
/// link just before a takes over. A moment later, b still has a recent heartbeat of a passive a.
/// Only a handover needs no consent, from the peers that have heard this node and have not
/// campaigned since. These peers cannot become active without asking or fencing this node.
///
/// **A node that has just started does not fence on its own authority.** Suppose that the link
/// between a and b is cut, and b has fenced a. If a fenced b after its boot, the two would power
/// each other off forever. So node a must first have met the group (group_tracker::has_met_group),
/// or belong to a majority that knows no active node, which a lease proves too.
///
/// **Two nodes must not fence each other at once.** Without a lease, both sides of a partition may
/// campaign, for example after a reboot of the switch. The side that is less likely to be of use
/// therefore waits until the other's fence would have ended. Fencing an active node never waits.
///
/// Source: the fence delay and the startup fencing of Pacemaker, and `wait_for_all` of Corosync.

#include "actors/failover/active_passive/group_tracker.hpp"
#include "runtime/node/cluster/cluster_view.hpp"

#include <string>
#include <vector>

namespace understudy::active_passive::rules {

/// Returns how long an overrule lasts: long enough for a campaign with `fences` runs of the fence.
inline duration overrule_time(const group_timing& timing, duration fence_time, std::size_t fences) {
  return std::chrono::seconds{2} + timing.heartbeat_timeout() * 2 +
         fence_time * static_cast<int>(fences);
}

/// Answers questions about the node `self` at the time `now`. All arguments must outlive the
/// object.
class takeover_rules {
 public:
  takeover_rules(const group& settings, const group_tracker& view, const cluster_view& cluster,
                 node_id self, time_point now);

  /// Returns the other granters that are no witnesses.
  std::vector<node_id> rivals() const;
  /// Returns true if the node has heard an active node or every rival since `since`. A rival that
  /// is known to be stopped counts as heard.
  bool has_heard_group(time_point since) const;
  /// Returns why the node may not campaign yet after its start, if there is such a reason.
  obstacle startup_obstacle() const;
  /// Returns an obstacle while a peer of `guard` may run with another `safety`. A node without a
  /// lease neither asks for one nor respects one, so a partition would leave both nodes active.
  obstacle safety_obstacle() const;
  /// Returns why the node could not take over if the active node failed now, if there is a reason.
  obstacle standby_obstacle() const;
  /// Returns true if the node should become active only for lack of another node.
  bool is_reluctant() const;
  /// Returns the rivals that a new candidate must fence unless they consent. Empty without fencing.
  std::vector<node_id> unaccounted_rivals(bool is_handover) const;
  /// Returns how long a candidate without a lease waits before it fences the silent `victim`, which
  /// may be about to fence the candidate. `priority` is the candidate's.
  duration fence_delay(node_id victim, unsigned priority) const;
  /// Returns true if no heartbeat of `peer` has arrived for one heartbeat timeout.
  bool is_silent(node_id peer) const;
  /// Returns false if `leaving`, which announces its shutdown, could be told after a restart that
  /// this node is stopped.
  bool may_rely_on_shutdown(const tracked_peer& leaving) const;
  /// Returns true while an operator vouches that `peer` is down, unless it has been heard since.
  bool is_vouched_down(node_id peer) const;

 private:
  const tracked_peer& state_of(node_id peer) const;
  bool is_in_majority_without_active() const;
  /// Returns why the granters other than `failed` would grant no lease to this node, if so.
  obstacle lease_obstacle(node_id failed) const;
  std::string_view why_no_grant(node_id granter) const;
  std::string name_of(node_id node) const;

  const group& group_;
  const group_tracker& view_;
  const cluster_view& cluster_;
  std::vector<node_id> granters_;
  node_id self_;
  time_point now_;
};

}  // namespace understudy::active_passive::rules
