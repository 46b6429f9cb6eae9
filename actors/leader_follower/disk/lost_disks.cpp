#include "actors/leader_follower/disk/lost_disks.hpp"

#include "actors/leader_follower/candidate.hpp"
#include "actors/leader_follower/election/vote_messages.hpp"
#include "actors/leader_follower/leader.hpp"

#include <utility>

namespace us::surveying {

namespace {

constexpr std::uint64_t attempts_in_vain = 3;
/// Those that lost nothing but what was not synced count again sooner.
constexpr duration report_delay = std::chrono::seconds{5};

std::string names_of(const role_base& self, const std::set<node_id>& nodes) {
  std::string names;
  for (const auto& member : self.configuration().members())
    if (nodes.contains(member.node)) names += (names.empty() ? "" : ", ") + member.name;
  return names;
}

std::string text_of(const role_base& self, const std::set<node_id>& lost) {
  return self.group().name + " does not go on: " + names_of(self, lost) +
         ", a majority, lost their disks, or what was not synced. Put these disks back. If they "
         "are gone for good, see \"Lost disks\" in docs/leader-follower.md";
}

void judge(const role_base& self, lost_disks& lost) {
  if (lost.nodes.size() < rules::majority(self.configuration().voters())) {
    lost.since.reset();
    lost.reason.clear();
    return;
  }
  if (!lost.since) lost.since = self.now();
  if (!lost.reason.empty() || self.now() - *lost.since < report_delay) return;
  lost.reason = text_of(self, lost.nodes);
  self.node().ports.log->write(self.group().of_common(), lost.reason);
}

}  // namespace

void tick(leader_actor* self) {
  auto& s = self->state;
  s.lost.nodes.clear();
  for (const auto& f : s.followers)
    if (f.votes && f.recovering) s.lost.nodes.insert(f.node);
  judge(*self, s.lost);
}

void ask(candidate_actor* self) {
  if (self->state.attempt < attempts_in_vain) return;
  auto& lost = self->state.lost;
  lost.silent.clear();
  const bool asked_before = std::exchange(lost.asked, true);
  for (const auto voter : self->configuration().voting())
    if (asked_before && voter != self->node().id && !lost.responded.contains(voter))
      lost.silent.insert(voter);
  lost.responded.clear();
  self->broadcast<message::StandingQuery>(self->configuration().voting(),
                                          [self](message::StandingQuery::Builder query) {
                                            query.setDisk(self->store().standing.disk);
                                          });
}

void take(candidate_actor* self, message::StandingReply::Reader reply, const sender& from) {
  auto& lost = self->state.lost;
  const auto peer_state = read_standing(reply);
  if (!peer_state || reply.getAsker() != self->store().standing.disk ||
      !self->configuration().votes(from.node))
    return;
  lost.responded.insert(from.node);
  lost.silent.erase(from.node);
  if (peer_state->counts())
    lost.nodes.erase(from.node);
  else
    lost.nodes.insert(from.node);
  judge(*self, lost);
}

std::string no_leader_reason(const candidate_actor& self) {
  const auto& lost = self.state.lost;
  const auto voters = self.configuration().voters();
  const auto needed = rules::majority(voters);
  if (!lost.reason.empty() || lost.silent.size() + needed <= voters) return lost.reason;
  return self.group().name + " has no leader: " + names_of(self, lost.silent) +
         (lost.silent.size() == 1 ? " does" : " do") + " not answer, and " +
         std::to_string(needed) + " of " + std::to_string(voters) + " nodes are needed";
}

}  // namespace us::surveying
