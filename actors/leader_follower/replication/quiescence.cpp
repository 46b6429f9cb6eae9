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

bool is_caught_up(leader_actor* self, const tracked_follower& f) {
  const duration recent = 3 * duration{self->node().timing.leader_heartbeat};
  return !f.is_removed() && !f.disk.is_recovering() && !f.disk.is_full() &&
         f.progress.state() == progress_state::replicating && !f.progress.is_reading_log() &&
         (f.progress.match() == self->log().last_index() ||
          mutant(bug::quiesces_with_uncommitted)) &&
         (f.progress.inflight_bytes() == 0 || mutant(bug::quiesces_with_uncommitted)) &&
         self->now() - f.contact.last_reply_at() <= recent;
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
                             [self](const tracked_follower& f) { return is_caught_up(self, f); });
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
  if (q.request_round > 0 && std::ranges::all_of(s.followers, [&q](const tracked_follower& f) {
        return f.contact.quiesce_round() >= q.request_round;
      })) {
    q.quiescent = true;
    coverage_mark(coverage_point::group_quiesced);
    return true;
  }
  if (++q.idle_heartbeats >= idle_heartbeats_min && q.request_round == 0)
    q.request_round = s.rounds.last_sent + 1;
  return false;
}

void on_append_reply(leader_actor* self, bool agreed, std::uint64_t round) {
  const auto& q = self->state.quiescence;
  if (q.quiescent && !agreed && round >= q.request_round) unquiesce(self);
}

void unquiesce(leader_actor* self) {
  auto& s = self->state;
  if (self->is_ending()) return;
  const bool was_quiescent = s.quiescence.quiescent;
  s.quiescence = {};
  if (!was_quiescent) return;
  s.local_disk.advanced_at = self->now();
  for (auto& f : s.followers) {
    if (!f.contact.restart_timeouts(self->now())) continue;
    if (mutant(bug::lease_renewed_by_quiescence))
      f.contact.extend_lease(self->now() + self->lease_grant_duration());
    in_sync::update(self, f);
  }
  start_heartbeats(self);
}

void on_node_status(leader_actor* self, const node_status_changed& change) {
  auto* f = self->state.find(change.node);
  if (f == nullptr) return;
  f->contact.set_suspected(change.state == node_state::suspected);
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
