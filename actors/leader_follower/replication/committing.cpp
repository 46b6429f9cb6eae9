#include "actors/leader_follower/replication/committing.hpp"

#include "actors/leader_follower/leader.hpp"
#include "actors/leader_follower/membership/conf_change.hpp"
#include "actors/leader_follower/replication/in_sync.hpp"
#include "actors/leader_follower/replication/replication.hpp"
#include "runtime/mutants.hpp"
#include "runtime/probe.hpp"

#include <algorithm>
#include <utility>

namespace us::committing {

namespace {

using namespace std::chrono_literals;

/// It was removed, and that is committed: the others hear so, and choose another one
/// (thesis 4.2.2).
void leave_when_told(leader_actor* self) {
  if (std::exchange(self->state.conf_changes.leaves, true)) return;
  replication::broadcast_heartbeat(self);
  self->defer([self] {
    if (!self->ending()) self->retire(role::follower, "this node was removed from the group");
  });
}

/// Two entries wait for the disk. Where the disk is not synced, handing an entry over takes longer
/// than writing a small one: then one that waits is enough.
bool disk_is_busy(leader_actor* self) {
  constexpr std::size_t small = 16u << 10;
  const bool synced = self->group().limits.log.sync_interval == duration{0};
  const bool one_is_enough = !synced && self->state.batch->bytes() < small;
  const auto waiting = self->log().last_index().value - self->log().durable_index().value;
  return waiting > (one_is_enough ? 0 : 1);
}

/// On links that are slower than this nothing waits for longer.
constexpr duration group_commit_delay_max = 2ms;

/// Entries are on their way to the followers, and clients wait for them. Never for async requests,
/// nor while some entries are still unsent.
bool gathers(leader_actor* self) {
  auto& s = self->state;
  if (s.uncommitted.entries.empty() || !s.gated.waits_for_others()) return false;
  if (s.gated.waits_for_own_disk() || s.linger.released < self->log().last_index()) return false;
  const auto left = group_commit_delay_max - (self->now() - s.flush.appended_at);
  if (left <= duration{0}) return false;
  if (!std::exchange(s.flush.timer, true))
    self->after(left, [self] {
      self->state.flush.timer = false;
      if (!self->ending()) flush_batch(self);
    });
  return true;
}

bool may_end(leader_actor* self) {
  const auto& s = self->state;
  const bool large = s.batch->bytes() >= self->group().limits.request_bytes / 4;
  if (large || s.handing_over) return true;
  if (!disk_is_busy(self) && !gathers(self)) return true;
  probe(rare::batch_kept_open);
  return false;
}

/// Bytes that may be executed yet before more is committed.
std::size_t room(leader_actor* self) {
  const auto& s = self->state;
  const auto waits = s.uncommitted.bytes + s.batch->bytes();
  const auto most = self->group().limits.uncommitted_bytes;
  return most > waits ? most - waits : 0;
}

/// After a pause another leader may have taken over, so this one's word alone, which is all that
/// async asks for, counts only once a majority has confirmed a round that was sent since.
bool word_counts(leader_actor* self) {
  const auto& s = self->state;
  return !replication::was_away(self) && s.rounds.confirmed >= s.rounds.sure_from;
}

void send(leader_actor* self, const gated_reply& reply) {
  for (const auto& msg : reply.frames) (void)self->node().send(reply.to.node, msg);
}

}  // namespace

void append(leader_actor* self, const entry_content& content) {
  auto& s = self->state;
  const auto entry = encode_entry(self->log().last_index().next(), self->epoch(), content);
  self->store().append(entry);
  s.flush.appended_at = self->now();
  s.uncommitted.entries.emplace_back(entry.index, entry.bytes->size());
  s.uncommitted.bytes += entry.bytes->size();
  s.linger.bytes += entry.bytes->size();
}

void propose(leader_actor* self, const entry_content& content) {
  append(self, content);
  if (!content.members.empty()) conf_change::reconfigure(self);
  append_linger::send_all(self);
}

void release_replies(leader_actor* self) {
  auto& s = self->state;
  if (s.gated.empty()) return;
  const auto commit = self->store().commit;
  const reply_watermarks now{self->log().last_index(), self->log().durable_index(), commit,
                            in_sync::match(self), s.rounds.confirmed};
  s.gated.release(now, [&](const gated_reply& reply) {
    if (reply.index > commit) probe(rare::replied_before_commit);
    send(self, reply);
  });
}

void advance(leader_actor* self) {
  auto& s = self->state;
  const auto index = replication::committable(self);
  if (index && self->store().commit.next() < s.first_own) probe(rare::old_epoch_committed);
  self->store().commit_up_to(index.value_or(log_index{}),
                             [&](const log_entry& entry) { s.ahead->committed(entry.index); });
  if (index && !s.uncommitted.entries.empty()) {
    while (!s.uncommitted.entries.empty() && s.uncommitted.entries.front().first <= *index) {
      s.uncommitted.bytes -= s.uncommitted.entries.front().second;
      s.uncommitted.entries.pop_front();
    }
    if (s.uncommitted.entries.empty() && !s.batch->empty()) schedule_flush(self);
  }
  if (conf_change::settle(self)) leave_when_told(self);
  self->maintain_state();
  s.rounds.confirmed = replication::confirmed_round(self);
  release_replies(self);
}

void schedule_flush(leader_actor* self) {
  if (std::exchange(self->state.flush.scheduled, true)) return;
  self->defer([self] {
    self->state.flush.scheduled = false;
    if (!self->ending()) flush_batch(self);
  });
}

void flush_batch(leader_actor* self) {
  auto& s = self->state;
  if (s.rounds.wanted) {
    s.rounds.wanted = false;
    replication::broadcast_heartbeat(self);
  }
  if (!s.batch->empty() && may_end(self)) append(self, s.batch->take());
  append_linger::flush_if_due(self);
  advance(self);
}

void gate(leader_actor* self, gated_reply reply) {
  auto& s = self->state;
  if (reply.frames.empty()) return;
  if (reply.index.none()) {
    send(self, reply);
    return;
  }
  if (reply.when == acknowledgement::async && !word_counts(self))
    reply.when = acknowledgement::quorum;
  // What former epochs left is committed only with its own first entry (thesis 6.4).
  reply.index = std::max(reply.index, s.first_own);
  // An entry of its own is appended after the request came; its commit confirms the leadership.
  if (reply.index > self->log().last_index() || reply.when == acknowledgement::async) {
    // nothing but its index
  } else if (replication::holds_lease(self)) {
    probe(rare::read_by_lease);
  } else {
    reply.round = s.rounds.newest + (mutant(bug::read_confirmed_by_earlier_round) ? 0 : 1);
    if (mutant(bug::read_unconfirmed)) reply.round = 0;
    if (mutant(bug::read_of_uncommitted))
      reply.index = std::min(reply.index, std::max(self->store().commit, s.first_own));
    s.rounds.wanted = true;
    probe(rare::read_waited);
  }
  s.gated.push(std::move(reply), self->store().commit);
  schedule_flush(self);
}

batch_limits limits_now(leader_actor* self) {
  constexpr std::size_t reserve = 64u << 10;
  const auto& limits = self->group().limits;
  const auto has_room = [self](std::uint64_t bytes) {
    return self->log().has_room(self->state.batch->bytes() + bytes);
  };
  return {
      .room = room(self),
      .entry_bytes = limits.entry_bytes,
      .request_bytes = limits.request_changes_bytes(),
      .reply_bytes = 2 * limits.frame_bytes,
      .disk_full = self->log().full(),
      .reserve_bytes = has_room(2 * reserve) ? reserve : 0,
      .much_reserve = has_room(limits.log.segment_bytes / 2),
      .stopping = self->state.handing_over.has_value() && !mutant(bug::serves_during_transfer)};
}

}  // namespace us::committing

