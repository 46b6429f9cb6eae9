#pragma once
/// The state of an active-passive group as seen by one node: the last heartbeat of each peer, the
/// highest epoch, and the node's own last active period. When the node changes its role, for
/// example from passive to candidate, the old role's actor passes this state on to the new role's
/// actor.

#include "actors/failover/active_passive/election_rules.hpp"
#include "actors/failover/active_passive/group.hpp"
#include "actors/failover/active_passive/roles.hpp"

#include <algorithm>
#include <map>
#include <optional>

#include "messages/active_passive.capnp.h"

namespace understudy::active_passive {

/// The timing that a peer's heartbeats advertise. It differs from this node's while a changed file
/// is rolled out. As in VRRP version 3, a slower peer is then judged by its own timing.
struct peer_timing {
  rules::takeover_timing takeover{{}, 0};
  duration lease{0};  ///< 0 if the peer uses no lease.
};
peer_timing timing_of(message::FailoverHeartbeat::Reader heartbeat);

struct tracked_peer {
  message::FailoverRole role = message::FailoverRole::INELIGIBLE;
  understudy::epoch epoch;  ///< The epoch in the peer's last heartbeat.
  unsigned priority = 0;
  unsigned configured_priority = 0;
  std::optional<time_point> last_contact;
  std::optional<time_point> active_since;  ///< The start of the peer's current active period.
  /// The time at which the peer announced its shutdown, or reached its rules::departure_time().
  std::optional<time_point> left_at;
  std::optional<rules::refusal_series> refusals;  ///< Reset when the peer restarts.
  hardware_address mac_address{};
  std::uint64_t nonce = 0;  ///< Identifies the peer's current start.
  // What the peer's last heartbeat said. See FailoverHeartbeat.
  peer_timing timing;
  bool is_reluctant = false;
  bool can_grant = false;
  bool hears_active = false;
  bool hears_this_node = false;
  bool is_hook_pending = false;
  std::uint64_t hook_runs = 0;
  /// True if the peer has heard this node at some time since both have started.
  bool knows_this_node = false;
  /// The epoch in which the peer has campaigned or was active, until the peer reports another role.
  std::optional<understudy::epoch> open_claim;
  /// When the peer was fenced or shut down. Reset when the peer is heard again.
  std::optional<time_point> stopped_at;

  /// Uses the peer's own heartbeat timeout if that is longer than `timeout`.
  bool was_heard_within(duration timeout, time_point now) const {
    return last_contact && now - *last_contact < std::max(timeout, timing.takeover.timeout());
  }
  /// Returns true if the peer's last heartbeat stated the active role and the peer has not left.
  bool is_active() const { return role == message::FailoverRole::ACTIVE && !left_at; }
};

/// The last period in which this node was active, used to measure an overlap with another active
/// node.
struct active_period {
  understudy::epoch epoch;
  time_point started_at{};
  time_point ended_at{};
};

/// A Handover that this node has sent after releasing the virtual IPs.
struct sent_handover {
  node_id successor;
  understudy::epoch epoch;
  bool graceful = false;
  time_point sent_at{};
};

/// An operator's takeover_command, which holds only while the operator waits for its outcome.
struct overrule {
  time_point given_at{};
  time_point ends_at{};
  std::vector<node_id> vouched_down = {};  ///< The silent peers that need not be fenced.
};

/// Tells the role that the program of a hook that a takeover needs is missing, or no longer is.
struct hook_obstacle_changed {
  obstacle current;
};

struct group_tracker {
  std::uint64_t nonce = 0;  ///< A random number that identifies this start of the node.
  time_point started_at{};
  /// The node's start, or the time at which its link last came up. Reset when the listening that
  /// follows these events has ended (group_timing::startup_listen).
  std::optional<time_point> connected_at;
  /// True once the node has heard an active node or all peers since its start, or has been active.
  bool has_met_group = false;
  overrule last_overrule;
  /// True while a fence runs. The fence may outlast the candidacy that has started it.
  bool is_fencing = false;
  /// With fencing, the last Handover, until the successor campaigns or a heartbeat timeout passes.
  std::optional<sent_handover> unconfirmed_handover;
  /// Why fencing has failed. Cleared once a node is active.
  std::string fence_error;
  /// While `fence_error` is set: the delay after the last failure, and the time of the next try.
  duration fence_backoff{};
  time_point fence_retry_at{};
  obstacle hook_obstacle;  ///< See hook_obstacle_changed.
  /// Why the last attempt to add the virtual IPs has failed, or empty.
  std::string acquire_error;
  /// True if the node could not remove the virtual IPs when it last stepped down.
  bool release_failed = false;
  understudy::epoch highest_epoch;  ///< The highest epoch that this node has seen or used.
  std::map<node_id, tracked_peer> peers;
  node_conditions local;
  /// Describes a host outside the group that replied to a network probe for the virtual IP, if
  /// such a host was found.
  std::optional<std::string> address_conflict;
  time_point listening_since{};
  /// The earliest time at which this node may try to become active again, after a failed takeover
  /// or a failure to add a virtual IP.
  time_point campaign_not_before{};
  /// The last time at which a previously active peer advertised another role, which shows that the
  /// peer has released the addresses.
  time_point peer_released_at{};
  /// True once the network has been probed for an address conflict.
  bool conflict_probe_done = false;
  std::optional<active_period> last_active_period;
  previous_active previous;  ///< The last node known to have become active, which may be this node.
  rules::flap_damper damper{0, {}};
  rules::give_way_backoff backoff{{}};
  /// True if the workload kept failing when this node was last active. See role_base::priority().
  bool has_workload_failed = false;

  /// Replaces `local`. A link that has come up restarts the listening time.
  void adopt(const node_conditions& current, const group_timing& timing, time_point now);
  /// Returns the peer that reported the active role in a heartbeat within `timeout`, or a null id
  /// if no peer did. Ignores peers that are known to have stopped. Among several active peers, the
  /// highest epoch wins, then the highest priority, then the lowest node id.
  node_id current_active(time_point now, duration timeout) const;
  /// Returns the passive and candidate peers that sent a heartbeat within `timeout`.
  std::vector<rules::contender> contenders(time_point now, duration timeout) const;
  bool is_member_mac(const hardware_address& mac) const;
  /// Returns what makes this node ineligible, if anything.
  obstacle ineligibility() const;
  /// Returns the reason why this node cannot be active, or an empty string if the node is eligible.
  std::string ineligible_reason() const { return ineligibility().reason; }
};

}  // namespace understudy::active_passive
