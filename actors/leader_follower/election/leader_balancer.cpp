#include "actors/leader_follower/election/leader_balancer.hpp"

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

namespace understudy {

namespace {

constexpr int backoff_timeouts_min = 10;  // In election timeouts.
constexpr int backoff_timeouts_max = 640;
constexpr std::uint32_t stagger_steps = 64;

duration election_timeout_min(const role_base& self) {
  return self.node().timing.election_timeout_min;
}

bool is_eligible_leader(leader_actor* self, node_id node) {
  if (node == self->node().id) return !self->log().is_full();
  const auto* f = self->state.find(node);
  return f != nullptr && f->counts_for_quorum() && !f->disk.is_full() && f->sync.is_in_sync() &&
         self->now() - f->contact.last_reply_at() < election_timeout_min(*self);
}

/// Returns true if the group has a preferred leader: the service has several partitions, or
/// priorities are configured.
bool has_preferred_leader(const group& spec) {
  return !spec.partition.is_sole() || !spec.priorities().empty();
}

}  // namespace

void leader_balancer::tick() {
  const auto& spec = self_->group();
  auto& transfer = self_->state.transfer;
  if (!has_preferred_leader(spec) || transfer.is_active() ||
      self_->store().pinned_epoch == self_->epoch())
    return;
  const auto local_node = self_->node().id;
  auto preferred = rules::preferred_leader(
      spec.partition.index, self_->configuration().voters(),
      [this](node_id node) { return is_eligible_leader(self_, node); }, spec.priorities());
  // A single partition needs no balancing, so the current leader stays unless another node has a
  // higher priority.
  if (spec.partition.is_sole() && spec.priority(preferred) == spec.priority(local_node) &&
      is_eligible_leader(self_, local_node))
    preferred = local_node;
  if (std::exchange(preferred_, preferred) != preferred) {
    eligible_since_ = self_->now();
    backoff_ = backoff_timeouts_min * election_timeout_min(*self_);
  }
  // Add a per-partition offset, so that partitions with the same preferred node do not all move at
  // once.
  const auto step = spec.partition.index % stagger_steps;
  const auto delay = backoff_ + step * duration{self_->node().timing.leader_heartbeat};
  if (!is_rebalancing() || self_->now() - eligible_since_ < delay) return;
  eligible_since_ = self_->now();
  backoff_ = std::min(2 * backoff_, backoff_timeouts_max * election_timeout_min(*self_));
  // A rejected transfer is retried after the backoff.
  (void)transfer.start_to(preferred, false);
}

bool leader_balancer::pin_leader() {
  if (!has_preferred_leader(self_->group())) return false;
  self_->store().pinned_epoch = self_->epoch();
  return true;
}

bool leader_balancer::is_rebalancing() const {
  return !preferred_.is_none() && preferred_ != self_->node().id &&
         self_->store().pinned_epoch != self_->epoch();
}

duration leader_balancer::initial_campaign_delay(const role_base& self) {
  const auto& partition = self.group().partition;
  if (partition.is_sole() || !self.epoch().is_none()) return duration{0};
  const auto first = rules::preferred_leader(
      partition.index, self.configuration().voters(),
      [&](node_id node) { return !self.configuration().is_witness(node); },
      self.group().priorities());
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

}  // namespace understudy
