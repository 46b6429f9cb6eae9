#include "actors/leader_follower/recovery/quorum_loss_detector.hpp"

#include "actors/leader_follower/election/vote_messages.hpp"

#include <utility>

namespace understudy::raft {

namespace {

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
         ", a majority, lost their disks or unsynced writes. Restore these disks. If the disks "
         "are permanently lost, run `recover` on a node that has the data "
         "(docs/operate/recovery.md)";
}

}  // namespace

void quorum_loss_detector::evaluate(const role_base& self) {
  if (recovering_.size() < rules::majority(self.configuration().voter_count())) {
    lost_since_.reset();
    reason_.clear();
    return;
  }
  if (!lost_since_) lost_since_ = self.now();
  if (!reason_.empty() || self.now() - *lost_since_ < report_delay) return;
  reason_ = quorum_loss_text(self, recovering_);
  self.node().ports.log->write(self.group().node_event_severity(), reason_);
}

void quorum_loss_detector::set_recovering(const role_base& self, std::set<node_id> voters) {
  recovering_ = std::move(voters);
  evaluate(self);
}

void quorum_loss_detector::poll_voters(role_base& self, std::uint64_t attempt) {
  if (attempt < attempts_before_poll) return;
  unreachable_.clear();
  const bool polled_before = std::exchange(polled_, true);
  for (const auto voter : self.configuration().voters())
    if (polled_before && voter != self.node().id && !responded_.contains(voter))
      unreachable_.insert(voter);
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
  if (!peer_state || reply.getRequesterDiskId() != self.store().recovery.disk_id ||
      !self.configuration().is_voter(from.node))
    return;
  responded_.insert(from.node);
  unreachable_.erase(from.node);
  if (peer_state->counts_for_quorum())
    recovering_.erase(from.node);
  else
    recovering_.insert(from.node);
  evaluate(self);
}

std::string quorum_loss_detector::reason(const role_base& self) const {
  const auto voters = self.configuration().voter_count();
  const auto needed = rules::majority(voters);
  if (!reason_.empty() || unreachable_.size() + needed <= voters) return reason_;
  return self.group().name + " has no leader: " + join_member_names(self, unreachable_) +
         (unreachable_.size() == 1 ? " is" : " are") + " unreachable, and " +
         std::to_string(needed) + " of " + std::to_string(voters) + " nodes are needed";
}

}  // namespace understudy::raft
