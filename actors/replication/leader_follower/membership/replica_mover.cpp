#include "actors/replication/leader_follower/membership/replica_mover.hpp"

#include "actors/replication/leader_follower/leader.hpp"
#include "actors/replication/leader_follower/log/replicator.hpp"
#include "actors/replication/leader_follower/membership/move_rules.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/node/limits/disk_limit.hpp"

#include <algorithm>

namespace understudy::raft::replica_mover {

namespace {

using move_action = raft_move_decision::action;

/// The share of the progress that a snapshot accounts for. The log accounts for the rest.
constexpr std::uint64_t snapshot_share_percent = 90;
/// The progress of a move whose data is copied, but whose members are not final yet.
constexpr std::uint8_t copied_percent = 99;

/// Estimates how much of the group's data `learner` has, for the operator.
std::uint8_t percent_copied(leader_actor* self, const tracked_follower& learner) {
  const auto compacted = self->log().first_index().previous().value;
  const auto match = learner.progress.match().value;

  // The learner is still receiving the snapshot.
  if (match < compacted)
    return static_cast<std::uint8_t>(snapshot_sender::percent_sent(*self, learner.node) *
                                     snapshot_share_percent / 100);

  // The entries in the log account for the rest, or for everything if there is no snapshot.
  const auto base = compacted == 0 ? 0 : snapshot_share_percent;
  const auto entries = std::max<std::uint64_t>(self->log().last_index().value - compacted, 1);
  return static_cast<std::uint8_t>(base + (copied_percent - base) * (match - compacted) / entries);
}

/// Returns true if `node` has reported that its disk has no room for further data.
bool lacks_room(leader_actor* self, node_id node) {
  return !self->node().disk_space->find_shortage({&node, 1}, 0, false).empty();
}

/// Returns why `learner` is not ready for the promotion, or an empty string.
std::string describe_unready(leader_actor* self, const assignment& target,
                             const tracked_follower& learner) {
  const auto name = self->name_of(learner.node);
  const auto& contact = learner.contact;
  if (replicator::is_silent(self, learner))
    return "waiting for " + name + ", which does not reply to the leader " + self->node().name;
  if (learner.disk.is_full()) return "the disk of " + name + " is full";

  // A voter that lags would hold up the commits.
  const bool lacks_configuration = learner.progress.match() < self->configuration().index();
  const bool lags = learner.sync.lag(contact.last_reply_at(), self->now()) >
                    self->group().acknowledge.in_sync_lag;
  if (learner.disk.is_recovering() || lacks_configuration || lags) {
    if (lacks_room(self, learner.node)) return "the disk of " + name + " is full";
    return "copying the records to " + name;
  }

  // Suppose that one move removed d, and this move adds d again. If d has missed both views, d
  // still runs its old replica, which may look caught up. But d deletes that replica when the new
  // view arrives. If d were a voter by then, it would forget its votes and acknowledged entries.
  if (rules::is_joining(target, learner.node) &&
      learner.disk.added_at() != target.since(learner.node))
    return "waiting for " + name + " to replace its former replica";
  return {};
}

/// Requests the membership change of `step`. Returns what the move waits for.
std::string request_change(leader_actor* self, const raft_move_decision& step,
                           conf_change_action action) {
  const auto name = step.node.is_none() ? std::string{} : self->name_of(step.node);
  return self->state.conf_changes.propose({action, name, self->group().is_witness(step.node)});
}

void promote_if_ready(leader_actor* self, const assignment& target, const raft_move_decision& step,
                      move_report& report) {
  const auto& learner = *self->state.find(step.node);
  report.percent = percent_copied(self, learner);
  report.progress = learner.progress.match().value + snapshot_sender::bytes_sent(self, step.node);
  report.detail = describe_unready(self, target, learner);
  if (report.detail.empty())
    report.detail = request_change(self, step, conf_change_action::promote);
}

}  // namespace

void advance(leader_actor* self) {
  const auto& spec = self->group();
  const auto target = spec.current_assignment();
  if (!target || self->is_ending() || !is_moving(*self)) return;

  // A leader whose own removal is in the log steps down after the commit, and leaves the move to
  // its successor.
  if (!self->configuration().is_voter(self->node().id)) return;

  const auto is_removed = [self](node_id node) { return !self->node().has_node(node); };
  const auto& latest = self->configuration();
  const auto step = rules::next_move_step(rules::without_removed_nodes(*target, latest, is_removed),
                                          latest, {self->node().id, self->store().commit});

  // Take the step, and describe it for the controller. Most steps follow the copy of the data, so
  // the progress defaults to `copied_percent`.
  move_report report{.group = spec.service.name(),
                     .partition = spec.partition.index,
                     .assignment_version = target->version,
                     .percent = copied_percent};
  switch (step.what) {
    case move_action::none: return;
    case move_action::add_learner:
      // If the node has left the cluster, the move will be cancelled.
      if (!self->node().has_node(step.node)) return;
      report.percent = 0;
      report.detail = request_change(self, step, conf_change_action::add);
      break;
    case move_action::promote: promote_if_ready(self, *target, step, report); break;
    case move_action::hand_over:
      report.detail = "waiting for a replica that can take over the leadership from " +
                      self->node().name + ": reachable and in sync";
      break;
    case move_action::remove:
      report.detail = request_change(self, step, conf_change_action::remove);
      break;
    case move_action::record_version:
      report.detail = request_change(self, step, conf_change_action::keep);
      break;
    case move_action::await_commit: report.detail = "committing the new members"; break;
    case move_action::report_done:
      report.is_done = true;
      report.percent = 100;
      break;
  }

  // Report only a move. A correction of the members is the leader's own idea, and the controller
  // does not wait for it.
  if (target->is_moving()) report_move(self->node(), std::move(report));
}

bool is_moving(const role_base& self) {
  const auto target = self.group().current_assignment();
  if (!target) return false;
  if (target->is_moving()) return true;

  // The members may also need a correction, but only toward a view that the cluster has committed.
  return rules::differs_from_assignment(*target, self.configuration()) &&
         self.node().view()->generation() > 0;
}

}  // namespace understudy::raft::replica_mover
