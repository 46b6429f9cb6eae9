#pragma once
/// The state of an active-passive group as seen by one node: the last heartbeat of each peer, the
/// highest epoch, and the node's own last active period. Each role passes the view on to the next
/// role.

#include "actors/active_passive/election_rules.hpp"
#include "actors/active_passive/group.hpp"
#include "actors/active_passive/roles.hpp"

#include <map>
#include <optional>

#include "messages/active_passive.capnp.h"

namespace understudy::active_passive {

struct peer_view {
  message::FailoverRole role = message::FailoverRole::INELIGIBLE;
  understudy::epoch epoch;  ///< The epoch in the peer's last heartbeat.
  unsigned priority = 0;
  std::optional<time_point> last_contact;
  std::optional<time_point> active_since;  ///< The start of the peer's current active period.
  /// The time at which the peer announced its departure or its port refused a datagram.
  std::optional<time_point> left_at;
  hardware_address mac_address{};
};

/// The last period in which this node was active, used to measure an overlap with another active
/// node.
struct active_period {
  understudy::epoch epoch;
  time_point started_at{};
  time_point ended_at{};
};

struct group_view {
  understudy::epoch highest_epoch;  ///< The highest epoch that this node has seen or used.
  std::map<node_id, peer_view> peers;
  node_conditions local;
  /// Describes a holder of the virtual IP outside the group, as found by a probe. Empty if there is
  /// no conflict.
  std::string address_conflict;
  time_point listening_since{};
  /// The end of the backoff after a failed campaign or a failure to add an address.
  time_point campaign_not_before{};
  /// The last time at which a previously active peer advertised another role, which shows that the
  /// peer has released the addresses.
  time_point peer_released_at{};
  /// True once the network has been probed for an address conflict.
  bool conflict_probe_done = false;
  std::optional<active_period> last_active_period;
  previous_active previous;  ///< The most recent known activation, possibly of this node.
  rules::flap_damper damper{0, {}};

  /// Returns the active peer with the highest-ranked claim among the peers that sent a heartbeat
  /// within `timeout`, or a null id if there is no such peer.
  node_id current_active(time_point now, duration timeout) const;
  /// Returns the passive and candidate peers that sent a heartbeat within `timeout`.
  std::vector<rules::contender> contenders(time_point now, duration timeout) const;
  bool is_member_mac(const hardware_address& mac) const;
  /// Returns the reason why this node cannot be active, or an empty string if the node is eligible.
  std::string ineligible_reason() const;
};

}  // namespace understudy::active_passive
