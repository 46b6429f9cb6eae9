#include "actors/replication/leader_follower/log/quiescence.hpp"

#include "actors/replication/leader_follower/leader.hpp"
#include "actors/replication/leader_follower/log/in_sync.hpp"
#include "actors/replication/leader_follower/membership/replica_mover.hpp"
#include "runtime/core/coverage.hpp"

#include <algorithm>

#include "messages/leader_follower.capnp.h"

namespace understudy::raft {

namespace {

/// Number of consecutive idle heartbeat intervals before the leader asks the followers to quiesce.
constexpr unsigned idle_heartbeats_min = 10;

bool can_group_quiesce(leader_actor* self) {
  return !self->group().partition.is_sole() && self->group().monitor;
}

/// Returns true if `f` is healthy, has the whole log, and has replied to a recent heartbeat.
bool is_follower_idle(leader_actor* self, const tracked_follower& f) {
  if (f.is_removed() || f.disk.is_recovering() || f.disk.is_full()) return false;

  const auto& progress = f.progress;
  if (progress.state() != progress_state::replicating || progress.is_reading_log()) return false;
  if (progress.match() != self->log().last_index() || progress.inflight_bytes() != 0) return false;

  const duration recent = 3 * duration{self->node().timing.leader_heartbeat};
  return self->now() - f.contact.last_reply_at() <= recent;
}

/// Returns true if no work of the leader or of a follower depends on further heartbeats.
bool is_group_idle(leader_actor* self) {
  const auto& s = self->state;
  const auto& store = self->store();

  // The heartbeat timer drives the retries and timeouts of all this work.
  if (!s.pipeline.is_idle() || !s.snapshot_transfers.empty()) return false;
  if (s.transfer.is_active() || s.balancer.is_rebalancing()) return false;
  if (!s.conf_changes.is_idle() || replica_mover::is_moving(*self)) return false;

  // The whole log, with the first entry of this epoch, is durable, committed and applied.
  if (self->log().is_full() || !self->log().is_idle()) return false;
  const auto last = self->log().last_index();
  if (store.commit != last || store.applied != last || last < s.epoch_start_index) return false;

  return std::ranges::all_of(
      s.followers, [self](const tracked_follower& f) { return is_follower_idle(self, f); });
}

}  // namespace

void quiescence::subscribe() {
  if (can_group_quiesce(self_)) post(self_->group().monitor, watch_nodes{self_->handle()});
}

bool quiescence::try_quiesce() {
  const auto has_agreed = [this](const tracked_follower& f) {
    return f.contact.quiesce_round() >= request_round_;
  };
  if (!can_group_quiesce(self_) || !is_group_idle(self_)) {
    reset();
  } else if (phase_ == phase::active) {
    ++idle_heartbeats_;
    if (idle_heartbeats_ >= idle_heartbeats_min) {
      // Only an answer to the next round, or to a later one, is an answer to this request.
      phase_ = phase::requested;
      request_round_ = self_->state.rounds.last_sent() + 1;
    }
  } else if (phase_ == phase::requested &&
             std::ranges::all_of(self_->state.followers, has_agreed)) {
    phase_ = phase::quiescent;
    coverage_mark(coverage_point::group_quiesced);
  }
  return is_quiescent();
}

void quiescence::unquiesce() {
  if (self_->is_ending()) return;
  const bool was_quiescent = is_quiescent();
  reset();
  if (!was_quiescent) return;

  // The followers were silent by agreement, which must not count as lost contact or as lag.
  for (auto& f : self_->state.followers) {
    const bool has_restarted = f.contact.restart_timeouts(self_->now());
    if (has_restarted) in_sync::update(self_, f);
  }
  start_heartbeats(self_);
}

void quiescence::on_append_reply(bool agreed, std::uint64_t round) {
  if (is_quiescent() && !agreed && round >= request_round_) unquiesce();
}

void quiescence::on_node_status(const node_status_changed& change) {
  auto* f = self_->state.find(change.node);
  if (f == nullptr) return;
  f->contact.set_suspected(change.state == node_state::suspected);
  unquiesce();
}

dispatch_table quiescence::unquiescing_handlers(std::vector<typed_handler> handlers) {
  for (auto& each : handlers) {
    // The replies to the last heartbeats would otherwise end every quiescence at once.
    if (each.type == capnp::typeId<message::AppendReply>()) continue;
    each.run = [this, run = std::move(each.run)](const frame& f, const sender& from) {
      unquiesce();
      run(f, from);
    };
  }
  return dispatch_table{std::move(handlers)};
}

}  // namespace understudy::raft
