// The detector tells three problems apart, from the most to the least serious:
//
// | problem | meaning | found by | kept in |
// |---|---|---|---|
// | QUORUM_LOST | too many voters have lost data | evaluate() | `reason_` |
// | CANNOT_COMMIT | a leader exists, but commits nothing | check_followers() | `commit_obstacle_` |
// | NO_QUORUM | too few voters answer a candidate | poll_voters() | `unreachable_` |
#include "actors/replication/leader_follower/recovery/quorum_loss_detector.hpp"

#include "actors/replication/leader_follower/election/vote_messages.hpp"
#include "actors/replication/leader_follower/leader.hpp"
#include "actors/replication/leader_follower/log/replicator.hpp"

#include <utility>

namespace understudy::raft {

namespace {

/// An election may fail once or twice without any deeper cause.
constexpr std::uint64_t attempts_before_poll = 3;
/// How long a quorum loss must last before being reported. Replicas that lost only unsynced entries
/// are readmitted within this time.
constexpr duration report_delay = std::chrono::seconds{5};

std::string join_member_names(const role_base& self, const std::set<node_id>& nodes) {
  std::string names;
  for (const auto& member : self.configuration().members())
    if (nodes.contains(member.node)) names += (names.empty() ? "" : ", ") + member.name;
  return names;
}

std::string quorum_loss_text(const role_base& self, const std::set<node_id>& recovering) {
  return self.group().name + " has lost its quorum: " + join_member_names(self, recovering) +
         " lost their disks or unsynced writes";
}

/// Returns why the follower `f` acknowledges no entries.
std::string describe_obstacle(leader_actor* self, const tracked_follower& f, bool is_silent) {
  const auto name = self->name_of(f.node);
  if (f.disk.is_recovering()) return name + " is recovering";
  if (is_silent) return name + " does not reply";
  if (f.disk.is_full()) return "the disk of " + name + " is full";
  return name + " stores no entries";
}

/// Names the voters that keep `self` from committing, each with the cause.
std::string describe_followers(leader_actor* self) {
  std::string text;
  for (const auto& f : self->state.followers) {
    const bool lags = f.progress.match() <= self->store().commit &&
                      self->store().commit < self->log().last_index();
    const bool is_silent = replicator::is_silent(self, f);
    const bool is_obstacle = lags || is_silent || f.disk.is_recovering();
    if (!f.is_voter() || !is_obstacle) continue;
    if (!text.empty()) text += ", ";
    text += describe_obstacle(self, f, is_silent);
  }

  // If no follower is to blame, the leader's own disk is.
  return text.empty() ? "the disk of " + self->node().name + " stores no entries" : text;
}

}  // namespace

void quorum_loss_detector::evaluate(const role_base& self, std::size_t needed) {
  // With enough intact voters, the others recover without help.
  if (recovering_.empty() || recovering_.size() + needed <= self.configuration().voter_count()) {
    lost_since_.reset();
    reason_.clear();
    return;
  }

  // Report the loss once, when it has lasted.
  if (!lost_since_) lost_since_ = self.now();
  if (!reason_.empty() || self.now() - *lost_since_ < report_delay) return;
  reason_ = quorum_loss_text(self, recovering_);
  self.node().ports.log->write(self.group().node_event_severity(),
                               reason_ +
                                   ". Restore these disks. If the disks are permanently lost, run "
                                   "`recover` (docs/operate/recovery.md)");
}

void quorum_loss_detector::check_followers(leader_actor* self) {
  // Count the voters that have not lost data. One that has kept its votes needs no operator,
  // because any leader can readmit it.
  const auto voters = self->configuration().voter_count();
  auto counting = voters;
  std::size_t silent = 0;
  recovering_.clear();
  for (const auto& f : self->state.followers) {
    if (!f.is_voter()) continue;
    if (f.disk.is_recovering()) {
      --counting;
      if (!f.disk.has_intact_votes()) recovering_.insert(f.node);
    } else if (replicator::is_silent(self, f)) {
      ++silent;
    }
  }

  // Normally, silent voters need no report, because a leader steps down if a majority is silent.
  // But suppose that b is recovering and c is silent. The replies of b then keep the leader a in
  // office, although a can neither commit nor admit b. So count the silent voters out in that case.
  if (counting < voters) counting -= silent;

  // A leader can readmit followers only after a commit in its epoch, which takes a majority.
  const bool has_committed = self->store().commit >= self->state.epoch_start_index;
  evaluate(*self, has_committed ? rules::admission_quorum(voters) : rules::majority(voters));

  // Tell the clients whenever the obstacle appears, changes or disappears.
  const bool is_stuck = track_commits(*self);
  const auto announced = std::exchange(commit_obstacle_, {});
  if (counting < rules::majority(voters) || is_stuck)
    commit_obstacle_ = self->group().name + " cannot commit: " + describe_followers(self);
  if (commit_obstacle_ != announced) self->announce_leader(self->node().id, commit_obstacle_);
}

bool quorum_loss_detector::track_commits(const role_base& self) {
  const auto commit = self.store().commit;
  const bool has_waiting_entries = commit < self.store().log->last_index();
  if (commit != commit_ || !has_waiting_entries) committed_at_.reset();
  commit_ = commit;

  if (!committed_at_ && has_waiting_entries) committed_at_ = self.now();
  return committed_at_ && self.now() - *committed_at_ >= report_delay;
}

void quorum_loss_detector::poll_voters(role_base& self, std::uint64_t attempt) {
  if (attempt < attempts_before_poll) return;

  // The voters that have not answered the previous poll are unreachable.
  unreachable_.clear();
  if (polled_) {
    for (const auto voter : self.configuration().voters())
      if (voter != self.node().id && !responded_.contains(voter)) unreachable_.insert(voter);
  }

  polled_ = true;
  responded_.clear();
  self.broadcast<message::RecoveryStateRequest>(
      self.configuration().voters(), [&self](message::RecoveryStateRequest::Builder request) {
        request.setDiskId(self.store().recovery.disk_id);
      });
}

void quorum_loss_detector::handle_reply(const role_base& self,
                                        message::RecoveryStateReply::Reader reply,
                                        const sender& from) {
  const auto peer_state = read_recovery_state(reply);
  if (!peer_state || !self.configuration().is_voter(from.node)) return;
  // The request may date from before this node lost its disk.
  if (reply.getRequesterDiskId() != self.store().recovery.disk_id) return;

  responded_.insert(from.node);
  unreachable_.erase(from.node);
  if (peer_state->counts_for_quorum())
    recovering_.erase(from.node);
  else
    recovering_.insert(from.node);
  evaluate(self, rules::majority(self.configuration().voter_count()));
}

condition_cause quorum_loss_detector::problem(const role_base& self) const {
  if (!reason_.empty()) return condition_cause::QUORUM_LOST;
  if (cannot_commit()) return condition_cause::CANNOT_COMMIT;
  const auto voters = self.configuration().voter_count();
  return unreachable_.size() + rules::majority(voters) > voters ? condition_cause::NO_QUORUM
                                                                : condition_cause::NONE;
}

void quorum_loss_detector::fill_status(const role_base& self,
                                       message::ServiceStatus::Builder status) const {
  const auto voters = self.configuration().voter_count();
  const auto needed = rules::majority(voters);
  status.setCannotCommit(cannot_commit());
  status.setQuorumLost(!reason_.empty());
  if (!reason_.empty()) return status.setReason(reason_);
  if (cannot_commit()) return status.setReason(commit_obstacle_);
  if (problem(self) != condition_cause::NO_QUORUM) return;
  status.setReason(self.group().name + " has no leader: " + join_member_names(self, unreachable_) +
                   (unreachable_.size() == 1 ? " is" : " are") + " unreachable, and " +
                   std::to_string(needed) + " of " + std::to_string(voters) + " nodes are needed");
}

}  // namespace understudy::raft
