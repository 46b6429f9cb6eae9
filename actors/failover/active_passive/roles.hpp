#pragma once
/// The roles of a node in an active-passive group, the valid transitions, and the local messages
/// between a role and the role supervisor.
///
/// A role actor never changes its own role. The actor sends role_ended to the supervisor and
/// exits. The supervisor checks is_valid_transition() and starts the next role with the same
/// group_tracker.
///
///   passive    -> candidate   no active node sends heartbeats, or the active node hands over
///   candidate  -> active      the lease is granted and fencing has succeeded (if configured)
///   candidate  -> passive     another node is active, or the lease or the fencing failed
///   active     -> passive     a higher-ranked claim, an expired hold time, a handover, or a
///                             workload that keeps failing
///   any role   -> ineligible  failed health check, link down, maintenance, address conflict, or
///                             the node is not one of the group's granters
///   ineligible -> passive     the cause has cleared
///
/// A component outside the group, such as the leader election of a service, may select the active
/// node. A passive node then tries to take over only while selected. An active node or a candidate
/// becomes passive when no longer selected.

#include "actors/replication/replica/reporting.hpp"
#include "messages/ids.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/ports/vip_manager.hpp"

#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace understudy {
class metrics;
}

namespace understudy::active_passive {

enum class role : unsigned char {
  passive = static_cast<unsigned char>(message::Role::PASSIVE),
  candidate = static_cast<unsigned char>(message::Role::CANDIDATE),
  active = static_cast<unsigned char>(message::Role::ACTIVE),
  ineligible = static_cast<unsigned char>(message::Role::INELIGIBLE)
};
inline std::string to_string(role r) {
  return std::string{role_name(static_cast<message::Role>(r))};
}

constexpr bool is_valid_transition(role from, role to) {
  switch (from) {
    case role::passive: return to == role::candidate || to == role::ineligible;
    case role::candidate: return to != role::candidate;
    case role::active: return to == role::passive || to == role::ineligible;
    case role::ineligible: return to == role::passive;
  }
  return false;
}

struct group_tracker;
using tracker_box = std::shared_ptr<std::unique_ptr<group_tracker>>;

/// The data that a finishing role passes to the next role.
struct role_handoff {
  /// The epoch in which the next role is active or tries to become active. 0 means the next unused
  /// epoch.
  understudy::epoch epoch;
  bool handed_over = false;  ///< True if the active node initiated the takeover.
  node_id previous;          ///< The previously active node.
  time_point held_until{};  ///< In lease mode, the expiry of the lease that the candidate obtained.
};

/// The last message from a role actor to the supervisor.
struct role_ended {
  role next;
  std::string reason;  ///< Human-readable, for example "a sent no heartbeat for 63 ms".
  understudy::active_passive::role_handoff handoff;
  tracker_box view;
};

/// The decision on whether this node should be active, made by a component outside the group, such
/// as a service's leader election (see group::selector_name).
struct selection {
  bool selected = true;
  std::string reason;  ///< Human-readable, for example "b leads kv, epoch 7".
  friend bool operator==(const selection&, const selection&) = default;
};

enum class obstacle_kind : unsigned char {
  none,
  // The node is ineligible.
  stopping,
  witness,
  excluded,
  checks_pending,
  maintenance,
  link,
  check,
  conflict,
  // The node is eligible.
  listening,     ///< The node has just started, and listens for the active node.
  unheard_peer,  ///< The node may not fence a peer that it has not heard since its start.
  fence,         ///< The last attempt to fence a peer has failed.
  address,       ///< The last attempt to add the addresses has failed.
  majority,      ///< Too few granters could grant the lease.
  safety,        ///< The file of a peer has another `safety`.
  workload,      ///< The node is active, but its workload does not work yet.
};

/// What keeps a node from taking over. The texts start in lowercase and have no final period.
struct obstacle {
  obstacle_kind kind = obstacle_kind::none;
  std::string reason = {};
  std::string next_step = {};

