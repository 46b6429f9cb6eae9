// The role polls until it can decide:
// 1. poll_members() asks the peers for their recovery states, once per heartbeat interval.
// 2. After each reply, try_decide() asks bootstrap_poll what the replies allow.
// 3. finish_bootstrap() stores the result, as a full member or as a recovering replica, and starts
//    the follower role.
#include "actors/replication/leader_follower/membership/bootstrap.hpp"

#include "actors/replication/leader_follower/election/vote_messages.hpp"
#include "actors/replication/leader_follower/membership/move_rules.hpp"
#include "actors/replication/leader_follower/reads/follower_reads.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/core/ensure.hpp"

namespace understudy::raft {

namespace {

using namespace std::chrono_literals;

constexpr duration warning_interval = 3s;

void handle_recovery_state_reply(bootstrap_actor* self, message::RecoveryStateReply::Reader reply,
                                 const sender& from);
void redirect_request(bootstrap_actor* self, const frame& f, const sender& from);
void add_bootstrap_status(bootstrap_actor* self, message::ServiceStatus::Builder status);
void poll_members(bootstrap_actor* self);

}  // namespace

caf::behavior bootstrap(bootstrap_actor* self) {
  self->attach_log();
  self->announce_leader({});
  self->state.poll = bootstrap_poll{{self->node().id, self->store().recovery.disk_id}};
  self->state.last_warning_at = self->now();

  dispatch_table table{{
      on<message::RecoveryStateReply>(std::bind_front(handle_recovery_state_reply, self)),
      on_frame<message::SubmitBatch>(std::bind_front(redirect_request, self)),
      on_frame<message::OpenSession>(std::bind_front(redirect_request, self)),
  }};
  auto behavior = self->serve_role(std::move(table),
                                   {.on_status = std::bind_front(add_bootstrap_status, self)});

  // The first poll may end the role at once, so it comes last.
  poll_members(self);
  return behavior;
}

void bootstrap_state::check_invariants(const replica_store& store) const {
  if (!decided) ensure(!store.recovery.can_vote());
  ensure(store.commit.is_none(), store.commit.value);
}

namespace {

void try_decide(bootstrap_actor* self);
void send_poll(bootstrap_actor* self);
std::string describe_wait(bootstrap_actor* self);
void warn_still_waiting(bootstrap_actor* self);

void handle_recovery_state_reply(bootstrap_actor* self, message::RecoveryStateReply::Reader reply,
                                 const sender& from) {
  auto reported = read_recovery_state(reply);
  if (!reported) return;
  self->state.poll.on_reply(from.node, reply.getRequesterDiskId(), std::move(*reported));
  try_decide(self);
}

/// A replica without data can serve no request.
void redirect_request(bootstrap_actor* self, const frame& f, const sender& from) {
  if (!try_proxy(*self, f, from)) redirect(*self, f, from, {});
}

void add_bootstrap_status(bootstrap_actor* self, message::ServiceStatus::Builder status) {
  if (!self->state.wait_reason.empty()) status.setReason(self->state.wait_reason);
}

/// Polls the peers once per heartbeat interval, until there is a decision.
void poll_members(bootstrap_actor* self) {
  try_decide(self);  // The view may have changed.
  if (self->state.decided || self->is_ending()) return;
  send_poll(self);

  // Tell the clients, and now and then the operator, what the replica waits for.
  if (auto reason = describe_wait(self); reason != self->state.wait_reason) {
    self->state.wait_reason = std::move(reason);
    self->announce_leader({}, self->state.wait_reason);
  }
  if (self->now() - self->state.last_warning_at > warning_interval) warn_still_waiting(self);
  self->after(duration{self->node().timing.leader_heartbeat}, [self] { poll_members(self); });
}

void join_existing_group(bootstrap_actor* self);
void finish_bootstrap(bootstrap_actor* self, recovery_kind kind,
                      std::vector<initial_member> initial_members);
void report_bootstrap(bootstrap_actor* self);

/// Takes the step that the replies so far allow.
void try_decide(bootstrap_actor* self) {
  auto& s = self->state;
  if (s.decided || self->is_ending()) return;
  auto step = s.poll.next_step(self->group().assignment_or_all_nodes());
  switch (step.what) {
    case bootstrap_decision::action::wait: return;
    case bootstrap_decision::action::confirm:
      s.poll.begin_confirmation(self->node().ports.random->next());
      return send_poll(self);
    case bootstrap_decision::action::recover: return join_existing_group(self);
    case bootstrap_decision::action::create:
      // Creating a group that is known to have data would present its loss as a clean start.
      if (self->group().existing) return;
      [[fallthrough]];
    case bootstrap_decision::action::join:
      report_bootstrap(self);
      return finish_bootstrap(self, recovery_kind::member, std::move(step.initial_members));
  }
}

/// Starts the replica as recovering, in a group that exists without this data directory.
void join_existing_group(bootstrap_actor* self) {
  const auto assigned = self->group().assignment_or_all_nodes();
  const auto& node = self->node();

  // A replica that a move has added is expected to be empty. Any other one has lost its disk. The
  // first version of an assignment is 1, so a later `since` means that a move has added the node.
  const bool was_added = assigned.since(node.id) != 1;
  const bool is_moving =
      rules::is_joining(assigned, node.id) || rules::is_retiring(assigned, node.id);
  if (!was_added || !is_moving) {
    coverage_mark(coverage_point::disk_lost);
    node.ports.log->write(self->group().node_event_severity(),
                          node.name +
                              " has an empty data directory although the group exists: it does "
                              "not vote until it has caught up");
  }
  finish_bootstrap(self, recovery_kind::recovering, {});
}

/// Stores the result of the poll, and then becomes a follower.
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

/// Returns the nodes that may have data of the group according to the cluster view.
std::vector<node_id> assigned_nodes(bootstrap_actor* self) {
  return self->group().assignment_or_all_nodes().involved_nodes();
}

void send_poll(bootstrap_actor* self) {
  self->broadcast<message::RecoveryStateRequest>(
      assigned_nodes(self), [self](message::RecoveryStateRequest::Builder request) {
        request.setDiskId(self->state.poll.id());
      });
}

/// Returns the reason why the group has not bootstrapped yet. A new group is indistinguishable from
/// a group that has lost all disks.
std::string describe_wait(bootstrap_actor* self) {
  const auto assigned = self->group().assignment_or_all_nodes();
  const auto missing = names_of(self->node(), self->state.poll.missing_peers(assigned));
  if (missing.empty()) return no_data_text(self->group().service.name());
  return assigned.is_bootstrapped
             ? waiting_for_nodes_text(missing, "the replica is empty although the group exists")
             : waiting_for_nodes_text(missing);
}

void warn_still_waiting(bootstrap_actor* self) {
  self->state.last_warning_at = self->now();
  self->node().ports.log->write(self->group().node_event_severity(),
                                self->node().name + ": " + self->state.wait_reason);
}

/// Logs that the group starts empty. Every member reaches this point, so only the first assigned
/// node logs an operator event.
void report_bootstrap(bootstrap_actor* self) {
  if (self->group().assignment_or_all_nodes().is_bootstrapped) return;
  const auto& node = self->node();
  node.ports.log->write(assigned_nodes(self).front() == node.id
                            ? self->group().node_event_severity()
                            : severity::info,
                        starts_empty_text(self->group().service.name()));
}

}  // namespace

}  // namespace understudy::raft
