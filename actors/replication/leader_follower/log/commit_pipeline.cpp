// Executed requests pass through four stages:
// 1. They collect in the open batch, until flush() decides to append it (can_append_batch()).
// 2. The new entry joins the *backlog*, the list of uncommitted entries. It may *linger*, that is,
//    be held back so that several entries share one message.
// 3. release_entries() sends it to the followers.
// 4. advance_commit() commits it, and release_replies() answers the clients.
//
// A read adds no entry. Its reply waits for a heartbeat *round*, which proves the leadership once a
// majority has acknowledged it (lease.hpp). To save messages, a round for reads goes only to a
// majority. It is *hedged*, that is, repeated to all followers, if it is not confirmed soon.
//
// A *flush* is one pass over all stages.
#include "actors/replication/leader_follower/log/commit_pipeline.hpp"

#include "actors/replication/leader_follower/leader.hpp"
#include "actors/replication/leader_follower/log/in_sync.hpp"
#include "actors/replication/leader_follower/log/replicator.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/core/ensure.hpp"

#include <algorithm>
#include <stdexcept>
#include <utility>

namespace understudy::raft {

namespace {

using namespace std::chrono_literals;

/// On a long link, group commit spreads this many entries over the time of one commit, so that a
/// write waits for only a part of a round trip.
constexpr int entries_per_commit_time = 4;
constexpr duration group_commit_delay_min = 2ms;
/// The minimum interval between two sends of lingering entries. The first entry after an idle
/// period is sent immediately. Under load, each batch checks the interval, so no timer is needed.
constexpr duration entry_linger_interval = 2ms;
/// The delay of the timers that send the last entries of a burst and that hedge a round for reads.
/// Timers are expensive, so the leader does not set a new timer for each batch or round.
constexpr duration lazy_timer_delay = 4ms;
/// Lingering entries of this size are worth a message of their own.
constexpr std::size_t entry_linger_bytes_max = 64u << 10;
/// The leader holds a write in the log entry and in the uncommitted state.
constexpr std::size_t uncommitted_copies = 2;

/// Returns true if two entries are waiting for the local disk. With interval syncing and a small
/// batch, one waiting entry suffices, because passing an entry to the disk thread then costs more
/// than the write.
bool is_leader_disk_busy(leader_actor* self) {
  constexpr std::size_t small_batch_bytes = 16u << 10;
  const bool synced = self->group().limits.log.sync_interval == duration{0};
  const bool one_is_enough = !synced && self->state.batch->bytes() < small_batch_bytes;
  const auto waiting = self->log().last_index().value - self->log().durable_index().value;
  const std::uint64_t waiting_max = one_is_enough ? 0 : 1;
  return waiting > waiting_max;
}

/// Returns how many entries may be uncommitted at once, given that `count` entries have just taken
/// `time` to commit.
///
/// The request_scheduler may use four fifths of a request's timeout, so the backlog must commit
/// within the last fifth. The minimum is twice the number of entries that group commit keeps in
/// flight.
std::uint64_t committable_entries(std::size_t count, duration time, duration request_timeout) {
  const auto commit_budget = request_timeout / 5;
  // The added microsecond prevents a division by zero.
  const auto fitting = commit_budget * static_cast<std::int64_t>(count) / (time + 1us);
  constexpr std::int64_t entries_min = 8;
  return static_cast<std::uint64_t>(std::max<std::int64_t>(fitting, entries_min));
}

/// Returns the interval at which entries may follow each other without waiting for a commit, now
/// that the commit of `index` has taken `time`. Returns 0 if they must wait, because the links to
/// the followers that stored the entry explain less than half of that time.
duration pipelining_interval(leader_actor* self, log_index index, duration time) {
  const auto is_distant = [&](const tracked_follower& each) {
    return each.progress.match() >= index &&
           2 * self->node().observed->speeds.of(each.node).round_trip > time;
  };
  if (std::ranges::none_of(self->state.followers, is_distant)) return duration{0};
  return std::max(time / entries_per_commit_time, group_commit_delay_min);
}

/// Chooses the replica that may write a snapshot. The replicas take turns, and the turn passes on
/// once its holder has finished or has fallen silent. The leader has it while no follower wants it.
void assign_snapshot_turn(leader_actor* self) {
  auto& s = self->state;
  auto* snapshots = self->store().snapshots.get();
  if (snapshots == nullptr) return;
  const auto wants_turn = [self](const tracked_follower& each) {
    return each.wants_snapshot_turn && !replicator::is_silent(self, each);
  };

  // The turn belongs to a follower, or else to the leader itself.
  const auto* holder = s.find(s.snapshot_turn);
  const bool is_in_use = holder != nullptr ? wants_turn(*holder) : snapshots->is_in_progress();
  if (is_in_use) return;

  const auto next = std::ranges::find_if(s.followers, wants_turn);
  s.snapshot_turn = next != s.followers.end() ? next->node : self->node().id;
  snapshots->set_turn(next == s.followers.end());
}

/// Runs `f` after `delay`, unless `own` is running already, or the role has ended by then.
template <class F>
void after_once(leader_actor* self, timer& own, duration delay, F f) {
  own.start_unless_running(*self, delay, [self, f = std::move(f)] {
    if (!self->is_ending()) f();
  });
}

void send_pending_reply(leader_actor* self, const pending_reply& reply) {
  for (const auto& msg : reply.frames) (void)self->node().send(reply.to.node, msg);
}

}  // namespace

commit_pipeline::commit_pipeline(leader_actor* self)
    : self_(self), memory_(&self->node(), memory_use::replication) {}

void commit_pipeline::count_memory() {
  const auto& batch = self_->state.batch;
  memory_.set(uncommitted_copies * (backlog_bytes_ + (batch ? batch->bytes() : 0)));
}

// -- Appending entries, and releasing them to the followers

void commit_pipeline::append(const entry_content& content) {
  const auto entry = encode_entry(self_->log().last_index().next(), self_->epoch(), content,
                                  self_->group().limits.idempotency_seconds);
  self_->store().append(entry);

  // The entry stays in the backlog until it is committed, and lingers until it is released.
  flush_.last_append_at = self_->now();
  backlog_.push_back({entry.index, entry.bytes->size(), flush_.last_append_at, backlog_.size()});
  backlog_bytes_ += entry.bytes->size();
  linger_.bytes += entry.bytes->size();
  count_memory();
}

void commit_pipeline::append_batch() {
  append(self_->state.batch->seal());
}

void commit_pipeline::propose_batch() {
  if (self_->state.batch->empty()) return;
  append_batch();
  release_entries();
}

void commit_pipeline::propose(entry_content content) {
  // An open batch would have reserved the index of this entry.
  ensure(self_->state.batch->empty());
  content.created_ms = self_->group_time_ms();
  content.leader = self_->node().id;
  append(content);
  if (!content.members.empty()) self_->state.conf_changes.apply_configuration();
  release_entries();
}

void commit_pipeline::release_entries() {
  linger_.released_index = self_->log().last_index();
  linger_.bytes = 0;
  linger_.released_at = self_->now();
  replicator::send_missing_entries(self_);
}

/// Sends new entries immediately if a client is waiting for replication, and otherwise after a
/// short linger period that combines several entries.
void commit_pipeline::release_entries_if_due() {
  if (linger_.released_index == self_->log().last_index()) return;

  const bool is_awaited = replies_.has_quorum_waiters() || self_->state.transfer.is_active();
  const bool has_many_bytes = linger_.bytes > entry_linger_bytes_max;
  const auto has_lingered = [this] {
    return self_->now() - linger_.released_at >= entry_linger_interval;
  };
  if (is_awaited || has_many_bytes || has_lingered()) {
    release_entries();
    return;
  }

  // If no further batch follows, the timer sends the entries.
  after_once(self_, linger_.release_timer, lazy_timer_delay, [this] { release_entries_if_due(); });
}

/// Returns true if the batch should stay open because clients are waiting for earlier entries to
/// commit. On a long link, starts a timer that ends the delay. Returns false while async requests
/// are waiting or some entries are unsent.
bool commit_pipeline::defer_for_group_commit() {
  if (backlog_.empty() || !replies_.has_quorum_waiters()) return false;
  if (replies_.has_async_waiters() || released_index() < self_->log().last_index()) return false;

  // On a short link, the commit of the backlog flushes the batch (shrink_backlog()).
  if (pipelining_interval_ == duration{0}) return true;
  const auto remaining = pipelining_interval_ - (self_->now() - flush_.last_append_at);
  if (remaining <= duration{0}) return false;
  after_once(self_, flush_.commit_timer, remaining, [this] { flush(); });
  return true;
}

/// Returns false if the batch should stay open for more requests (group commit).
bool commit_pipeline::can_append_batch() {
  // A large batch gains nothing by growing, and a transfer waits for the batch.
  const bool large = self_->state.batch->bytes() >= self_->group().limits.append_bytes / 4;
  if (large || self_->state.transfer.is_active()) return true;
  if (!is_leader_disk_busy(self_) && !defer_for_group_commit()) return true;
  coverage_mark(coverage_point::batch_kept_open);
  return false;
}

/// Returns true if a flush would neither append the batch nor send an entry. Whatever ends the wait
/// flushes by itself: the commit of the backlog, the disk or the timer of group commit.
bool commit_pipeline::is_batch_held() {
  if (backlog_.empty() || released_index() < self_->log().last_index()) return false;
  return !can_append_batch();
}

// -- Heartbeat rounds for reads

/// Starts a heartbeat round for reads. It goes only to the followers that have acknowledged the
/// last confirmed round, which are a majority. If the commit index has changed, the round goes to
/// all followers, because their own reads may be waiting for that index.
void commit_pipeline::start_read_round() {
  const auto commit = self_->store().commit;
  const bool is_news = commit != announced_commit_;
  announced_commit_ = commit;
  constexpr std::uint64_t any_round = 0;
  const auto round_min = is_news ? any_round : self_->state.rounds.confirmed();
  replicator::broadcast_heartbeat(self_, /*probe_inflight=*/false, round_min);

  // If one of the chosen followers stalls, the skipped ones must step in.
  const auto is_skipped = [&](const auto& each) { return each.contact.round() < round_min; };
  if (std::ranges::any_of(self_->state.followers, is_skipped)) hedge_read_round();
}

/// Asks all followers if the newest round is not confirmed soon. A follower that stalls thus delays
/// the reads only once, because the next rounds skip that follower.
void commit_pipeline::hedge_read_round() {
  const auto round = self_->state.rounds.last_sent();
  after_once(self_, hedge_timer_, lazy_timer_delay, [this, round] {
    const auto& rounds = self_->state.rounds;
    if (replies_.empty() || rounds.confirmed() == rounds.last_sent()) return;

    // If only a later round is open, that round gets a full delay of its own.
    if (rounds.confirmed() < round)
      replicator::broadcast_heartbeat(self_);
    else
      hedge_read_round();
  });
}

// -- Flushing and committing

void commit_pipeline::flush() {
  // One round confirms all reads that have arrived since the last flush.
  if (heartbeat_requested_) {
    heartbeat_requested_ = false;
    start_read_round();
  }

  if (!self_->state.batch->empty() && can_append_batch()) append_batch();
  release_entries_if_due();
  advance_commit();
}

void commit_pipeline::schedule_flush() {
  if (flush_.scheduled) return;
  flush_.scheduled = true;
  self_->defer([this] {
    flush_.scheduled = false;
    if (!self_->is_ending()) flush();
  });
}

void commit_pipeline::advance_commit() {
  auto& s = self_->state;

  // Apply even without a new commit index, because the storage engine may have refused earlier
  // entries. An applied entry leaves the uncommitted state.
  const auto index = replicator::committable_index(self_);
  bool has_begun_epoch = false;
  self_->store().commit_up_to(index.value_or(log_index{}), [&](const log_entry& entry) {
    s.uncommitted->on_applied(entry.index);
    if (entry.index == s.epoch_start_index) has_begun_epoch = true;
  });
  // Only now do the records show all earlier entries. No reply of this epoch has left yet, which
  // could say that a stored record is missing.
  if (has_begun_epoch && !self_->store().feed->check_received_keys())
    throw std::runtime_error{"partition_by() would hide stored records"};
  if (index && !backlog_.empty()) shrink_backlog(*index);

  // Let the work proceed that waits for a commit.
  s.conf_changes.on_commit();
  assign_snapshot_turn(self_);

  // Most calls find nothing new to maintain. What depends only on time follows the heartbeats.
  const std::pair position{self_->store().applied, self_->log().synced_index()};
  if (std::exchange(maintained_at_, position) != position) self_->maintain_state();

  // A reply needs both its entries committed and its heartbeat round confirmed.
  s.rounds.confirm(replicator::confirmed_round(self_));
  release_replies();
}

/// Removes the entries up to `commit` from the backlog, and measures how long their commit took.
void commit_pipeline::shrink_backlog(log_index commit) {
  while (!backlog_.empty() && backlog_.front().index <= commit) {
    const auto& entry = backlog_.front();
    const auto time = self_->now() - entry.appended_at;
    self_->group().commit_times.observe(time);
    pipelining_interval_ = pipelining_interval(self_, entry.index, time);
    backlog_bytes_ -= entry.bytes;
    backlog_entries_max_ =
        committable_entries(entry.ahead + 1, time, self_->node().timing.request_timeout);
    backlog_.pop_front();
  }
  count_memory();

  // Group commit has kept the batch open for these entries.
  if (backlog_.empty() && !self_->state.batch->empty()) schedule_flush();
}

// -- Replies

/// Makes `reply` wait for the next heartbeat round, unless a lease confirms the leadership.
void commit_pipeline::confirm_leadership(pending_reply& reply) {
  if (replicator::holds_lease(self_)) {
    coverage_mark(coverage_point::read_by_lease);
    return;
  }

  // A round that is already under way may have been answered before the request arrived.
  reply.round = self_->state.rounds.last_sent() + 1;
  heartbeat_requested_ = true;
}

void commit_pipeline::enqueue_reply(pending_reply reply) {
  const auto& s = self_->state;
  if (reply.frames.empty()) return;
  // A reply that depends on no data, such as a redirect, need not wait.
  if (reply.index.is_none()) {
    send_pending_reply(self_, reply);
    return;
  }

  // An `async` reply needs only the local disk, and a failover may lose its write. Wait for a
  // majority instead in two cases: after a pause, another leader may have been elected; and while
  // the followers respond but store nothing, the number of writes at risk would grow without bound.
  if (reply.mode == acknowledgement::async) {
    const bool may_be_deposed = s.rounds.is_unconfirmed_after_pause(self_->now());
    if (may_be_deposed || s.quorum_loss.cannot_commit()) reply.mode = acknowledgement::quorum;
  }

  // Entries of earlier epochs are known to be committed only once this epoch's first entry is
  // committed (Raft thesis, 6.4).
  reply.index = std::max(reply.index, s.epoch_start_index);

  // The leader must prove that it still led after the request arrived. If the reply waits for an
  // entry that is not appended yet, the commit of that entry is the proof. Otherwise it needs a
  // round.
  if (reply.index <= self_->log().last_index() && reply.mode != acknowledgement::async)
    confirm_leadership(reply);
  const bool waits_for_open_batch = reply.index > self_->log().last_index();
  replies_.push(std::move(reply), self_->store().commit);
  if (!waits_for_open_batch || !is_batch_held()) schedule_flush();
}

reply_watermarks commit_pipeline::watermarks() const {
  return {self_->log().last_index(), self_->log().durable_index(), self_->store().commit,
          in_sync::min_match(self_), self_->state.rounds.confirmed()};
}

void commit_pipeline::release_replies() {
  if (replies_.empty()) return;
  const auto commit = self_->store().commit;
  replies_.release(watermarks(), [&](const pending_reply& reply) {
    ++released_reply_count_;
    if (reply.index > commit) coverage_mark(coverage_point::replied_before_commit);
    send_pending_reply(self_, reply);
  });
}

// -- Limits and monitoring

batch_limits commit_pipeline::current_limits() const {
  // The disk space that a batch must leave free.
  constexpr std::size_t reserve = 64u << 10;
  const auto& limits = self_->group().limits;
  const auto& log = self_->log();
  const auto batch_bytes = self_->state.batch->bytes();

  // The uncommitted entries must fit both the group's limit and the node's memory.
  const auto capacity = std::min(limits.uncommitted_bytes, memory_.limit() / uncommitted_copies);
  // A request may exceed the free capacity, unless the node's memory is the limit and replication
  // has used up its guaranteed share. Thus one large write, which may be a delete, always fits.
  const auto& account = memory_.account();
  const bool is_within_share = account.held(memory_use::replication) <= account.guaranteed();

  // The followers can commit without the leader's disk, so the limit on uncommitted entries does
  // not bound the unwritten ones. Only large batches overtake a busy disk (can_append_batch()).
  const bool has_room = self_->store().backlog->has_room(limits.append_bytes / 4);

  // Entries beyond this index would not be committed within the request timeout.
  const log_index timely{log.last_index().value - backlog_.size() + backlog_entries_max_};

  return {.available_bytes = capacity - std::min(backlog_bytes_ + batch_bytes, capacity),
          .withheld_bytes = limits.uncommitted_bytes - capacity,
          .may_overshoot = capacity == limits.uncommitted_bytes || is_within_share,
          .disk_full = log.is_full(),
          .reserve_bytes = log.has_room(batch_bytes + 2 * reserve) ? reserve : 0,
          .has_spare_reserve = log.has_room(batch_bytes + limits.log.segment_bytes / 2),
          .stopping = self_->state.transfer.is_active(),
          .members = &self_->configuration(),
          .last_timely_index = has_room ? timely : log_index{}};
}

/// The progress watch reports a stall if the returned value stays the same. nullopt means that the
/// pipeline has nothing to do, or waits for a disk or a peer.
progress_mark commit_pipeline::progress() const {
  const auto reached = watermarks();
  // If the leader could append or commit, the commit index must move. Otherwise only ready replies
  // must leave.
  const bool can_append =
      !self_->state.batch->empty() && backlog_.empty() && reached.durable == reached.written;
  if (can_append || replicator::committable_index(self_)) return reached.commit.value;
  return replies_.has_ready(reached) ? progress_mark{released_reply_count_} : std::nullopt;
}

bool commit_pipeline::is_idle() const {
  return self_->state.batch->empty() && !heartbeat_requested_ && replies_.empty();
}

}  // namespace understudy::raft
