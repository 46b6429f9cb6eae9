#include "actors/leader_follower/membership/bootstrap.hpp"

#include "actors/leader_follower/election/vote_messages.hpp"
#include "actors/leader_follower/membership/move_rules.hpp"
#include "actors/leader_follower/reads/follower_reads.hpp"
#include "runtime/coverage.hpp"
#include "runtime/ensure.hpp"

#include <algorithm>

namespace understudy::raft {

namespace {

using namespace std::chrono_literals;

constexpr duration warning_interval = 3s;

/// Returns the nodes that may have data of the group according to the cluster view.
std::vector<node_id> assigned_nodes(bootstrap_actor* self) {
  return self->group().assignment_or_all_nodes().involved_nodes();
}

/// Returns the recovery states of the other assigned nodes. A recovering peer normally proves that
/// the group exists. But a node that a move has added, and which is therefore not in `initial`,
/// starts as recovering even if the group was never created. Such a node is reported as fresh until
/// it may vote.
std::map<node_id, recovery_state> assigned_peer_states(bootstrap_actor* self,
                                                       const std::vector<node_id>& initial) {
  std::map<node_id, recovery_state> states;
  for (const auto node : assigned_nodes(self)) {
    const auto found = self->state.peer_states.find(node);
    if (found == self->state.peer_states.end()) continue;
    auto& state = states.insert(*found).first->second;
    if (std::ranges::count(initial, node) == 0 && !state.can_vote())
      state.kind = recovery_kind::fresh;
  }
  return states;
}

/// Returns true if `peer` has replied, also to the confirming poll if there is one.
bool has_replied(const bootstrap_state& s, node_id peer) {
  return s.confirmation ? s.confirmation->repliers.contains(peer) : s.peer_states.contains(peer);
}

void send_poll(bootstrap_actor* self) {
  const auto& confirmation = self->state.confirmation;
  const auto id = confirmation ? confirmation->id : self->store().recovery.disk_id;
  self->broadcast<message::RecoveryStateRequest>(
      assigned_nodes(self),
      [id](message::RecoveryStateRequest::Builder request) { request.setDiskId(id); });
}

/// Returns true if all `peer_states` are confirmed. Starts the confirming poll if there is none.
bool confirm(bootstrap_actor* self, const std::map<node_id, recovery_state>& peer_states) {
  auto& s = self->state;
  if (!s.confirmation && !peer_states.empty()) {
    s.confirmation = {.id = self->node().ports.random->next()};
    send_poll(self);
  }
  return std::ranges::all_of(peer_states,
                             [&](const auto& each) { return has_replied(s, each.first); });
}

/// Returns the reason why the group has not bootstrapped yet. A new group is indistinguishable from
/// a group that has lost all disks.
std::string describe_wait(bootstrap_actor* self) {
  std::vector<std::string> missing;
  for (const auto member : assigned_nodes(self))
    if (member != self->node().id && !has_replied(self->state, member))
      missing.push_back(self->node().name_of(member));
  return missing.empty() ? no_data_text(self->group().service.name())
                         : waiting_for_nodes_text(missing);
}

/// Logs that the group starts empty. Every member reaches this point, so only the first assigned
/// node logs an operator event.
void report_bootstrap(bootstrap_actor* self) {
  const auto& node = self->node();
  node.ports.log->write(assigned_nodes(self).front() == node.id
                            ? self->group().node_event_severity()
                            : severity::info,
                        starts_empty_text(self->group().service.name()));
}

void finish_bootstrap(bootstrap_actor* self, recovery_kind kind,
                      std::vector<initial_member> initial_members) {
  self->state.decided = true;
  auto next = self->store().recovery;
  next.kind = kind;
  if (kind == recovery_kind::member) next.admit();
  next.initial_members = std::move(initial_members);
  persist_recovery_state(self, std::move(next), [self, kind] {
    self->transition_to(role::follower, kind == recovery_kind::member ? "the group was bootstrapped"
                                                                      : "the group already exists");
  });
}

/// Starts the replica as recovering, in a group that exists without this data directory.
void join_existing_group(bootstrap_actor* self) {
  const auto assigned = self->group().assignment_or_all_nodes();
  const auto& node = self->node();
  if (assigned.since(node.id) == 1 ||
      !(rules::is_joining(assigned, node.id) || rules::is_retiring(assigned, node.id))) {
    coverage_mark(coverage_point::disk_lost);
    node.ports.log->write(self->group().node_event_severity(),
                          node.name +
                              " has an empty data directory although the group exists: it does "
                              "not vote until it has caught up");
  }
  finish_bootstrap(self, recovery_kind::recovering, {});
}

void try_decide(bootstrap_actor* self) {
  auto& s = self->state;
  if (s.decided || self->is_ending()) return;
  const auto& recovery = self->store().recovery;
  const auto initial = rules::initial_replicas(self->group().assignment_or_all_nodes());
  if (std::ranges::count(initial, self->node().id) == 0) return join_existing_group(self);
  const auto peer_states = assigned_peer_states(self, initial);
  const bool has_voter =
      std::ranges::any_of(peer_states, [](const auto& each) { return each.second.can_vote(); });
  std::vector<initial_member> initial_members;
  switch (rules::decide_bootstrap(self->node().id, recovery, peer_states,
                                  assigned_nodes(self).size())) {
    case rules::bootstrap_decision::wait: return;
    case rules::bootstrap_decision::recover:
      if (has_voter || confirm(self, peer_states)) join_existing_group(self);
      return;
    case rules::bootstrap_decision::bootstrap:
      if (self->group().existing || !confirm(self, peer_states)) return;
      report_bootstrap(self);
      initial_members.push_back({self->node().id, recovery.disk_id});
      for (const auto& [node, peer_state] : peer_states)
        if (std::ranges::count(initial, node) > 0)
          initial_members.push_back({node, peer_state.disk_id});
      return finish_bootstrap(self, recovery_kind::member, std::move(initial_members));
    case rules::bootstrap_decision::join:
      report_bootstrap(self);
      return finish_bootstrap(self, recovery_kind::member,
                              rules::find_initial_members(self->node().id, recovery, peer_states));
  }
}

void warn_still_waiting(bootstrap_actor* self) {
  self->state.last_warning_at = self->now();
  self->node().ports.log->write(self->group().node_event_severity(),
                                self->node().name + ": " + self->state.wait_reason);
}

void poll_members(bootstrap_actor* self) {
  try_decide(self);  // The view may have changed.
  if (self->state.decided || self->is_ending()) return;
  send_poll(self);
  if (auto reason = describe_wait(self); reason != self->state.wait_reason)
    self->announce_leader({}, self->state.wait_reason = std::move(reason));
  if (self->now() - self->state.last_warning_at > warning_interval) warn_still_waiting(self);
  self->after(duration{self->node().timing.leader_heartbeat}, [self] { poll_members(self); });
}

void handle_recovery_state_reply(bootstrap_actor* self, message::RecoveryStateReply::Reader reply,
                                 const sender& from) {
  auto& s = self->state;
  const bool is_confirmation = s.confirmation && reply.getRequesterDiskId() == s.confirmation->id;
  if (!is_confirmation && reply.getRequesterDiskId() != self->store().recovery.disk_id)
    return;  // The reply is for a previous data directory of this node, or for an abandoned poll.
  auto reported = read_recovery_state(reply);
  if (!reported) return;
  const auto known = s.peer_states.find(from.node);
  if (known == s.peer_states.end() || known->second.kind != reported->kind ||
      known->second.disk_id != reported->disk_id)
    s.confirmation.reset();
  else if (is_confirmation)
    s.confirmation->repliers.insert(from.node);
  s.peer_states[from.node] = std::move(*reported);
  try_decide(self);
}

}  // namespace

void bootstrap_state::check_invariants(const replica_store& store) const {
  if (!decided) ensure(!store.recovery.can_vote());
  ensure(store.commit.is_none(), store.commit.value);
}

caf::behavior bootstrap(bootstrap_actor* self) {
  self->attach_log();
  self->announce_leader({});
  self->state.last_warning_at = self->now();
  auto redirect_request = [self](const frame& f, const sender& from) {
    if (!try_proxy(*self, f, from)) redirect(*self, f, from, {});
  };
  dispatch_table table{{
      on<message::RecoveryStateReply>(std::bind_front(handle_recovery_state_reply, self)),
      on_frame<message::SubmitBatch>(redirect_request),
      on_frame<message::OpenSession>(redirect_request),
  }};
  auto behavior = self->serve_role(std::move(table),
                                   {.on_status = [self](message::ServiceStatus::Builder status) {
                                     if (!self->state.wait_reason.empty())
                                       status.setReason(self->state.wait_reason);
                                   }});
  poll_members(self);
  return behavior;
}

}  // namespace understudy::raft
