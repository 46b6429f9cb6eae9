#include "actors/leader_follower/replication/quiescence.hpp"

#include "actors/leader_follower/leader.hpp"
#include "actors/leader_follower/replication/in_sync.hpp"
#include "runtime/coverage.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>

#include "messages/leader_follower.capnp.h"

namespace understudy::quiescence {

namespace {

/// Number of consecutive idle heartbeat intervals before the leader asks the followers to quiesce.
constexpr unsigned idle_heartbeats_min = 10;

bool is_enabled(leader_actor* self) {
  return !self->group().partition.is_sole() && self->group().monitor;
}

bool is_caught_up(leader_actor* self, const follower_progress& f) {
  const duration recent = 3 * duration{self->node().timing.leader_heartbeat};
  return !f.leaving && !f.recovering && !f.disk_full && !f.probing && !f.reading_log &&
         (f.match == self->log().last_index() || mutant(bug::quiesces_with_uncommitted)) &&
         (f.inflight_bytes == 0 || mutant(bug::quiesces_with_uncommitted)) &&
         self->now() - f.last_contact <= recent;
}

bool is_idle(leader_actor* self) {
  const auto& s = self->state;
  const auto& store = self->store();
  const bool nothing_pending =
      s.batch->empty() && (s.pending_replies.empty() || mutant(bug::quiesces_with_uncommitted)) &&
      s.snapshot_transfers.empty() && !s.transfer && !s.conf_changes.pending &&
      !s.conf_changes.self_removed && !s.rounds.requested;
  const auto& preferred = s.balance.preferred;
  const bool rebalancing =
      !preferred.is_none() && preferred != self->node().id && store.pinned_epoch != self->epoch();
  const bool committed = store.commit == self->log().last_index();
  return nothing_pending && !rebalancing && !self->log().is_full() && self->log().is_idle() &&
         (committed || mutant(bug::quiesces_with_uncommitted)) && store.applied == store.commit &&
         store.commit >= s.epoch_start_index &&
         std::ranges::all_of(s.followers,
                             [self](const follower_progress& f) { return is_caught_up(self, f); });
}

}  // namespace

void subscribe(leader_actor* self) {
  if (is_enabled(self)) post(self->group().monitor, watch_nodes{self->handle()});
}

bool try_quiesce(leader_actor* self) {
  auto& s = self->state;
  auto& q = s.quiescence;
  if (!is_enabled(self) || !is_idle(self)) {
    q = {};
    return false;
  }
  if (q.request_round > 0 && std::ranges::all_of(s.followers, [&q](const follower_progress& f) {
        return f.quiesce_round >= q.request_round;
      })) {
    q.quiescent = true;
    coverage_mark(coverage_point::group_quiesced);
    return true;
  }
  if (++q.idle_heartbeats >= idle_heartbeats_min && q.request_round == 0)
    q.request_round = s.rounds.last_sent + 1;
  return false;
}

void on_append_reply(leader_actor* self, node_id from, bool agreed, std::uint64_t round) {
  const auto& q = self->state.quiescence;
  if (auto* f = self->state.find(from)) f->quiesce_round = agreed ? round : 0;
  if (q.quiescent && !agreed && round >= q.request_round) unquiesce(self);
}

void unquiesce(leader_actor* self) {
  auto& s = self->state;
  if (self->is_ending()) return;
  const bool was_quiescent = s.quiescence.quiescent;
  s.quiescence = {};
  if (!was_quiescent) return;
  s.local_disk.advanced_at = self->now();
  // Followers sent no replies while the group was quiescent, so reset the contact times. Followers
  // on suspected nodes get no such grace period.
  for (auto& f : s.followers) {
    if (f.suspected) continue;
    f.last_contact = f.acked_round_sent_at = self->now();
    if (mutant(bug::lease_renewed_by_quiescence))
      f.lease_granted_until = self->now() + self->lease_grant_duration();
    in_sync::update(self, f);
  }
  start_heartbeats(self);
}

void on_node_status(leader_actor* self, const node_status_changed& change) {
  auto* f = self->state.find(change.node);
  if (f == nullptr) return;
  f->suspected = change.state == node_state::suspected;
  unquiesce(self);
}

dispatch_table unquiescing_handlers(leader_actor* self, std::vector<typed_handler> handlers) {
  for (auto& each : handlers) {
    if (each.type == capnp::typeId<message::AppendReply>()) continue;
    each.run = [self, run = std::move(each.run)](const frame& f, const sender& from) {
      unquiesce(self);
      run(f, from);
    };
  }
  return dispatch_table{std::move(handlers)};
}

}  // namespace understudy::quiescence
