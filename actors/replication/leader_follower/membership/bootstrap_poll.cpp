#include "actors/replication/leader_follower/membership/bootstrap_poll.hpp"

#include "actors/replication/leader_follower/membership/move_rules.hpp"

#include <algorithm>

namespace understudy::raft {

namespace {

using bootstrap_action = bootstrap_decision::action;

/// Returns true if `node` has been a replica since the first version of the assignment, and no
/// forced recovery has replaced the members.
bool may_be_initial_member(const assignment& assigned, node_id node) {
  return assigned.involves(node) && assigned.since(node) == 1 && assigned.recoveries == 0;
}

}  // namespace

void bootstrap_poll::on_reply(node_id peer, std::uint64_t poll_id, recovery_state reported) {
  // The first poll carries the local disk id, and the second one a random id. Drop other replies.
  if (poll_id != id() && poll_id != local_.disk_id) return;

  // Only a reply to the second poll that repeats the peer's earlier state confirms that state.
  const auto known = peer_states_.find(peer);
  const bool is_unchanged = known != peer_states_.end() && known->second.kind == reported.kind &&
                            known->second.disk_id == reported.disk_id;
  if (!is_unchanged)
    confirmation_.reset();
  else if (confirmation_ && poll_id == confirmation_->id)
    confirmation_->repliers.insert(peer);
  peer_states_[peer] = std::move(reported);
}

std::vector<node_id> bootstrap_poll::missing_peers(const assignment& assigned) const {
  auto nodes = assigned.involved_nodes();
  std::erase_if(nodes, [&](node_id node) {
    if (node == local_.node) return true;
    return confirmation_ ? confirmation_->repliers.contains(node) : peer_states_.contains(node);
  });
  return nodes;
}

bootstrap_decision bootstrap_poll::next_step(const assignment& assigned) const {
  if (!may_be_initial_member(assigned, local_.node)) return {bootstrap_action::recover};
  if (auto step = decide_by_one_reply(assigned); step.what != bootstrap_action::wait) return step;

  // Only the replies of all nodes, given twice, can show that the group does not exist.
  if (!missing_peers(assigned).empty()) return {bootstrap_action::wait};
  const bool has_peers = assigned.involved_nodes().size() > 1;
  if (has_peers && !confirmation_) return {bootstrap_action::confirm};
  return decide_by_all_replies(assigned);
}

bootstrap_decision bootstrap_poll::decide_by_one_reply(const assignment& assigned) const {
  bool has_voter = false;
  for (const auto& [peer, state] : peer_states_) {
    if (!assigned.involves(peer)) continue;
    // The list also counts if the peer is recovering, as after a power failure.
    if (std::ranges::count(state.initial_members, local_) > 0)
      return {bootstrap_action::join, state.initial_members};
    if (state.can_vote()) has_voter = true;
  }

  // A voter proves that the group exists, and no peer lists this directory as a member.
  if (!has_voter) return {bootstrap_action::wait};
  return {bootstrap_action::recover};
}

bootstrap_decision bootstrap_poll::decide_by_all_replies(const assignment& assigned) const {
  const auto creators = rules::initial_replicas(assigned);
  if (creators.empty()) return {bootstrap_action::recover};

  // The group is new only if all of its initial replicas are empty.
  std::vector members{local_};
  for (const auto& [peer, state] : peer_states_) {
    // A node that a move has added starts as recovering even if the group was never created.
    if (std::ranges::count(creators, peer) == 0) continue;
    if (state.kind != recovery_kind::fresh) return {bootstrap_action::recover};
    members.push_back({peer, state.disk_id});
  }
  return {bootstrap_action::create, std::move(members)};
}

}  // namespace understudy::raft
