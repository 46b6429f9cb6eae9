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

namespace us {
class metrics;
}

namespace us::active_passive {

enum class role : unsigned char { passive, claimant, active, aside };
std::string to_string(role r);

constexpr bool legal(role from, role to) {
  switch (from) {
    case role::passive: return to == role::claimant || to == role::aside;
    case role::claimant: return to != role::claimant;
    case role::active: return to == role::passive || to == role::aside;
    case role::aside: return to == role::passive;
  }
  return false;
}

struct group_view;
using view_box = std::shared_ptr<std::unique_ptr<group_view>>;

/// What a role tells the one that it asks for.
struct term {
  us::epoch epoch;           ///< that it stands for or has; 0: the next one
  bool handed_over = false;  ///< by the active, in order
  node_id former;            ///< the active before
  time_point held_until{};   ///< lease: the claimant's
};

/// Messages that came while no role could handle them, in order. If there are too many, the newest
/// are kept.
using message_list = std::deque<local_message>;
inline void keep(message_list& in, local_message news) {
  constexpr std::size_t kept_max = 256;
  in.push_back(std::move(news));
  if (in.size() > kept_max) in.pop_front();
}

/// A role's last word to its seat. Whatever the seat sends before it reads this is not handled by
/// the role any more: it is added to `unheard`, and the next role gets it.
struct retired {
  role next;
  std::string reason;  ///< plain words: "a was not heard for 63 ms"
  us::active_passive::term term;
  view_box view;
  std::shared_ptr<message_list> unheard;
};

/// Whether this node is the one to be active, where something else than the group says so (see
/// group::chosen_by).
struct choice {
  bool here = true;
  std::string reason;  ///< plain words: "b leads kv, epoch 7"
  friend bool operator==(const choice&, const choice&) = default;
};

/// Why a node cannot be active now. The seat keeps them; each role reads them when it begins, and
/// is told when they change.
struct conditions {
  bool stopping = false;  ///< the node ends in order: an active hands over, then says goodbye
  bool witness = false;
  bool maintenance = false;
  std::string failing;    ///< what a health check says
  std::string link_down;  ///< what the interface says
  /// Another is to be active: no problem, but a passive does not stand meanwhile.
  active_passive::choice choice;

  /// The first that holds; empty: it can be active.
  std::string problem() const;
};

// From the seat to its role.
struct dismissed {};      ///< to one that has retired: nothing more will come, it may end
struct hand_over_now {};  ///< an operator wants another to be active
struct address_told {
  address_event event;
};

// To the seat, from parts of the same process.
/// From the network: the machine of `node` says that no process listens there.
struct peer_connection_refused {
  node_id node;
};
struct health_changed {
  std::string failing;  ///< empty: all is well
};
struct maintenance_changed {
  bool on = false;
};
struct choice_changed {
  active_passive::choice now;
};

/// From the seat to the group's listener, whenever the role changes.
struct duty_changed {
  std::string group;
  role now = role::passive;
  us::epoch epoch;
  std::string reason;
};
/// understudy_vip_active, understudy_vip_epoch and understudy_vip_takeovers_total of the group.
void count_duty(metrics& into, const duty_changed& duty);

}  // namespace us::active_passive
