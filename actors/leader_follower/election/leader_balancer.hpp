#pragma once
/// Who should lead a partition, so that the nodes lead about as many each; and the leader that lets
/// that node lead.
///
/// Each partition has an order of the voters in which they are to lead it: the first ones take
/// turns from partition to partition, among the partitions with the same first one the second ones
/// do, and so on. So leaders are within one of even while all voters live, and those of a node that
/// is gone are spread over the others. Every node comes to the same answer from the same members.
/// Priorities come first: that order holds among the nodes of the same priority, those of a higher
/// one lead if they can, and those of priority 0 never do. A group of one partition has no order
/// among equals: whoever was elected stays.
///
/// A leader hands over once that node has been fit to lead for a while without a break: heard, in
/// sync, with space on its disk. So a node that comes back and goes again moves nothing, and
/// partitions move one after another. When that node did not take over, the next attempt waits
/// twice as long: each refuses requests for up to an election timeout, and at the usual pace a node
/// that cannot take over would cost the clients a tenth of their time. A leader that an operator
/// chose stays.

#include "actors/leader_follower/roles.hpp"
#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

namespace understudy {

namespace rules {

constexpr unsigned default_priority = 1;
constexpr unsigned priority_max = 100;

/// Of the nodes that have another than the usual one, 0 to priority_max.
using priority_map = std::map<node_id, unsigned>;

unsigned priority_of(node_id node, const priority_map& priorities);

/// `voters`: in any order. Those of priority 0 are not in it.
std::vector<node_id> leader_order(std::uint32_t partition, const std::vector<node_id>& voters,
                                  const priority_map& priorities = {});

/// The first in that order that is fit to lead; 0: none is.
node_id preferred_leader(std::uint32_t partition, const std::vector<node_id>& voters,
                         const std::function<bool(node_id)>& is_eligible,
                         const priority_map& priorities = {});

/// Whether one of them that is up has a higher priority than `own`.
bool is_outranked(node_id self, const std::vector<node_id>& voters,
                  const std::function<bool(node_id)>& is_up, const priority_map& priorities);

}  // namespace rules

/// Who should lead this partition.
struct balancer_state {
  node_id preferred;          ///< it has been fit to lead
  time_point eligible_since;  ///< since then, or since it was asked the last time
  duration backoff;           ///< until it is asked
};

namespace leader_balancer {

/// Whether it is not all the same who leads.
bool is_enabled(const role_base& self);

/// To be called at each beat.
void tick(leader_actor* self);

/// An operator wants this node to lead, which does: it stays.
void pin_leader(leader_actor* self);

/// How much later than usual a follower stands for the first time, so that the first leader of
/// each partition is the one that should be.
duration initial_campaign_delay(const role_base& self);

/// How much later a follower stands, each time, than one of higher priority that is up.
duration priority_campaign_delay(const role_base& self, const std::function<bool(node_id)>& is_up);

}  // namespace leader_balancer
}  // namespace understudy
