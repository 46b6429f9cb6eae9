// The first part of this file is the pure leader order. The second part applies it, once per
// heartbeat, in leader_balancer::tick():
// 1. assigned_order_of() collects the facts about each voter.
// 2. choose_leader() picks the node that should lead.
// 3. If that node has stayed the choice for long enough, tick() starts a leadership transfer.
//
// A *departure* is a node's reason to give up the leadership, and the enum lists these reasons from
// the least to the most urgent. A node is *distant* if its round trips to the majority are long. A
// leader is *pinned* if an operator has chosen it.
#include "actors/replication/leader_follower/election/leader_balancer.hpp"

#include "actors/replication/leader_follower/leader.hpp"
#include "actors/replication/replica/snapshots/snapshot_upload.hpp"
#include "runtime/core/backoff.hpp"

#include <algorithm>
#include <climits>
#include <tuple>
#include <utility>

namespace understudy::raft::rules {

// -- The leader order

namespace {

/// Appends nodes of equal priority to `out`, in the permutation that the partition number selects.
void append_rotated(std::uint32_t partition, std::vector<node_id> same_priority,
                    std::vector<node_id>& out) {
  // Read the partition number as a mixed-radix number, each digit of which picks the next node. For
  // the nodes a, b and c, the partitions 0 to 3 get the orders abc, bac, cab and acb.
  std::ranges::sort(same_priority);
  std::size_t rotation = partition;
  while (!same_priority.empty()) {
    const auto next =
        same_priority.begin() + static_cast<std::ptrdiff_t>(rotation % same_priority.size());
    rotation /= same_priority.size();
    out.push_back(*next);
    same_priority.erase(next);
  }
}

}  // namespace

departure assigned_order::departure_of(node_id node) const {
  const auto found = departures.find(node);
  return found == departures.end() ? departure::none : found->second;
}

std::vector<node_id> leader_order(std::uint32_t partition, const std::vector<node_id>& voters,
                                  const priority_map& priorities, const assigned_order& assigned) {
  // Start from the weakest criterion, the rotation among nodes of equal priority.
  std::map<unsigned, std::vector<node_id>, std::greater<>> ranks;
  for (const auto node : voters) ranks[priority_of(node, priorities)].push_back(node);
  std::vector<node_id> order;
  for (auto& [priority, same_priority] : ranks)
    append_rotated(partition, std::move(same_priority), order);

  // A stable sort by the stronger criteria keeps the rotation as the tie-breaker.
  std::ranges::stable_sort(order, {}, [&](node_id node) {
    const auto highest_priority_first = -std::int64_t{priority_of(node, priorities)};
    const auto assigned_position =
        std::ranges::find(assigned.replicas, node) - assigned.replicas.begin();
    return std::tuple{assigned.departure_of(node), highest_priority_first,
                      assigned.distant.contains(node), assigned_position};
  });
  return order;
}

node_id preferred_leader(std::uint32_t partition, const std::vector<node_id>& voters,
                         const std::function<bool(node_id)>& is_eligible,
                         const priority_map& priorities, const assigned_order& assigned) {
  for (const auto node : leader_order(partition, voters, priorities, assigned))
    if (is_eligible(node)) return node;
  return {};
}

bool is_outranked(node_id self, const std::vector<node_id>& voters,
                  const std::function<bool(node_id)>& is_up, const priority_map& priorities) {
  return std::ranges::any_of(voters, [&](node_id node) {
    return priority_of(node, priorities) > priority_of(self, priorities) && is_up(node);
  });
}

}  // namespace understudy::raft::rules

