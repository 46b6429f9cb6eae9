// - The *load* of a node is its number of replicas in proportion to its weight.
// - The *rank* of a replica is its position in the partition's list. The *leader* is the first
//   replica among those with the highest priority.
// - A partition is *frozen* if no search may change it, for example because it is moving.
// - The tables by node have one further entry, which stands for all nodes that the view lacks.

#include "actors/cluster/metadata/placement/group_layout.hpp"

#include <algorithm>
#include <functional>
#include <set>
#include <tuple>

namespace understudy::metadata {

namespace {

// The offsets for compare_load(): what a further replica would add to the imbalance, and what the
// removal of a replica would take from it.
constexpr int gain_of_replica = 1;
constexpr int loss_of_replica = -1;

}  // namespace

unsigned priority_needed_by(const cluster_view::placement& group, const node_table& nodes) {
  if (!group.is_lease() || !group.follows.empty()) return 0;
  std::set<unsigned> priorities;
  for (node_index node = 0; node < nodes.size(); ++node)
    if (nodes[node].is_available()) priorities.insert(nodes[node].priority);
  return priorities.size() > 1 ? *priorities.rbegin() : 0;
}

group_layout::group_layout(node_table& nodes, std::string_view name,
                           const cluster_view::placement& group)
    : nodes_(nodes),
      name_(name),
      group_(group),
      has_user_data_(name != metadata_group_name && !group.is_lease()),
      has_leaders_(has_user_data_ && group.has_total_order()),
      priority_needed_(priority_needed_by(group, nodes)),
      replicas_(group.partitions.size()),
      is_frozen_(group.partitions.size()),
      partitions_of_(nodes.size() + 1),
      leaders_(nodes.size() + 1) {
  for (std::uint32_t partition = 0; partition < replicas_.size(); ++partition) {
    const auto& current = group.partitions[partition];
    auto& to = replicas_[partition];
    to.reserve(current.replicas.size() + 1);
    // A move that is still copying has not changed the list yet, so its result is anticipated.
    const bool is_copying = current.step == move_phase::copying;
    for (const auto node : current.replicas)
      if (!is_copying || node != current.leaving) to.push_back(nodes.index_of(node));
    if (is_copying)
      for (const auto node : current.joining) to.push_back(nodes.index_of(node));
    is_frozen_[partition] = current.is_moving();
    count(partition, 1);
  }
}

const std::vector<node_index>& group_layout::replicas(std::uint32_t partition) const {
  return replicas_[partition];
}

/// Adds the replicas and the leader of `partition` to the counts (`sign` is 1), or takes them out
/// (`sign` is -1).
void group_layout::count(std::uint32_t partition, std::int64_t sign) {
  // The nodes' totals over all groups break ties in the balancing. A group with a replica on every
  // node leaves the planner no choice, so it stays out of these totals. It would make the nodes
  // with a low weight look overloaded.
  const bool is_balanced =
      has_user_data_ && (group_.replication_factor != 0 || nodes_.active_hosts() < nodes_.size());
  for (const auto node : replicas_[partition]) {
    if (sign > 0)
      partitions_of_[node].push_back(partition);
    else
      std::erase(partitions_of_[node], partition);
    if (is_balanced) nodes_.add_to_total(node, sign);
  }
  if (const auto leader = leader_of(partition); leader != no_node) leaders_[leader] += sign;
}

void group_layout::apply(const replica_change& change) {
  auto& replicas = replicas_[change.partition];
  count(change.partition, -1);
  nodes_.room().book(size_of(change.partition), change.remove, change.add);
  // The new replica takes the rank of the one that it replaces.
  auto position = std::ranges::find(replicas, change.remove);
  if (position != replicas.end()) position = replicas.erase(position);
  if (change.add != no_node) replicas.insert(position, change.add);
  count(change.partition, 1);
}

void group_layout::prefer(const replica_change& change) {
  auto& replicas = replicas_[change.partition];
  const auto position = std::ranges::find(replicas, change.add);
  std::rotate(replicas.begin(), position, position + 1);
  --leaders_[change.remove];
  ++leaders_[change.add];
}

node_index group_layout::leader_of(std::uint32_t partition) const {
  node_index leader = no_node;
  unsigned highest = 0;
  for (const auto node : replicas_[partition]) {
    if (nodes_[node].priority <= highest) continue;
    highest = nodes_[node].priority;
    leader = node;
  }
  return leader;
}

group_layout::violations group_layout::violations_of(node_index node, std::uint32_t partition,
                                                     node_index without) const {
  const auto& facts = nodes_[node];
  violations found{.lacks_preferred_node = !is_preferred(node)};
  for (const auto index : replicas_[partition]) {
    if (index == without) continue;
    const auto& other = nodes_[index];
    if (other.host == facts.host) ++found.on_same_host;
    if (other.zone == facts.zone) ++found.in_same_zone;
    if (is_preferred(index)) found.lacks_preferred_node = false;
  }
  return found;
}

bool group_layout::may_add(std::uint32_t partition, node_index node, room_demand demand) const {
  const auto& replicas = replicas_[partition];
  if (has_user_data_ && nodes_[node].is_witness) {
    // Every majority must include a replica that stores the records.
    const auto is_witness = [this](node_index each) { return nodes_[each].is_witness; };
    if (2 * std::ranges::count_if(replicas, is_witness) >= std::ssize(replicas)) return false;
  }
  if (!nodes_[node].is_available()) return false;

  // A node that still has a part in the partition, such as a retiring replica, cannot join it.
  const bool is_involved = std::ranges::count(replicas, node) > 0 ||
                           group_.partitions[partition].involves(nodes_[node].id);
  if (is_involved) return false;
  return !has_user_data_ || nodes_.room().fits(node, size_of(partition), demand);
}

std::strong_ordering group_layout::compare_load(node_index left, int left_offset, node_index right,
                                                int right_offset) const {
  const auto& a = nodes_[left];
  const auto& b = nodes_[right];
  // From n to n + 1 replicas, n^2 / weight rises by (2n + 1) / weight. From n to n - 1, it falls by
  // (2n - 1) / weight. Cross-multiplying by the weights keeps the comparison in integers.
  const auto compare = [&](std::int64_t on_left, std::int64_t on_right) {
    return (2 * on_left + left_offset) * b.weight <=> (2 * on_right + right_offset) * a.weight;
  };

  // The replicas of this group count first, and those of all groups break a tie.
  if (has_user_data_) {
    const auto in_group =
        compare(std::ssize(partitions_of_[left]), std::ssize(partitions_of_[right]));
    if (std::is_neq(in_group)) return in_group;
  }
  return compare(a.total_replicas, b.total_replicas);
}

node_index group_layout::best_addition(std::uint32_t partition, node_index remove,
                                       room_demand demand) const {
  node_index best = no_node;
  violations best_violations;
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    // Each partition starts at another node, so that ties do not favour the first nodes.
    const node_index node = (partition + i) % nodes_.size();
    const auto found = violations_of(node, partition, remove);
    if (found.on_same_host > 0) continue;
    // Fewer violations win, and then the lower load.
    const bool is_better = best == no_node || found < best_violations ||
                           (found == best_violations &&
                            std::is_lt(compare_load(node, gain_of_replica, best, gain_of_replica)));
    if (!is_better || !may_add(partition, node, demand)) continue;
    best = node;
    best_violations = found;
  }
  return best;
}

