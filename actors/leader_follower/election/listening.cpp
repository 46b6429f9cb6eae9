#include "actors/leader_follower/election/listening.hpp"

#include "actors/leader_follower/election/balancing.hpp"
#include "runtime/mutants.hpp"
#include "runtime/probe.hpp"

#include <algorithm>
#include <string>

namespace us::listening {

namespace {

using namespace std::chrono_literals;

void watch_timer(follower_actor* self);

/// A leader that was silent for less is there.
duration leader_timeout(follower_actor* self) {
  return self->node().timing.election_timeout_min;
}

/// When the leader has spoken, or was at a long piece of work and could not.
time_point lived(follower_actor* self) {
  const auto& s = self->state;
  if (s.leader_suspected || mutant(bug::work_taken_for_silence)) return s.heard;
  return std::max(s.heard, self->node().ports.busy_heartbeat->at_work(self->leader()));
}

/// By how much a node that is up and has a higher priority goes first.
duration later(follower_actor* self) {
  return lead_balancing::lower_wait(*self, [self](node_id node) {
    const auto& s = self->state;
    return node != self->leader() && (!self->group().monitor || s.alive.contains(node));
  });
}

void timer_fired(follower_actor* self, time_point due) {
  auto& s = self->state;
  s.timer_waits = false;
  if (self->ending() || s.stopping || s.quiescent) return;
  const auto now = self->now();
  // Fired late: this node was not scheduled, so the silence may be its own. Listen again.
  if (now - due > 3 * duration{self->node().timing.heartbeat}) {
    probe(rare::woke_late);
    s.deadline = now + self->election_timeout();
    return watch_timer(self);
  }
  if (const auto at_work = lived(self); at_work > s.heard && now - at_work < leader_timeout(self)) {
    probe(rare::leader_at_work);
    s.deadline = at_work + self->election_timeout();
  }
  if (now < s.deadline + later(self)) return watch_timer(self);
  if (!may_stand(self)) {  // it can only wait for a leader
    s.deadline = now + self->election_timeout();
    return watch_timer(self);
  }
  auto reason = self->leader().none() ? std::string{"no leader was known"}
                                   : self->name_of(self->leader()) + " was not heard for " +
                                         std::to_string((now - s.heard) / 1ms) + " ms";
  if (s.leader_suspected && !s.suspicion.empty()) reason = s.suspicion;
  if (!self->configuration().votes(self->node().id)) probe(rare::stood_while_removed);
  self->retire(role::candidate, std::move(reason));
}

void watch_timer(follower_actor* self) {
  const auto due = self->state.deadline + later(self);
  self->state.timer_waits = true;
  self->after(due - self->now(), [self, due] { timer_fired(self, due); });
}

}  // namespace

void begin(follower_actor* self) {
  auto& s = self->state;
  s.began = s.heard = self->now();
  s.deadline = s.heard + self->election_timeout() + lead_balancing::first_wait(*self);
  watch_timer(self);
  post(self->group().monitor, watch_nodes{self->handle()});
}

void wait(follower_actor* self) {
  self->state.deadline = self->now() + self->election_timeout();
}

void heard(follower_actor* self) {
  auto& s = self->state;
  s.heard = self->now();
  s.leader_suspected = false;
  s.deadline = s.heard + self->election_timeout();
}

bool hears_leader(follower_actor* self, node_id asker) {
  const auto& s = self->state;
  if (self->leader().none() || s.leader_suspected) return false;
  if (s.quiescent && !mutant(bug::quiescent_grants_pre_vote))
    return asker != self->leader() || mutant(bug::quiescent_rejects_former_leader);
  return self->now() - lived(self) < leader_timeout(self);
}

/// A learner, and who is no member, gives its vote to whoever asks: it may not know yet that it is
/// a voter. But it does not ask itself. Nor does a witness, and who has priority 0.
bool may_stand(follower_actor* self) {
  const auto& store = self->store();
  const bool leads_ever =
      self->group().priority(self->node().id) > 0 || mutant(bug::priority_zero_stands);
  return leads_ever && store.standing.votes() &&
         !(store.standing.witness && !mutant(bug::witness_stands)) &&
         store.configurations.may_stand(self->node().id, store.commit);
}

/// Suspicion by the heartbeat monitor comes before the election timeout: stand soon, after a
/// short random wait that keeps two followers from standing at the same moment; later while one of
/// higher priority is up.
void hear_of(follower_actor* self, const node_status_changed& change) {
  auto& s = self->state;
  if (change.state == node_state::alive)
    s.alive.insert(change.node);
  else
    s.alive.erase(change.node);
  if (change.node != self->leader() || self->leader().none()) return;
  wake(self);  // suspected, or restarted and no leader any more
  s.leader_suspected = change.state == node_state::suspected;
  if (!s.leader_suspected) return;
  s.suspicion = self->name_of(self->leader()) + " " + change.reason;
  const auto wait = static_cast<std::uint64_t>(duration{self->node().timing.heartbeat}.count());
  const duration apart{static_cast<duration::rep>(self->node().ports.random->between(0, wait))};
  self->after(apart + later(self), [self, leader = self->leader()] {
    auto& now = self->state;
    if (self->ending() || now.stopping || self->leader() != leader || !now.leader_suspected ||
        !may_stand(self))
      return;
    self->retire(role::candidate, now.suspicion);
  });
}

bool can_quiesce(follower_actor* self) {
  const auto& s = self->state;
  return self->group().monitor && !s.leader_suspected && s.alive.contains(self->leader());
}

void wake(follower_actor* self) {
  auto& s = self->state;
  if (!std::exchange(s.quiescent, false)) return;
  s.deadline = self->now() + self->election_timeout();
  if (!s.timer_waits) watch_timer(self);
}

}  // namespace us::listening
