#include "actors/leader_follower/election/leader_balancer.hpp"

#include "actors/leader_follower/election/leadership_transfer.hpp"
#include "actors/leader_follower/leader.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>
#include <utility>

namespace understudy::rules {

namespace {

/// Appends nodes of equal priority to `out`, in the permutation that the partition number selects.
void append_rotated(std::uint32_t partition, std::vector<node_id> same_priority,
                    std::vector<node_id>& out) {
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

unsigned priority_of(node_id node, const priority_map& priorities) {
  const auto it = priorities.find(node);
  if (it == priorities.end()) return default_priority;
  return mutant(bug::priority_ignored) ? std::min(it->second, default_priority) : it->second;
}

std::vector<node_id> leader_order(std::uint32_t partition, const std::vector<node_id>& voters,
                                  const priority_map& priorities) {
  std::map<unsigned, std::vector<node_id>, std::greater<>> ranks;
  for (const auto node : voters) ranks[priority_of(node, priorities)].push_back(node);
  ranks.erase(0);
  std::vector<node_id> order;
  for (auto& [priority, same_priority] : ranks)
    append_rotated(partition, std::move(same_priority), order);
  return order;
}

node_id preferred_leader(std::uint32_t partition, const std::vector<node_id>& voters,
                         const std::function<bool(node_id)>& is_eligible,
                         const priority_map& priorities) {
  for (const auto node : leader_order(partition, voters, priorities))
    if (is_eligible(node)) return node;
  return {};
}

bool is_outranked(node_id self, const std::vector<node_id>& voters,
                  const std::function<bool(node_id)>& is_up, const priority_map& priorities) {
  return std::ranges::any_of(voters, [&](node_id node) {
    return priority_of(node, priorities) > priority_of(self, priorities) && is_up(node);
  });
}

}  // namespace understudy::rules

namespace understudy::leader_balancer {

namespace {

constexpr int backoff_timeouts_min = 10;  // In election timeouts.
constexpr int backoff_timeouts_max = 640;
constexpr std::uint32_t stagger_steps = 64;

duration election_timeout_min(const role_base& self) {
  return self.node().timing.election_timeout_min;
}

bool is_eligible(leader_actor* self, node_id node) {
  if (node == self->node().id) return !self->log().is_full();
  const auto* f = self->state.find(node);
  return f != nullptr && f->counts_for_quorum() && !f->disk.is_full() && f->sync.is_in_sync() &&
         self->now() - f->contact.last_reply_at() < election_timeout_min(*self);
}

/// Returns the backoff plus a per-partition offset, so that partitions with the same preferred node
/// do not all move at once.
duration transfer_delay(leader_actor* self, const balancer_state& balancer) {
  const auto step = self->group().partition.index % stagger_steps;
  return balancer.backoff + step * duration{self->node().timing.leader_heartbeat};
}

}  // namespace

bool is_enabled(const role_base& self) {
  return !self.group().partition.is_sole() || !self.group().priorities().empty();
}

void tick(leader_actor* self) {
  auto& s = self->state;
  const auto partition = self->group().partition;
  const auto priorities = self->group().priorities();
  if (!is_enabled(*self) || s.transfer || self->store().pinned_epoch == self->epoch()) return;
  const auto local_node = self->node().id;
  auto preferred = rules::preferred_leader(
      partition.index, self->configuration().voters(),
      [self](node_id node) { return is_eligible(self, node); }, priorities);
  // A single partition needs no balancing, so the current leader stays unless another node has a
  // higher priority.
  if (partition.is_sole() &&
      self->group().priority(preferred) == self->group().priority(local_node) &&
      is_eligible(self, local_node))
    preferred = local_node;
  auto& balancer = s.balance;
  if (balancer.preferred != preferred)
    balancer = {preferred, self->now(), backoff_timeouts_min * election_timeout_min(*self)};
  if (preferred.is_none() || preferred == local_node) return;
  if (self->now() - balancer.eligible_since < transfer_delay(self, balancer)) return;
  balancer.eligible_since = self->now();
  balancer.backoff =
      std::min(2 * balancer.backoff, backoff_timeouts_max * election_timeout_min(*self));
  // A rejected transfer is retried after the backoff.
  (void)leadership_transfer::start_to(self, preferred, false);
}

void pin_leader(leader_actor* self) {
  self->store().pinned_epoch = self->epoch();
}

duration initial_campaign_delay(const role_base& self) {
  const auto& partition = self.group().partition;
  if (partition.is_sole() || !self.epoch().is_none()) return duration{0};
  const auto first = rules::preferred_leader(
      partition.index, self.configuration().voters(),
      [&](node_id node) { return !self.configuration().is_witness(node); },
      self.group().priorities());
  return first == self.node().id ? duration{0} : 2 * election_timeout_min(self);
}

duration priority_campaign_delay(const role_base& self, const std::function<bool(node_id)>& is_up) {
  const auto priorities = self.group().priorities();
  if (priorities.empty()) return duration{0};
  const auto may_lead = [&](node_id node) {
    return !self.configuration().is_witness(node) && is_up(node);
  };
  const auto voters = self.configuration().voters();
  const bool outranked = rules::is_outranked(self.node().id, voters, may_lead, priorities);
  return outranked ? election_timeout_min(self) : duration{0};
}

}  // namespace understudy::leader_balancer
