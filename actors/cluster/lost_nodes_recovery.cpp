#include "actors/cluster/lost_nodes_recovery.hpp"

#include "runtime/cluster/recovery_marks.hpp"
#include "runtime/cluster/view_codec.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy {

result<lost_nodes_recovery> lost_nodes_recovery::prepare(stopped_node node,
                                                         const std::vector<std::string>& lost) {
  auto stored = node.stored_view();
  if (!stored) return stored.error();
  const auto former = read_recovery_mark(node.storage(), recovery_mark::former_member);
  if (!former) return former.error();
  if (*former) return failure{errc::invalid_input, **former};
  if (stored->find(node.id()) == nullptr)
    return failure{errc::invalid_input,
                   node.name() + " has not stored a cluster view: recover another node"};
  const auto unfinished = read_recovery_mark(node.storage(), recovery_mark::unfinished);
  if (!unfinished) return unfinished.error();

  lost_nodes_recovery plan{std::move(node), std::move(*stored)};
  auto step = plan.resolve_names(lost);
  if (step) step = plan.plan_view();
  if (step) step = plan.plan_raft_group(stopped_node::metadata_settings(), 0);
  for (const auto& each : plan.node_.services())
    if (each.replication == replication_pattern::leader_follower)
      for (std::uint32_t i = 0; step && i < each.partitions; ++i)
        step = plan.plan_raft_group(each, i);
  if (!step) return step.error();
  if (plan.changes_view() || !plan.groups_to_force_.empty() || *unfinished) return plan;
  return failure{errc::invalid_input,
                 plan.node_.name() +
                     " has no group that lacks a majority: start the node, and run "
                     "`nodes remove` for each lost node"};
}

status lost_nodes_recovery::resolve_names(const std::vector<std::string>& lost) {
  for (const auto& name : lost) {
    if (name == node_.name())
      return failure{errc::invalid_input, "--lost names " + name +
                                              " itself; name only the nodes "
                                              "whose data will not return"};
    if (!stored_.find(node_id_of(name)) && std::ranges::count(stored_.removed_nodes, name) == 0)
      return failure{errc::invalid_input,
                     "the cluster has no node \"" + name + "\"; `status` shows the names"};
    loss_.lost.insert(node_id_of(name));
  }
  return done{};
}

std::string lost_nodes_recovery::names_of(const std::vector<node_id>& nodes) const {
  std::vector<std::string> names;
  for (const auto node : nodes)
    if (const auto* found = stored_.find(node)) names.push_back(found->name);
  return fmt::format("{}", fmt::join(names, ", "));
}

status lost_nodes_recovery::plan_view() {
  std::vector<std::pair<std::string, std::uint32_t>> affected;
  for (const auto& [name, group] : stored_.placements)
    for (std::uint32_t i = 0; i < group.partitions.size(); ++i)
      if (metadata::has_lost_majority(group.partitions[i], loss_)) affected.emplace_back(name, i);
  if (affected.empty()) return done{};
  if (const auto first = metadata::recovery_coordinator(stored_, loss_); first != node_.id())
    return failure{errc::invalid_input,
                   fmt::format("the recovery must begin on {0}: start {1} again, and run this "
                               "command on {0}",
                               names_of({first}), node_.name())};
  next_ = metadata::view_without_lost_majorities(stored_, loss_);
  for (const auto& [name, partition] : affected) describe_change(name, partition);
  description_.emplace_back(
      "All other partitions have a majority, and lose no write that a quorum has acknowledged.");
  return done{};
}

void lost_nodes_recovery::describe_change(const std::string& group, std::uint32_t partition) {
  const auto& placement = next_.placements.at(group);
  const auto& replicas = placement.partitions[partition].replicas;
  std::string outcome = "continues on " + names_of(replicas) + ".";
  if (group == metadata_group_name)
    outcome += " Joins, drains and tokens that no surviving node has seen are undone.";
  else if (placement.kind == group_kind::lease)
    outcome += " The lost nodes must stay off, or two nodes may hold the lease.";
  else if (!stored_.find_assignment(group, partition)->involves(replicas.front()))
    outcome = "has no surviving replica. ALL RECORDS ARE LOST.";
  else
    outcome += " ALL WRITES THAT HAVE NOT ARRIVED THERE ARE LOST, even if they were acknowledged.";
  const partition_id id{partition, static_cast<std::uint32_t>(placement.partitions.size())};
  description_.push_back(
      (group == metadata_group_name ? "The metadata group" : group_name(group, id)) + " " +
      outcome);
}

status lost_nodes_recovery::plan_raft_group(const service_config& settings,
                                            std::uint32_t partition) {
  const auto* assigned = next_.find_assignment(settings.name, partition);
  if (assigned == nullptr || !metadata::is_sole_replica(*assigned, node_.id())) return done{};
  const auto found = node_.inspect_raft_replica(next_, settings, partition);
  if (!found) return found.error();
  const auto& members = (*found).members;
  const auto is_assigned = [assigned](const raft::group_member& each) {
    return assigned->involves(each.node);
  };
  if (!members.empty() && std::ranges::all_of(members, is_assigned) && !(*found).is_recovering)
    return done{};
  groups_to_force_.emplace_back(settings, partition);
  if (settings.name == metadata_group_name) return done{};
  auto sentence = node_.describe_raft_replica(settings, partition, *found);
  if (!sentence) return sentence.error();
  description_.push_back(std::move(*sentence));
  return done{};
}

std::vector<std::string> lost_nodes_recovery::next_steps() const {
  std::vector<std::string> steps{"Start " + node_.name() + "."};
  std::set<node_id> others;
  for (const auto& [name, group] : next_.placements)
    for (const auto& each : group.partitions)
      if (group.kind == group_kind::raft &&
          each.version == first_view_version(next_.generation()) &&
          each.replicas.front() != node_.id())
        others.insert(each.replicas.front());
  if (!others.empty())
    steps.push_back(
        "Then stop each of these nodes in turn, run this command with the same --lost "
        "on that node, and start the node again: " +
        names_of({others.begin(), others.end()}) + ".");
  steps.emplace_back(
      "The cluster rebuilds the missing replicas and removes the lost nodes. If too few nodes "
      "remain for `replicas`, add nodes with `run --join`.");
  return steps;
}

status lost_nodes_recovery::run() const {
  return node_.run_marked([this] {
    auto step = changes_view() ? store_view(node_.storage(), next_) : status{done{}};
    for (const auto& [settings, partition] : groups_to_force_)
      if (step) step = node_.force_raft_group(next_, settings, partition);
    return step;
  });
}

}  // namespace understudy
