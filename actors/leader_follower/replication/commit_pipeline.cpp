#include "actors/leader_follower/replication/commit_pipeline.hpp"

#include "actors/leader_follower/leader.hpp"
#include "actors/leader_follower/membership/conf_change.hpp"
#include "actors/leader_follower/replication/in_sync.hpp"
#include "actors/leader_follower/replication/replicator.hpp"
#include "runtime/coverage.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>
#include <utility>

namespace understudy::commit_pipeline {

namespace {

using namespace std::chrono_literals;

/// Steps down after the leader's own removal is committed (Raft thesis, 4.2.2). A final heartbeat
/// carries the commit index to the remaining members, which then elect a new leader.
void step_down_after_removal(leader_actor* self) {
  if (std::exchange(self->state.conf_changes.self_removed, true)) return;
  replicator::broadcast_heartbeat(self);
  self->defer([self] {
    if (!self->is_ending())
      self->transition_to(role::follower, "this node was removed from the group");
  });
}

/// Returns true if two entries are waiting for the local disk. With interval syncing and a small
/// batch, one waiting entry suffices, because passing an entry to the disk thread then costs more
/// than the write.
bool is_disk_busy(leader_actor* self) {
  constexpr std::size_t small_batch_bytes = 16u << 10;
  const bool synced = self->group().limits.log.sync_interval == duration{0};
  const bool one_is_enough = !synced && self->state.batch->bytes() < small_batch_bytes;
  const auto waiting = self->log().last_index().value - self->log().durable_index().value;
  return waiting > (one_is_enough ? 0 : 1);
}

/// The maximum time for which group commit keeps a batch open, even if replication takes longer.
constexpr duration group_commit_delay_max = 2ms;

/// Returns true if the batch should stay open because clients are waiting for earlier entries to
/// commit, and starts a timer that bounds the delay. Returns false while async requests are waiting
/// or some entries are unsent.
bool defer_for_group_commit(leader_actor* self) {
  auto& s = self->state;
  if (s.backlog.entries.empty() || !s.pending_replies.has_quorum_waiters()) return false;
  if (s.pending_replies.has_async_waiters() || s.linger.released_index < self->log().last_index())
    return false;
  const auto remaining = group_commit_delay_max - (self->now() - s.flush.last_append_at);
  if (remaining <= duration{0}) return false;
  if (!std::exchange(s.flush.timer_armed, true))
    self->after(remaining, [self] {
      self->state.flush.timer_armed = false;
      if (!self->is_ending()) flush_batch(self);
    });
  return true;
}

bool can_flush(leader_actor* self) {
  const auto& s = self->state;
  const bool large = s.batch->bytes() >= self->group().limits.append_bytes / 4;
  if (large || s.transfer) return true;
  if (!is_disk_busy(self) && !defer_for_group_commit(self)) return true;
  coverage_mark(coverage_point::batch_kept_open);
  return false;
}

/// Returns how many more bytes of changes the leader may accept before reaching the limit on
/// uncommitted data.
std::size_t available_bytes(leader_actor* self) {
  const auto& s = self->state;
  const auto pending_bytes = s.backlog.bytes + s.batch->bytes();
  const auto limit = self->group().limits.uncommitted_bytes;
  return limit > pending_bytes ? limit - pending_bytes : 0;
}

/// Returns true if the leader may acknowledge a write from the local disk alone. During a pause of
/// this node, another leader may have been elected. After a pause, a majority must therefore first
/// confirm a new heartbeat round.
bool can_acknowledge_async(leader_actor* self) {
  const auto& s = self->state;
  return !replicator::was_paused(self) && s.rounds.confirmed >= s.rounds.first_after_pause;
}

void send_reply(leader_actor* self, const pending_reply& reply) {
  for (const auto& msg : reply.frames) (void)self->node().send(reply.to.node, msg);
}

}  // namespace

void append(leader_actor* self, const entry_content& content) {
  auto& s = self->state;
  const auto entry = encode_entry(self->log().last_index().next(), self->epoch(), content);
  self->store().append(entry);
  s.flush.last_append_at = self->now();
  s.backlog.entries.emplace_back(entry.index, entry.bytes->size());
  s.backlog.bytes += entry.bytes->size();
  s.linger.bytes += entry.bytes->size();
}

void propose(leader_actor* self, const entry_content& content) {
  append(self, content);
  if (!content.members.empty()) conf_change::apply_configuration(self);
  append_linger::flush(self);
}

void release_replies(leader_actor* self) {
  auto& s = self->state;
  if (s.pending_replies.empty()) return;
  const auto commit = self->store().commit;
  const reply_watermarks watermarks{self->log().last_index(), self->log().durable_index(), commit,
                                    in_sync::min_match(self), s.rounds.confirmed};
  s.pending_replies.release(watermarks, [&](const pending_reply& reply) {
    if (reply.index > commit) coverage_mark(coverage_point::replied_before_commit);
    send_reply(self, reply);
  });
}

void advance_commit(leader_actor* self) {
  auto& s = self->state;
  const auto index = replicator::committable_index(self);
  if (index && self->store().commit.next() < s.epoch_start_index)
    coverage_mark(coverage_point::old_epoch_committed);
  self->store().commit_up_to(index.value_or(log_index{}), [&](const log_entry& entry) {
    s.uncommitted->on_applied(entry.index);
  });
  if (index && !s.backlog.entries.empty()) {
    while (!s.backlog.entries.empty() && s.backlog.entries.front().first <= *index) {
      s.backlog.bytes -= s.backlog.entries.front().second;
      s.backlog.entries.pop_front();
    }
    if (s.backlog.entries.empty() && !s.batch->empty()) schedule_flush(self);
  }
  if (conf_change::on_commit(self)) step_down_after_removal(self);
  self->maintain_state();
  s.rounds.confirmed = replicator::confirmed_round(self);
  release_replies(self);
}

void schedule_flush(leader_actor* self) {
  if (std::exchange(self->state.flush.scheduled, true)) return;
  self->defer([self] {
    self->state.flush.scheduled = false;
    if (!self->is_ending()) flush_batch(self);
  });
}

void flush_batch(leader_actor* self) {
  auto& s = self->state;
  if (s.rounds.requested) {
    s.rounds.requested = false;
    replicator::broadcast_heartbeat(self);
  }
  if (!s.batch->empty() && can_flush(self)) append(self, s.batch->seal());
  append_linger::flush_if_due(self);
  advance_commit(self);
}

void enqueue_reply(leader_actor* self, pending_reply reply) {
  auto& s = self->state;
  if (reply.frames.empty()) return;
  if (reply.index.is_none()) {
    send_reply(self, reply);
    return;
  }
  if (reply.mode == acknowledgement::async && !can_acknowledge_async(self))
    reply.mode = acknowledgement::quorum;
  // Entries of earlier epochs are known to be committed only once this epoch's first entry is
  // committed (Raft thesis, 6.4).
  reply.index = std::max(reply.index, s.epoch_start_index);
  // If the reply waits for an entry that is appended after the request arrived, the commit of that
  // entry confirms the leadership. Other replies need a lease or a new heartbeat round, except in
  // async mode.
  if (reply.index > self->log().last_index() || reply.mode == acknowledgement::async) {
    // The reply waits only for its index.
  } else if (replicator::holds_lease(self)) {
    coverage_mark(coverage_point::read_by_lease);
  } else {
    reply.round = s.rounds.last_sent + (mutant(bug::read_confirmed_by_earlier_round) ? 0 : 1);
    if (mutant(bug::read_unconfirmed)) reply.round = 0;
    if (mutant(bug::read_of_uncommitted))
      reply.index = std::min(reply.index, std::max(self->store().commit, s.epoch_start_index));
    s.rounds.requested = true;
    coverage_mark(coverage_point::read_waited);
  }
  s.pending_replies.push(std::move(reply), self->store().commit);
  schedule_flush(self);
}

batch_limits current_limits(leader_actor* self) {
  constexpr std::size_t reserve = 64u << 10;
  const auto& limits = self->group().limits;
  const auto has_room = [self](std::uint64_t bytes) {
    return self->log().has_room(self->state.batch->bytes() + bytes);
  };
  return {.available_bytes = available_bytes(self),
          .entry_bytes = limits.entry_bytes,
          .request_bytes = limits.request_changes_bytes(),
          .reply_bytes = 2 * limits.frame_bytes,
          .disk_full = self->log().is_full(),
          .reserve_bytes = has_room(2 * reserve) ? reserve : 0,
          .has_spare_reserve = has_room(limits.log.segment_bytes / 2),
          .stopping = self->state.transfer.has_value() && !mutant(bug::serves_during_transfer)};
}

}  // namespace understudy::commit_pipeline