std::vector<node_index> group_layout::removal_order(std::uint32_t partition) const {
  const auto rank = [&](node_index node) {
    const auto found = violations_of(node, partition, node);
    return std::tuple{found.on_same_host, !nodes_[node].is_present, found.in_same_zone};
  };
  const auto is_eligible = std::bind_front(&group_layout::is_preferred, this);
  // Among equal replicas, the last in the order of preference is removed first.
  std::vector<node_index> order{replicas_[partition].rbegin(), replicas_[partition].rend()};
  // The only node with the needed priority must stay.
  if (priority_needed_ > 0 && std::ranges::count_if(order, is_eligible) == 1)
    std::erase_if(order, is_eligible);

  // Replicas that violate a rule or are absent come first, and then those on the fullest nodes.
  std::ranges::stable_sort(order, [&](node_index left, node_index right) {
    if (rank(left) != rank(right)) return rank(left) > rank(right);
    return has_user_data_ &&
           std::is_gt(compare_load(left, loss_of_replica, right, loss_of_replica));
  });
  return order;
}

std::optional<replica_change> group_layout::find_rule_repair(std::uint32_t partition) const {
  if (is_frozen_[partition]) return std::nullopt;
  // Most partitions violate no rule, which these checks find out without a search.
  const auto& replicas = replicas_[partition];
  const bool lacks_preferred_node =
      priority_needed_ > 0 &&
      std::ranges::none_of(replicas, std::bind_front(&group_layout::is_preferred, this));
  if (!lacks_preferred_node && (nodes_.is_flat() || replicas.size() >= nodes_.size()))
    return std::nullopt;
  std::vector<std::size_t> in_zone(nodes_.zone_count());
  for (const auto node : replicas) ++in_zone[nodes_[node].zone];
  const auto [fewest, most] = std::ranges::minmax(in_zone);
  const bool is_spread = most <= fewest + 1;
  const auto shares_host = [&](node_index node) {
    return violations_of(node, partition, node).on_same_host > 0;
  };
  if (is_spread && !lacks_preferred_node && std::ranges::none_of(replicas, shares_host))
    return std::nullopt;

  // Look for a replica whose replacement has fewer violations, in the order of removal. That order
  // omits the only node with the needed priority, which is the leader, so that node is tried last.
  auto order = removal_order(partition);
  if (order.size() < replicas.size()) order.push_back(leader_of(partition));
  for (const auto remove : order) {
    const auto add = best_addition(partition, remove);
    if (add != no_node &&
        violations_of(add, partition, remove) < violations_of(remove, partition, remove))
      return replica_change{partition, add, remove};
  }
  return std::nullopt;
}

