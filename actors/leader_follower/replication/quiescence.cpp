#include "actors/leader_follower/replication/quiescence.hpp"

#include "actors/leader_follower/leader.hpp"
#include "actors/leader_follower/replication/in_sync.hpp"
#include "runtime/mutants.hpp"
#include "runtime/probe.hpp"

#include <algorithm>

#include "messages/leader_follower.capnp.h"

namespace us::quiescence {

namespace {

/// In which nothing was under way.
constexpr unsigned idle_heartbeats_min = 10;

bool may_ever(leader_actor* self) {
  return !self->group().partition.only() && self->group().monitor;
}

bool has_everything(leader_actor* self, const progress& f) {
  const duration recent = 3 * duration{self->node().timing.leader_heartbeat};
  return !f.leaving && !f.recovering && !f.no_space && !f.probing && !f.reading &&
         (f.match == self->log().last_index() || mutant(bug::quiesces_with_uncommitted)) &&
         (f.inflight_bytes == 0 || mutant(bug::quiesces_with_uncommitted)) &&
         self->now() - f.heard <= recent;
}

bool idle(leader_actor* self) {
  const auto& s = self->state;
  const auto& store = self->store();
  const bool still = s.batch->empty() && s.gated.empty() && s.transfers.empty() && !s.handing_over &&
                     !s.conf_changes.asked && !s.conf_changes.leaves && !s.rounds.wanted;
  const auto& wanted = s.balance.wanted;
  const bool moves = !wanted.none() && wanted != self->node().id && store.chosen != self->epoch();
  const bool committed = store.commit == self->log().last_index();
  return still && !moves && !self->log().full() && self->log().idle() &&
         (committed || mutant(bug::quiesces_with_uncommitted)) && store.applied == store.commit &&
         store.commit >= s.first_own && std::ranges::all_of(s.followers, [self](const progress& f) {
           return has_everything(self, f);
         });
}

}  // namespace

void watch(leader_actor* self) {
  if (may_ever(self)) post(self->group().monitor, watch_nodes{self->handle()});
}

bool try_quiesce(leader_actor* self) {
  auto& s = self->state;
  auto& q = s.quiescence;
  if (!may_ever(self) || !idle(self)) {
    q = {};
    return false;
  }
  if (q.asked_since > 0 && std::ranges::all_of(s.followers, [&q](const progress& f) {
        return f.quiesce_round >= q.asked_since;
      })) {
    q.quiescent = true;
    probe(rare::group_rested);
    return true;
  }
  if (++q.idle_heartbeats >= idle_heartbeats_min && q.asked_since == 0)
    q.asked_since = s.rounds.newest + 1;
  return false;
}

void on_append_reply(leader_actor* self, node_id from, bool agreed, std::uint64_t round) {
  const auto& q = self->state.quiescence;
  if (auto* f = self->state.find(from)) f->quiesce_round = agreed ? round : 0;
  if (q.quiescent && !agreed && round >= q.asked_since) wake(self);
}

void wake(leader_actor* self) {
  auto& s = self->state;
  if (self->ending()) return;
  const bool rested = s.quiescence.quiescent;
  s.quiescence = {};
  if (!rested) return;
  s.disk.since = self->now();
  // Nobody could be heard meanwhile. Whose node is suspected gets no time for it.
  for (auto& f : s.followers) {
    if (f.suspected) continue;
    f.heard = f.acked_round_sent_at = self->now();
    if (mutant(bug::lease_renewed_by_quiescence)) f.promised = self->now() + self->promise();
    in_sync::look(self, f);
  }
  start_heartbeats(self);
}

void hear_of(leader_actor* self, const node_status_changed& change) {
  auto* f = self->state.find(change.node);
  if (f == nullptr) return;
  f->suspected = change.state == node_state::suspected;
  wake(self);
}

dispatch_table waking(leader_actor* self, std::vector<typed_handler> handlers) {
  for (auto& each : handlers) {
    if (each.type == capnp::typeId<message::AppendReply>()) continue;
    each.run = [self, run = std::move(each.run)](const frame& f, const sender& from) {
      wake(self);
      run(f, from);
    };
  }
  return dispatch_table{std::move(handlers)};
}

}  // namespace us::quieting