namespace understudy::append_linger {

namespace {

using namespace std::chrono_literals;

/// The minimum interval between two sends of lingering entries. The first entry after an idle
/// period is sent immediately. Under load, each batch checks the interval, so no timer is needed.
constexpr duration linger_interval = 2ms;
/// The delay of the timer that sends the last entries of a burst. Timers are expensive, so the
/// leader does not set a new timer for each batch.
constexpr duration linger_max = 4ms;
constexpr std::size_t linger_bytes_max = 64u << 10;

bool is_due(leader_actor* self) {
  const auto& s = self->state;
  return s.pending_replies.has_quorum_waiters() || s.transfer ||
         s.linger.bytes > linger_bytes_max ||
         self->now() - s.linger.last_sent_at >= linger_interval;
}

void arm_timer(leader_actor* self) {
  if (std::exchange(self->state.linger.timer_armed, true)) return;
  self->after(linger_max, [self] {
    if (self->is_ending()) return;
    self->state.linger.timer_armed = false;
    flush_if_due(self);
  });
}

}  // namespace

void flush(leader_actor* self) {
  auto& lingering = self->state.linger;
  lingering.released_index = self->log().last_index();
  lingering.bytes = 0;
  lingering.last_sent_at = self->now();
  replicator::send_missing_entries(self);
}

void flush_if_due(leader_actor* self) {
  if (self->state.linger.released_index == self->log().last_index()) return;
  if (is_due(self)) return flush(self);
  coverage_mark(coverage_point::entries_lingered);
  arm_timer(self);
}

}  // namespace understudy::append_linger