std::optional<replica_change> group_layout::find_relief(node_index source) const {
  std::optional<replica_change> best;
  for (const auto partition : partitions_of_[source]) {
    // Only a partition that is larger than the best one so far is of interest.
    if (is_frozen_[partition] ||
        size_of(partition).data <= (best ? size_of(best->partition).data : 0))
      continue;
    const auto add = best_addition(partition, source, room_demand::ample);
    if (add != no_node && !nodes_[add].is_witness &&
        violations_of(add, partition, source) <= violations_of(source, partition, source))
      best = {partition, add, source};
  }
  return best;
}

std::vector<bool> group_layout::zones_open_to(node_index source) const {
  const auto own_zone = nodes_[source].zone;
  std::vector<bool> is_open(nodes_.zone_count());
  is_open[own_zone] = true;
  std::vector<std::size_t> in_zone;
  for (const auto partition : partitions_of_[source]) {
    in_zone.assign(nodes_.zone_count(), 0);
    for (const auto node : replicas_[partition]) ++in_zone[nodes_[node].zone];
    // A replica may move only to a zone that has fewer replicas of its partition.
    for (std::size_t zone = 0; zone < in_zone.size(); ++zone)
      if (in_zone[zone] < in_zone[own_zone]) is_open[zone] = true;
  }
  return is_open;
}

std::optional<replica_change> group_layout::find_change_from(
    node_index source, const std::vector<node_index>& targets) const {
  std::vector<bool> is_open;
  for (const auto target : targets) {
    // The targets are sorted by load. If this one would not lower the imbalance, none will.
    if (std::is_lteq(compare_load(source, loss_of_replica, target, gain_of_replica))) break;
    // The open zones are costly to compute, and are needed only for a target in another zone.
    if (nodes_[target].zone != nodes_[source].zone) {
      if (is_open.empty()) is_open = zones_open_to(source);
      if (!is_open[nodes_[target].zone]) continue;
    }

    // Take the first replica that can move without a further violation.
    for (const auto partition : partitions_of_[source]) {
      if (is_frozen_[partition]) continue;
      const auto found = violations_of(target, partition, source);
      if (found.on_same_host == 0 && found <= violations_of(source, partition, source) &&
          may_add(partition, target, room_demand::ample))
        return replica_change{partition, target, source};
    }
  }
  return std::nullopt;
}

std::optional<replica_change> group_layout::find_balancing_change() const {
  if (!has_user_data_) return std::nullopt;

  // Try the fullest nodes as sources, and the emptiest nodes as targets.
  std::vector<node_index> sources;
  for (node_index node = 0; node < nodes_.size(); ++node)
    if (nodes_[node].is_available()) sources.push_back(node);
  auto targets = sources;
  std::ranges::stable_sort(sources, [this](node_index left, node_index right) {
    return std::is_gt(compare_load(left, loss_of_replica, right, loss_of_replica));
  });
  std::ranges::stable_sort(targets, [this](node_index left, node_index right) {
    return std::is_lt(compare_load(left, gain_of_replica, right, gain_of_replica));
  });
  // A node that has all partitions can take no more.
  std::erase_if(
      targets, [this](node_index node) { return partitions_of_[node].size() == replicas_.size(); });
  for (const auto source : sources)
    if (auto found = find_change_from(source, targets)) return found;
  return std::nullopt;
}

std::optional<replica_change> group_layout::find_better_leader(std::uint32_t partition) const {
  // The order of the replicas matters if the first one leads. It also matters in a multi-writer
  // partition that is not on all nodes, whose first replica executes the requests of the nodes
  // without a replica.
  const bool ranks_matter = has_leaders_ || (has_user_data_ && group_.replication_factor != 0);
  if (!ranks_matter || replicas_.size() == 1 || is_frozen_[partition]) return std::nullopt;
  const auto leader = leader_of(partition);
  if (leader == no_node || !nodes_[leader].is_available()) return std::nullopt;

  // Compare as for replicas: what the leader's node would shed, against what another node would
  // gain, both by weight.
  auto best = leader;
  auto best_load = 2 * leaders_[leader] - 1;
  for (const auto node : replicas_[partition]) {
    const auto& facts = nodes_[node];
    const auto load = 2 * leaders_[node] + 1;
    const bool is_eligible = facts.is_available() && facts.priority == nodes_[leader].priority;
    const bool is_less_loaded = load * nodes_[best].weight < best_load * facts.weight;
    if (!is_eligible || !is_less_loaded) continue;
    best = node;
    best_load = load;
  }
  if (best == leader) return std::nullopt;
  return replica_change{partition, best, leader};
}

}  // namespace understudy::metadata
