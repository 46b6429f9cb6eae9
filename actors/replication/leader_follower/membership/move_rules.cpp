#include "actors/replication/leader_follower/membership/move_rules.hpp"

#include <algorithm>
#include <optional>

namespace understudy::raft::rules {

namespace {

using move_action = raft_move_decision::action;

/// Returns the next step that makes a voter of each joining node, and of each other replica.
std::optional<raft_move_decision> next_addition(const assignment& target,
                                                const group_configuration& latest) {
  auto wanted = target.joining;
  wanted.insert(wanted.end(), target.replicas.begin(), target.replicas.end());
  for (const auto node : wanted) {
    if (latest.find(node) == nullptr) return raft_move_decision{move_action::add_learner, node};
    if (!latest.is_voter(node)) return raft_move_decision{move_action::promote, node};
  }
  return std::nullopt;
}

/// Returns the next step that removes a member. The order is:
/// 1. Members that the assignment does not mention, which a disk rollback has brought back. Their
///    replicas no longer run, so the group may have no quorum once the retiring nodes are gone.
/// 2. The retiring nodes other than the leader.
/// 3. The leader, which must hand over first.
std::optional<raft_move_decision> next_removal(const assignment& target,
                                               const group_configuration& latest, node_id leader) {
  for (const auto node : latest.nodes())
    if (node != leader && !target.involves(node))
      return raft_move_decision{move_action::remove, node};
  for (const auto node : target.retiring)
    if (node != leader && latest.find(node) != nullptr)
      return raft_move_decision{move_action::remove, node};
  if (is_retiring(target, leader)) return raft_move_decision{move_action::hand_over, leader};
  return std::nullopt;
}

/// Returns the next step for a group that has no move, but other members than the view assigns.
std::optional<raft_move_decision> next_correction(const assignment& target,
                                                  const group_configuration& latest) {
  if (target.is_moving() || target.version < latest.assignment_version()) return std::nullopt;
  if (const auto step = next_addition(target, latest)) return step;
  for (const auto node : latest.nodes())
    if (!target.involves(node)) return raft_move_decision{move_action::remove, node};
  return std::nullopt;
}

}  // namespace

raft_move_decision next_move_step(const assignment& target, const group_configuration& latest,
                                  const raft_move_context& context) {
  // If there is no move, but the members differ from the assignment, correct them.
  if (const auto step = next_correction(target, latest)) return *step;

  // Act only in the step of a move that changes the members, and never on an outdated assignment.
  if (target.step != move_phase::switching) return {};
  if (target.version < latest.assignment_version()) return {};

  // Add before removing, so that the group never has fewer copies than it should.
  if (const auto step = next_addition(target, latest)) return *step;
  if (const auto step = next_removal(target, latest, context.leader)) return *step;

  // The members are final. The move ends once they are committed with the assignment's version.
  if (latest.assignment_version() < target.version) return {move_action::record_version};
  if (latest.index() > context.commit) return {move_action::await_commit};
  return {move_action::report_done};
}

assignment without_removed_nodes(assignment target, const group_configuration& latest,
                                 const std::function<bool(node_id)>& is_removed) {
  if (!target.is_moving()) return target;
  const auto is_witness = [&](node_id node) {
    return latest.find(node) != nullptr && latest.find(node)->kind == member_kind::witness;
  };

  // Iterate over a copy, because the loop erases from the list.
  for (const auto node : std::vector{target.replicas}) {
    // Keep a full voter if witnesses would be the majority without it.
    const bool stores_and_votes = latest.is_voter(node) && !is_witness(node);
    const auto witnesses = std::ranges::count_if(target.replicas, is_witness);
    const bool is_needed = stores_and_votes && 2 * witnesses >= std::ssize(target.replicas);
    if (is_removed(node) && !is_needed) std::erase(target.replicas, node);
  }
  return target;
}

bool differs_from_assignment(const assignment& target, const group_configuration& latest) {
  return next_correction(target, latest).has_value();
}

bool is_joining(const assignment& target, node_id node) {
  return std::ranges::count(target.joining, node) > 0;
}

bool is_retiring(const assignment& target, node_id node) {
  return std::ranges::count(target.retiring, node) > 0;
}

std::vector<node_id> initial_replicas(const assignment& target) {
  // An initial replica has been assigned since version 1.
  auto nodes = target.involved_nodes();
  std::erase_if(nodes,
                [&](node_id node) { return target.is_bootstrapped || target.since(node) > 1; });
  return nodes;
}

}  // namespace understudy::raft::rules
