#include "actors/leader_follower/election/balancing.hpp"

#include "actors/leader_follower/election/hand_over.hpp"
#include "actors/leader_follower/leader.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>
#include <utility>

namespace us::rules {

namespace {

/// Appends the order among equals.
void append_rotated(std::uint32_t partition, std::vector<node_id> equals, std::vector<node_id>& to) {
  std::ranges::sort(equals);
  std::size_t rotation = partition;
  while (!equals.empty()) {
    const auto next = equals.begin() + static_cast<std::ptrdiff_t>(rotation % equals.size());
    rotation /= equals.size();
    to.push_back(*next);
    equals.erase(next);
  }
}

}  // namespace

unsigned priority_of(node_id node, const priorities& given) {
  const auto at = given.find(node);
  if (at == given.end()) return priority_usual;
  return mutant(bug::priority_ignored) ? std::min(at->second, priority_usual) : at->second;
}

std::vector<node_id> leader_order(std::uint32_t partition, const std::vector<node_id>& voters,
                                  const priorities& given) {
  std::map<unsigned, std::vector<node_id>, std::greater<>> ranks;
  for (const auto node : voters) ranks[priority_of(node, given)].push_back(node);
  ranks.erase(0);
  std::vector<node_id> order;
  for (auto& [priority, equals] : ranks) append_rotated(partition, std::move(equals), order);
  return order;
}

node_id preferred_leader(std::uint32_t partition, const std::vector<node_id>& voters,
                         const std::function<bool(node_id)>& fit, const priorities& given) {
  for (const auto node : leader_order(partition, voters, given))
    if (fit(node)) return node;
  return {};
}

bool outranked(node_id own, const std::vector<node_id>& voters,
               const std::function<bool(node_id)>& up, const priorities& given) {
  return std::ranges::any_of(voters, [&](node_id node) {
    return priority_of(node, given) > priority_of(own, given) && up(node);
  });
}

}  // namespace us::rules

namespace us::lead_balancing {

namespace {

constexpr int backoff_timeouts_min = 10;  // of elections
constexpr int backoff_timeouts_max = 640;
constexpr std::uint32_t steps = 64;

duration timeout(const role_base& self) {
  return self.node().timing.election_timeout_min;
}

bool fit(leader_actor* self, node_id node) {
  if (node == self->node().id) return !self->log().full();
  const auto* f = self->state.find(node);
  return f != nullptr && f->votes && !f->recovering && !f->no_space && f->sync.in_sync &&
         self->now() - f->heard < timeout(*self);
}

/// Partitions that wait for the same node do not move at once.
duration transfer_delay(leader_actor* self, const balance& now) {
  const auto step = self->group().partition.index % steps;
  return now.backoff + step * duration{self->node().timing.leader_heartbeat};
}

}  // namespace

bool chooses(const role_base& self) {
  return !self.group().partition.only() || !self.group().priorities.empty();
}

void tick(leader_actor* self) {
  auto& s = self->state;
  const auto partition = self->group().partition;
  const auto& priorities = self->group().priorities;
  if (!chooses(*self) || s.handing_over || self->store().chosen == self->epoch()) return;
  const auto own = self->node().id;
  auto wanted = rules::preferred_leader(
      partition.index, self->configuration().voting(),
      [self](node_id node) { return fit(self, node); }, priorities);
  // One partition need not be spread: among equals whoever leads stays.
  if (partition.only() && self->group().priority(wanted) == self->group().priority(own) &&
      fit(self, own))
    wanted = own;
  auto& b = s.balance;
  if (b.wanted != wanted) b = {wanted, self->now(), backoff_timeouts_min * timeout(*self)};
  if (wanted.none() || wanted == own) return;
  if (self->now() - b.since < transfer_delay(self, b)) return;
  b.since = self->now();
  b.backoff = std::min(2 * b.backoff, backoff_timeouts_max * timeout(*self));
  (void)handing::to_node(self, wanted, false);  // it says itself why not
}

void stay(leader_actor* self) {
  self->store().chosen = self->epoch();
}

duration first_wait(const role_base& self) {
  const auto& partition = self.group().partition;
  if (partition.only() || !self.epoch().none()) return duration{0};
  const auto first = rules::preferred_leader(
      partition.index, self.configuration().voting(),
      [&](node_id node) { return !self.configuration().is_witness(node); },
      self.group().priorities);
  return first == self.node().id ? duration{0} : 2 * timeout(self);
}

duration lower_wait(const role_base& self, const std::function<bool(node_id)>& up) {
  const auto& priorities = self.group().priorities;
  if (priorities.empty()) return duration{0};
  const auto may_lead = [&](node_id node) {
    return !self.configuration().is_witness(node) && up(node);
  };
  const auto voters = self.configuration().voting();
  const bool later = rules::outranked(self.node().id, voters, may_lead, priorities);
  return later ? timeout(self) : duration{0};
}

}  // namespace us::lead_balancing