namespace us::append_linger {

namespace {

using namespace std::chrono_literals;

/// Between two append requests. After a pause nothing is held back; under load the turns themselves
/// are the clock.
constexpr duration apart = 2ms;
/// What the last turn of a burst has left is sent by a timer, which is not cheap, and so not set
/// each time.
constexpr duration at_most = 4ms;
constexpr std::size_t bytes_max = 64u << 10;

bool due(leader_actor* self) {
  const auto& s = self->state;
  return s.gated.waits_for_others() || s.handing_over || s.linger.bytes > bytes_max ||
         self->now() - s.linger.sent_at >= apart;
}

void send_later(leader_actor* self) {
  if (std::exchange(self->state.linger.timer, true)) return;
  self->after(at_most, [self] {
    if (self->ending()) return;
    self->state.linger.timer = false;
    flush_if_due(self);
  });
}

}  // namespace

void send_all(leader_actor* self) {
  auto& g = self->state.linger;
  g.released = self->log().last_index();
  g.bytes = 0;
  g.sent_at = self->now();
  replication::pump(self);
}

void flush_if_due(leader_actor* self) {
  if (self->state.linger.released == self->log().last_index()) return;
  if (due(self)) return send_all(self);
  probe(rare::entries_lingered);
  send_later(self);
}

}  // namespace us::gathering
