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
///   active     -> passive     a higher-ranked claim, an expired hold time, or a handover
///   any role   -> ineligible  failed health check, link down, maintenance, address conflict, or
///                             the node is not one of the group's granters
///   ineligible -> passive     the cause has cleared
///
/// A component outside the group, such as the leader election of a service, may select the active
/// node. A passive node then tries to take over only while selected. An active node or a candidate
/// becomes passive when no longer selected.

#include "actors/replica/reporting.hpp"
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

/// The local conditions that can prevent a node from being active. The supervisor owns the
/// conditions, and sends a copy to the role actor at the start and after every change.
struct node_conditions {
  /// True during a graceful shutdown. An active node then hands the virtual IPs over to a peer and
  /// announces the shutdown to the group.
  bool stopping = false;
  bool witness = false;
  bool maintenance = false;
  std::string health_error;  ///< The failure of a health check. Empty if all checks pass.
  std::string link_error;    ///< The failure of the network interface. Empty if the link is up.
  /// Whether a component outside the group, such as a service's leader election, has selected this
  /// node to be active. An unselected node stays eligible but does not try to take over.
  active_passive::selection selection;
  /// Why the group's assignment excludes this node from the candidates. Empty if it does not.
  std::string exclusion;

  /// Returns the first condition that prevents this node from being active, or an empty string if
  /// the node is eligible.
  std::string ineligible_reason() const;
};

// Messages from the supervisor to the role actor.
struct handover_command {};  ///< An operator's request to make another node active.
struct address_notification {
  vip_event event;
};

// Messages to the supervisor from other components of the same process.

/// Reports that the host of `node` refused a datagram, which means that the process is not running.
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

/// Sent by the supervisor to group::listener on every role change.
struct role_changed {
  std::string group;
  role new_role = role::passive;
  understudy::epoch epoch;
  std::string reason;
};
/// Updates the group's metrics understudy_vip_active, understudy_vip_epoch and
/// understudy_vip_takeovers_total.
void update_role_metrics(metrics& registry, const role_changed& change);

}  // namespace understudy::active_passive