namespace understudy::raft {

// -- The facts about each voter

namespace {

/// The bounds of the delay between two attempts to transfer, in election timeouts.
constexpr int backoff_timeouts_min = 10;
constexpr int backoff_timeouts_max = 640;
/// The transfers of different partitions are spread over this many heartbeats.
constexpr std::uint32_t stagger_steps = 64;

duration election_timeout_min(const role_base& self) {
  return self.node().timing.election_timeout_min;
}

/// Returns false if cut links keep `node` from winning an election. A transfer to that node would
/// still depose the leader. The next leader would not know of the failure, and would try it again.
bool reaches_voter_majority(const role_base& self, node_id node) {
  const auto& links = self.node().observed->links;
  if (!links.has_cut_links()) return true;

  // A vote needs the link in both directions.
  const auto deaf = links.deaf_to(node);
  const auto voters = self.configuration().voters();
  const auto reached = std::ranges::count_if(voters, [&](node_id voter) {
    return std::ranges::count(deaf, voter) == 0 &&
           std::ranges::count(links.reporters_deaf_to(voter), node) == 0;
  });
  return 2 * reached > std::ssize(voters);
}

/// Returns true if `node` could take over now: it is reachable and in sync, and has disk space.
bool is_eligible_leader(leader_actor* self, node_id node) {
  if (node == self->node().id)
    return !self->log().is_full() && !self->store().feed->awaits_key_samples();
  const auto* f = self->state.find(node);
  if (f == nullptr || !f->counts_for_quorum() || f->disk.is_full()) return false;
  if (f->prefers_to_follow) return false;
  const bool has_replied = self->now() - f->contact.last_reply_at() < election_timeout_min(*self);
  return has_replied && f->sync.is_in_sync() && reaches_voter_majority(*self, node);
}

/// Returns true if the group has a preferred leader: the service has several partitions, or
/// priorities are configured.
bool has_preferred_leader(const group& spec) {
  return !spec.partition.is_sole() || !spec.priorities().empty();
}

/// Returns true if the voter `node` runs, and may become the leader.
bool is_possible_leader(const role_base& self, node_id node) {
  return !self.configuration().is_witness(node) && self.node().observed->links.is_running(node);
}

/// Marks the voters that reach fewer nodes than the best voter that may lead.
void mark_cut_off_voters(const role_base& self, rules::assigned_order& order) {
  const auto& links = self.node().observed->links;
  if (!links.has_cut_links()) return;
  auto fewest = UINT_MAX;
  for (const auto node : self.configuration().voters())
    if (is_possible_leader(self, node)) fewest = std::min(fewest, links.cut_links(node));
  for (const auto node : self.configuration().voters())
    if (links.cut_links(node) > fewest) order.departures[node] = rules::departure::cut_off;
}

/// Marks the voters that are less fit to hold the virtual addresses than the best voter that may
/// lead. If no voter can hold them, none is marked, and the leader stays.
void mark_voters_without_address(const role_base& self, rules::assigned_order& order) {
  const auto& reports = self.node().observed->address_reports;
  if (reports.is_empty()) return;
  const auto fitness_of = [&](node_id node) {
    const auto fitness = reports.of(node, self.group().service.name()).fitness;
    // A node that has failed to add the addresses before can clear that doubt only by another
    // attempt, for which it must lead. So the leader counts as fit unless it is unfit right now.
    const bool may_try = node == self.node().id && fitness != address_fitness::unfit;
    return may_try ? address_fitness::fit : fitness;
  };
  auto best = address_fitness::unfit;
  for (const auto node : self.configuration().voters())
    if (is_possible_leader(self, node)) best = std::min(best, fitness_of(node));
  for (const auto node : self.configuration().voters())
    if (fitness_of(node) > best) order.departures[node] = rules::departure::no_address;
}

void mark_slow_voters(const role_base& self, rules::assigned_order& order) {
  const auto voters = self.configuration().voters();
  for (const auto node : voters) {
    const auto speed = self.node().observed->speeds.of(node);
    if (speed.is_impaired) order.departures[node] = rules::departure::impaired;
    if (speed.is_distant) order.distant.insert(node);
  }
  // Voters that are far from most of the cluster may be near to most of this group.
  if (2 * order.distant.size() >= voters.size()) order.distant.clear();
}

/// Returns true if a transfer to `node` is justified. If the leader's only fault is that it is
/// slow, `node` must have a higher priority, or be measured as much faster right now.
bool is_worth_transfer(const role_base& self, const rules::assigned_order& order, node_id node) {
  const auto local_node = self.node().id;
  const auto departure = order.departure_of(local_node);
  if (node == local_node || departure > rules::departure::impaired) return true;
  const bool is_slow =
      departure == rules::departure::impaired || order.distant.contains(local_node);
  return !is_slow || self.node().observed->speeds.of(node).is_much_faster ||
         self.group().priority(node) > self.group().priority(local_node);
}

/// Collects the criteria of the leader order, other than the priorities.
rules::assigned_order assigned_order_of(const role_base& self) {
  const auto& spec = self.group();
  const auto view = spec.views->current();
  rules::assigned_order order;

  // Mark the departures from the least to the most urgent, so that the most urgent one remains.
  mark_slow_voters(self, order);
  for (const auto& each : view->nodes)
    if (each.membership != node_membership::active)
      order.departures[each.id] = rules::departure::draining;
  mark_cut_off_voters(self, order);
  mark_voters_without_address(self, order);

  // Use the assignment's order of replicas, unless the service has priorities and runs on all nodes
  // (a replication factor of 0). The rotation alone is even in that case.
  const auto* assigned = view->find_assignment(spec.service.name(), spec.partition.index);
  if (assigned == nullptr) return order;
  if (view->priorities.empty() || view->placements.at(spec.service.name()).replication_factor != 0)
    order.replicas = assigned->replicas;

  // An assignment that is older than the group's members may name the wrong replicas.
  if (assigned->version >= self.configuration().assignment_version())
    for (const auto node : assigned->retiring) order.departures[node] = rules::departure::retiring;
  return order;
}

/// Returns true while the leader sends a snapshot for a move, which a new leader would start again.
bool is_copying_for_move(leader_actor* self) {
  return std::ranges::any_of(self->state.snapshot_transfers, [self](const outgoing_snapshot& each) {
    return each.upload->is_active() && self->state.find(each.follower)->copy.has_value();
  });
}

}  // namespace

// -- Choosing the leader, and transferring to it

node_id leader_balancer::first_eligible(const role_base& self,
                                        const std::function<bool(node_id)>& is_eligible) {
  return rules::preferred_leader(self.group().partition.index, self.configuration().voters(),
                                 is_eligible, self.group().priorities(), assigned_order_of(self));
}

/// Returns the node that should lead, or a null id if there is no reason to compare the nodes. The
/// first case that applies wins:
/// 1. The group is not balanced, and the leader has no reason to depart: a null id.
/// 2. The best eligible node has less of a reason to depart than the leader: that node.
/// 3. The group is not balanced, the leader is as good, or a move is copying: the leader.
/// 4. Otherwise the best eligible node.
node_id leader_balancer::choose_leader(const rules::assigned_order& assigned) const {
  const auto& spec = self_->group();
  const auto local_node = self_->node().id;
  const auto local_departure = assigned.departure_of(local_node);

  // A leader that an operator has chosen stays, unless it has a reason to depart.
  const bool is_distant = assigned.distant.contains(local_node);
  const bool is_balanced =
      (has_preferred_leader(spec) || is_distant) && self_->store().pinned_epoch != self_->epoch();
  if (!is_balanced && local_departure == rules::departure::none) return {};

  // A leader that should depart hands over to the best node with less of a reason to depart.
  const auto preferred = rules::preferred_leader(
      spec.partition.index, self_->configuration().voters(),
      [&](node_id node) {
        return is_eligible_leader(self_, node) && is_worth_transfer(*self_, assigned, node);
      },
      spec.priorities(), assigned);
  if (assigned.departure_of(preferred) < local_departure) return preferred;

  // A single partition needs no balancing, so the current leader stays unless another node has a
  // higher priority or is much nearer to the majority.
  const bool is_as_good = spec.partition.is_sole() && !is_distant &&
                          spec.priority(preferred) == spec.priority(local_node) &&
                          is_eligible_leader(self_, local_node);
  if (!is_balanced || is_as_good || is_copying_for_move(self_)) return local_node;
  return preferred;
}

void leader_balancer::tick() {
  const auto& spec = self_->group();
  auto& transfer = self_->state.transfer;
  if (transfer.is_active()) return;

  // A new choice starts the wait again, so a flapping node causes no transfer. A departing leader
  // does not wait.
  const auto assigned = assigned_order_of(*self_);
  const auto preferred = choose_leader(assigned);
  const bool is_departing =
      assigned.departure_of(preferred) < assigned.departure_of(self_->node().id);
  const auto backoff_min = backoff_timeouts_min * election_timeout_min(*self_);
  if (preferred != preferred_ || is_departing != is_departing_) {
    preferred_ = preferred;
    is_departing_ = is_departing;
    eligible_since_ = self_->now();
    backoff_ = is_departing ? duration{0} : backoff_min;
  }

  // Add a per-partition offset, so that partitions with the same preferred node do not all move at
  // once.
  const auto step = is_departing ? 0 : spec.partition.index % stagger_steps;
  const auto delay = backoff_ + step * duration{self_->node().timing.leader_heartbeat};
  if (!is_rebalancing() || self_->now() - eligible_since_ < delay) return;

  // Try the transfer. If this node remains the leader, the next attempt waits twice as long.
  eligible_since_ = self_->now();
  const backoff series{backoff_min, backoff_timeouts_max * election_timeout_min(*self_)};
  backoff_ = series.next(backoff_);
  // A rejected transfer is retried after the backoff.
  (void)transfer.start_to(preferred, /*pinned=*/false);
}

bool leader_balancer::pin_leader() {
  if (!has_preferred_leader(self_->group())) return false;
  self_->store().pinned_epoch = self_->epoch();
  return true;
}

bool leader_balancer::is_rebalancing() const {
  if (preferred_.is_none() || preferred_ == self_->node().id) return false;
  const bool is_pinned = self_->store().pinned_epoch == self_->epoch();
  return is_departing_ || !is_pinned;
}

duration leader_balancer::initial_campaign_delay(const role_base& self) {
  const auto& partition = self.group().partition;
  // Only a new group with several partitions has anything to balance.
  if (partition.is_sole() || !self.epoch().is_none()) return duration{0};
  const auto first =
      first_eligible(self, [&](node_id node) { return !self.configuration().is_witness(node); });
  return first == self.node().id ? duration{0} : 2 * election_timeout_min(self);
}

duration leader_balancer::priority_campaign_delay(const role_base& self,
                                                  const std::function<bool(node_id)>& is_up) {
  const auto priorities = self.group().priorities();
  if (priorities.empty()) return duration{0};
  const auto may_lead = [&](node_id node) {
    return !self.configuration().is_witness(node) && is_up(node);
  };
  const auto voters = self.configuration().voters();
  const bool outranked = rules::is_outranked(self.node().id, voters, may_lead, priorities);
  return outranked ? election_timeout_min(self) : duration{0};
}

}  // namespace understudy::raft
