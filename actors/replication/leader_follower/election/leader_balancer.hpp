#pragma once
/// Leader balancing: chooses a preferred leader for each partition, so that all nodes lead about
/// the same number of partitions, and transfers leadership to the preferred leader.
///
/// Each partition has a preference order of the voters, which every node computes identically. The
/// order follows these criteria, from the strongest to the weakest:
/// 1. Active nodes come first, then nodes with a slow disk or lossy links (speed_rules.hpp), then
///    draining nodes, then nodes with more cut links than another voter (link_table.hpp), then
///    nodes that are less fit to hold the service's virtual addresses (address_table.hpp), and
///    retiring replicas last. Such a leader hands over without delay, even if an operator has
///    chosen that leader.
/// 2. A higher election priority comes first. Among equal priorities, nodes that are far from the
///    majority come last.
/// 3. The order of the replicas in the assignment, which the planner balances.
/// 4. A rotation: the first choice rotates from partition to partition. Among partitions with the
///    same first choice, the second choice rotates, and so on. The rotation is even if all
///    partitions have the same voters, so it replaces the third criterion if a service runs on all
///    nodes and has priorities.
///
/// A service with a single partition moves leadership only for the first two criteria.
///
/// A node is eligible to lead if it is reachable, is in sync, has free disk space, and has checked
/// its partition_by() (change_feed::awaits_key_samples()). The leader starts a transfer only after
/// the preferred node has stayed eligible for a while, so a flapping node causes no transfers.
/// Transfers of different partitions are staggered. A leader chosen by an operator is moved only
/// for the first criterion.
///
/// Each attempt to transfer blocks requests for up to one election timeout. The delay before the
/// next attempt therefore doubles after a failure. Without this backoff, a node that cannot take
/// over would make the partition unavailable 10% of the time.

#include "actors/replication/leader_follower/roles.hpp"
#include "messages/ids.hpp"
#include "runtime/node/cluster/priorities.hpp"
#include "runtime/ports/clock.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <vector>

namespace understudy::raft {

namespace rules {

/// How urgently a node should give up its leadership.
enum class departure : std::uint8_t { none, impaired, draining, cut_off, no_address, retiring };

/// The criteria of the leader order that come from a partition's assignment and from measurements.
struct assigned_order {
  std::vector<node_id> replicas = {};  ///< In the order of preference.
  std::map<node_id, departure> departures = {};
  std::set<node_id> distant = {};

  departure departure_of(node_id node) const;
};

/// Returns the voters in order of preference as leader of `partition`. The order of `voters`
/// does not affect the result.
std::vector<node_id> leader_order(std::uint32_t partition, const std::vector<node_id>& voters,
                                  const priority_map& priorities = {},
                                  const assigned_order& assigned = {});

/// Returns the first eligible voter in leader_order(), or 0 if no voter is eligible.
node_id preferred_leader(std::uint32_t partition, const std::vector<node_id>& voters,
                         const std::function<bool(node_id)>& is_eligible,
                         const priority_map& priorities = {}, const assigned_order& assigned = {});

/// Returns true if a live voter has a higher priority than `self`.
bool is_outranked(node_id self, const std::vector<node_id>& voters,
                  const std::function<bool(node_id)>& is_up, const priority_map& priorities);

}  // namespace rules

/// The leader's balancer for one partition.
class leader_balancer {
 public:
  explicit leader_balancer(leader_actor* self) : self_(self) {}

  /// Starts a leadership transfer to the partition's preferred leader once that node has been
  /// eligible for long enough. Call on every heartbeat.
  void tick();
  /// Stops automatic leadership transfers during the current epoch, because an operator chose the
  /// current leader. Returns false, and does nothing, if the group has no preferred leader.
  bool pin_leader();
  /// Returns true if the leader intends to transfer leadership to the preferred leader.
  bool is_rebalancing() const;

  /// Returns the first voter in the leader order of the group of `self` for which `is_eligible` is
  /// true, or none.
  static node_id first_eligible(const role_base& self,
                                const std::function<bool(node_id)>& is_eligible);
  /// Returns the extra delay before a follower campaigns in a new group. The delay is zero for the
  /// preferred leader, so that the preferred leader wins the partition's first election.
  static duration initial_campaign_delay(const role_base& self);
  /// Returns the extra delay before a follower campaigns while a voter with a higher priority is
  /// alive, or zero if there is no such voter.
  static duration priority_campaign_delay(const role_base& self,
                                          const std::function<bool(node_id)>& is_up);

 private:
  /// Returns the node that should lead now, or none if the leader has no reason to look for one.
  node_id choose_leader(const rules::assigned_order& assigned) const;

  leader_actor* self_;
  node_id preferred_;  ///< The most preferred node that is currently eligible to lead.
  /// When the node `preferred_` became eligible to lead, or when the leader last tried to transfer
  /// leadership to that node.
  time_point eligible_since_;
  /// Delay from `eligible_since_` to the next attempt to transfer leadership to `preferred_`.
  duration backoff_{};
  /// True if the leader has a more urgent `departure` than `preferred_`.
  bool is_departing_ = false;
};

}  // namespace understudy::raft
