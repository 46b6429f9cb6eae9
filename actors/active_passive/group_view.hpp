#pragma once
/// What a node knows of its group, passed from role to role: the others as they were last heard,
/// the newest epoch, and its own last time as active.

#include "actors/active_passive/election_rules.hpp"
#include "actors/active_passive/group.hpp"
#include "actors/active_passive/roles.hpp"

#include <map>
#include <optional>

#include "messages/active_passive.capnp.h"

namespace understudy::active_passive {

struct peer_view {
  message::FailoverRole role = message::FailoverRole::INELIGIBLE;
  understudy::epoch epoch;  ///< of its last beat
  unsigned priority = 0;
  std::optional<time_point> last_contact;
  std::optional<time_point> active_since;  ///< first heard as active, without a break
  std::optional<time_point> left_at;       ///< said goodbye, or refused
  hardware_address mac_address{};
};

/// This node's last time as active, for telling how long two were.
struct active_period {
  understudy::epoch epoch;
  time_point started_at{};
  time_point ended_at{};
};

struct group_view {
  understudy::epoch highest_epoch;  ///< heard or used
  std::map<node_id, peer_view> peers;
  node_conditions local;
  std::string
      address_conflict;  ///< who has the address and is no member, as a probe found; empty: nobody
  time_point listening_since{};
  time_point
      campaign_not_before{};  ///< not before: a claim failed, or an address could not be added
  /// When one that was heard as active was first heard as something else: it holds them no more.
  time_point peer_released_at{};
  bool conflict_probe_done = false;  ///< whether somebody has the address was found out
  std::optional<active_period> last_active_period;
  previous_active previous;  ///< the newest active known of, this node perhaps
  rules::flap_damper damper{0, {}};

  /// The active of the newest claim among those heard within `silence`; none: nobody.
  node_id current_active(time_point now, duration timeout) const;
  /// Those that could take over, heard within `silence`.
  std::vector<rules::contender> contenders(time_point now, duration timeout) const;
  bool is_member_mac(const hardware_address& mac) const;
  /// Why this node cannot be active now; empty: it can.
  std::string ineligible_reason() const;
};

}  // namespace understudy::active_passive
