#pragma once
/// The roles of a node in an active-passive group, and what ends each. A role never turns into
/// another: it reports `retired` to its seat and ends; the seat checks the edge here and starts the
/// next role on the same view of the group.
///
///             nobody active is heard          has the lease, has fenced
///   passive --------------------------> claimant ------------------> active
///    ^  |  ^                               |  |                       |  |
///    |  |  +-- another is, or refused -----+  |                       |  |
///    |  |  +-- a newer claim, lease or time over, handed over --------+  |
///    |  v                                     v                          v
///   aside <---- a check fails, link down, maintenance, the address is a stranger's
///
/// Something else may choose the active, such as a leader's election. Then a passive node that is
/// not chosen does not stand, and an active or claimant becomes passive when another node is
/// chosen.

#include "messages/ids.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/ports/vip_manager.hpp"

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace understudy {
class metrics;
}

namespace understudy::active_passive {

enum class role : unsigned char { passive, candidate, active, ineligible };
std::string to_string(role r);

constexpr bool is_legal_transition(role from, role to) {
  switch (from) {
    case role::passive: return to == role::candidate || to == role::ineligible;
    case role::candidate: return to != role::candidate;
    case role::active: return to == role::passive || to == role::ineligible;
    case role::ineligible: return to == role::passive;
  }
  return false;
}

struct group_view;
using view_box = std::shared_ptr<std::unique_ptr<group_view>>;

/// What a role tells the one that it asks for.
struct role_handoff {
  understudy::epoch epoch;   ///< that it stands for or has; 0: the next one
  bool handed_over = false;  ///< by the active, in order
  node_id previous;          ///< the active before
  time_point held_until{};   ///< lease: the claimant's
};

/// Messages that came while no role could handle them, in order. If there are too many, the newest
/// are kept.
using message_list = std::deque<local_message>;
inline void append_bounded(message_list& queue, local_message msg) {
  constexpr std::size_t messages_max = 256;
  queue.push_back(std::move(msg));
  if (queue.size() > messages_max) queue.pop_front();
}

/// A role's last word to its seat. Whatever the seat sends before it reads this is not handled by
/// the role any more: it is added to `unheard`, and the next role gets it.
struct role_finished {
  role next;
  std::string reason;  ///< plain words: "a was not heard for 63 ms"
  understudy::active_passive::role_handoff handoff;
  view_box view;
  std::shared_ptr<message_list> deferred;
};

/// Whether this node is the one to be active, where something else than the group says so (see
/// group::chosen_by).
struct selection {
  bool selected = true;
  std::string reason;  ///< plain words: "b leads kv, epoch 7"
  friend bool operator==(const selection&, const selection&) = default;
};

/// Why a node cannot be active now. The seat keeps them; each role reads them when it begins, and
/// is told when they change.
struct node_conditions {
  bool stopping = false;  ///< the node ends in order: an active hands over, then says goodbye
  bool witness = false;
  bool maintenance = false;
  std::string health_error;  ///< what a health check says
  std::string link_error;    ///< what the interface says
  /// Another is to be active: no problem, but a passive does not stand meanwhile.
  active_passive::selection selection;

  /// The first that holds; empty: it can be active.
  std::string ineligible_reason() const;
};

// From the seat to its role.
struct exit_permitted {};    ///< to one that has retired: nothing more will come, it may end
struct handover_command {};  ///< an operator wants another to be active
struct address_notification {
  vip_event event;
};

// To the seat, from parts of the same process.
/// From the network: the machine of `node` says that no process listens there.
struct peer_connection_refused {
  node_id node;
};
struct health_changed {
  std::string health_error;  ///< empty: all is well
};
struct maintenance_changed {
  bool enabled = false;
};
struct selection_changed {
  active_passive::selection current;
};

/// From the seat to the group's listener, whenever the role changes.
struct role_changed {
  std::string group;
  role new_role = role::passive;
  understudy::epoch epoch;
  std::string reason;
};
/// understudy_vip_active, understudy_vip_epoch and understudy_vip_takeovers_total of the group.
void update_role_metrics(metrics& registry, const role_changed& change);

}  // namespace understudy::active_passive
