#include "actors/leader_follower/recovery/quorum_loss_detector.hpp"

#include "actors/leader_follower/candidate.hpp"
#include "actors/leader_follower/election/vote_messages.hpp"
#include "actors/leader_follower/leader.hpp"

#include <utility>

namespace understudy::quorum_loss_detector {

namespace {

constexpr std::uint64_t attempts_before_poll = 3;
/// How long a quorum loss must last before being reported. Replicas that lost only unsynced entries
/// are readmitted within this time.
constexpr duration report_delay = std::chrono::seconds{5};

std::string names_of(const role_base& self, const std::set<node_id>& nodes) {
  std::string names;
  for (const auto& member : self.configuration().members())
    if (nodes.contains(member.node)) names += (names.empty() ? "" : ", ") + member.name;
  return names;
}

std::string quorum_loss_text(const role_base& self, const std::set<node_id>& recovering) {
  return self.group().name + " has lost its quorum: " + names_of(self, recovering) +
         ", a majority, lost their disks or unsynced writes. Restore these disks. If the disks "
         "are permanently lost, see \"Lost disks\" in docs/leader-follower.md";
}

void evaluate(const role_base& self, quorum_loss_state& detector) {
  if (detector.recovering.size() < rules::majority(self.configuration().voter_count())) {
    detector.lost_since.reset();
    detector.reason.clear();
    return;
  }
  if (!detector.lost_since) detector.lost_since = self.now();
  if (!detector.reason.empty() || self.now() - *detector.lost_since < report_delay) return;
  detector.reason = quorum_loss_text(self, detector.recovering);
  self.node().ports.log->write(self.group().node_event_severity(), detector.reason);
}

}  // namespace

void tick(leader_actor* self) {
  auto& s = self->state;
  s.quorum_loss.recovering.clear();
  for (const auto& f : s.followers)
    if (f.is_voter() && f.disk.is_recovering()) s.quorum_loss.recovering.insert(f.node);
  evaluate(*self, s.quorum_loss);
}

void poll_voters(candidate_actor* self) {
  if (self->state.attempt < attempts_before_poll) return;
  auto& detector = self->state.quorum_loss;
  detector.unreachable.clear();
  const bool polled_before = std::exchange(detector.polled, true);
  for (const auto voter : self->configuration().voters())
    if (polled_before && voter != self->node().id && !detector.responded.contains(voter))
      detector.unreachable.insert(voter);
  detector.responded.clear();
  self->broadcast<message::RecoveryStateRequest>(
      self->configuration().voters(), [self](message::RecoveryStateRequest::Builder request) {
        request.setDiskId(self->store().recovery.disk_id);
      });
}

void handle_reply(candidate_actor* self, message::RecoveryStateReply::Reader reply,
                  const sender& from) {
  auto& detector = self->state.quorum_loss;
  const auto peer_state = read_recovery_state(reply);
  if (!peer_state || reply.getRequesterDiskId() != self->store().recovery.disk_id ||
      !self->configuration().is_voter(from.node))
    return;
  detector.responded.insert(from.node);
  detector.unreachable.erase(from.node);
  if (peer_state->counts_for_quorum())
    detector.recovering.erase(from.node);
  else
    detector.recovering.insert(from.node);
  evaluate(*self, detector);
}

std::string no_leader_reason(const candidate_actor& self) {
  const auto& detector = self.state.quorum_loss;
  const auto voters = self.configuration().voter_count();
  const auto needed = rules::majority(voters);
  if (!detector.reason.empty() || detector.unreachable.size() + needed <= voters)
    return detector.reason;
  return self.group().name + " has no leader: " + names_of(self, detector.unreachable) +
         (detector.unreachable.size() == 1 ? " is" : " are") + " unreachable, and " +
         std::to_string(needed) + " of " + std::to_string(voters) + " nodes are needed";
}

}  // namespace understudy::quorum_loss_detector