  explicit operator bool() const { return kind != obstacle_kind::none; }
  friend bool operator==(const obstacle&, const obstacle&) = default;
};

enum class workload_state : unsigned char {
  working,
  starting,
  failing,        ///< The workload has failed, and the node stays active while it retries.
  keeps_failing,  ///< The node gives way as soon as a peer could take over.
};

/// Tells the role supervisor the state of the *workload*, which is what a node runs because it is
/// active: the hook `active` of `guard`, or a singleton's instance. The sender keeps retrying a
/// failed workload. A report counts only while the node is active in `epoch`.
///
/// Unlike a failed health check, a failing workload never leaves the group without an active node,
/// because only an active node can find out whether the workload works again.
struct workload_changed {
  understudy::epoch epoch = {};
  workload_state state = workload_state::working;
  std::string error = {};  ///< Why the workload does not work, such as "the hook active fails".
};

/// Tells the role supervisor how far this node's hook `active` has come. Heartbeats pass it on.
struct hook_progress {
  std::uint64_t ended_runs = 0;
  bool is_running = false;
  friend bool operator==(const hook_progress&, const hook_progress&) = default;
};

/// The local conditions that can prevent a node from being active. The supervisor owns the
/// conditions, and sends a copy to the role actor at the start and after every change.
struct node_conditions {
  /// True during a graceful shutdown. An active node then hands the virtual IPs over to a peer and
  /// announces the shutdown to the group.
  bool stopping = false;
  bool witness = false;
  bool maintenance = false;
  std::string health_error;     ///< The failure of a health check. Empty if all checks pass.
  bool checks_pending = false;  ///< True until every health check has a result.
  std::string link_error;       ///< The failure of the network interface. Empty if the link is up.
  /// Whether a component outside the group, such as a service's leader election, has selected this
  /// node to be active. An unselected node stays eligible but does not try to take over.
  active_passive::selection selection;
  /// Why the group's assignment excludes this node from the candidates. Empty if it does not.
  std::string exclusion;
  bool can_grant = true;  ///< False if this node could not grant the lease to a new holder.
  workload_changed workload;
  hook_progress hook;

  /// Returns the first condition that prevents this node from being active, if any.
  obstacle ineligibility() const;
};

// Messages from the supervisor to the role actor.
struct handover_command {};  ///< An operator's request to make another node active.
/// An operator's permission to take over although the node has not heard its peers since its start.
struct takeover_command {
  /// True if the operator vouches that the silent peers are down, so that none is fenced.
  bool without_fence = false;
};
struct address_notification {
  vip_event event;
};

/// Sent by the role actor to the supervisor if group::reports_obstacles is set.
struct obstacle_changed {
  obstacle current;
};

// Messages to the supervisor from other components of the same process.

/// Reports that all addresses of `node` refuse datagrams, as they do if its process has ended.
struct peer_connection_refused {
  node_id node;
};
struct health_changed {
  std::string health_error;  ///< Empty if all health checks pass.
};
struct maintenance_changed {
  bool enabled = false;
};
struct selection_changed {
  active_passive::selection current;
};

/// Sent by the supervisor to group::listener on every role change, and when an ineligible node
/// stays ineligible for another cause.
struct role_changed {
  std::string group;
  role new_role = role::passive;
  understudy::epoch epoch;
  std::string reason;
  obstacle_kind cause = obstacle_kind::none;  ///< Why the node is ineligible.
};
/// Sent by the active role to group::listener if the hook `active` of `peer` may have ended after
/// this node's, and so may have redirected the clients.
struct peer_ran_hook {
  node_id peer;
};
/// Updates the group's metrics understudy_vip_active, understudy_vip_epoch and
/// understudy_vip_takeovers_total.
void update_role_metrics(metrics& registry, const role_changed& change);

}  // namespace understudy::active_passive
