// The leader's message handlers and timers. The components in leader_state do most of the work.
//
// A client's write takes this path:
// 1. handle_submit_batch() queues the client's requests. The scheduler later runs them in *slices*,
//    so that one large batch does not block the event loop.
// 2. execute_slice() runs the service's code, which adds its changes to the *open batch*, the next
//    log entry.
// 3. The commit pipeline appends that entry and sends it to the followers.
// 4. handle_append_reply() and on_leader_log_durable() advance the commit index, and the pipeline
//    sends the reply.
//
// A *transfer* hands the leadership to a follower (leadership_transfer.hpp).
#include "actors/replication/leader_follower/leader.hpp"

#include "actors/replication/leader_follower/election/vote_messages.hpp"
#include "actors/replication/leader_follower/log/in_sync.hpp"
#include "actors/replication/leader_follower/log/replicator.hpp"
#include "actors/replication/leader_follower/membership/replica_mover.hpp"
#include "actors/replication/leader_follower/reads/follower_reads.hpp"
#include "actors/replication/leader_follower/recovery/rollback_detector.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_sender.hpp"
#include "actors/replication/replica/requests/client_messages.hpp"
#include "actors/replication/replica/scheduling/periodic_tasks.hpp"
#include "runtime/core/ensure.hpp"
#include "runtime/node/findings/notices.hpp"

#include <algorithm>
#include <iterator>

namespace understudy::raft {

namespace {

using namespace std::chrono_literals;

void handle_submit_batch(leader_actor* self, const frame& encoded, const sender& from);
void handle_open_session(leader_actor* self, message::OpenSession::Reader request,
                         const sender& from);
void handle_read_index(leader_actor* self, message::ReadIndex::Reader request, const sender& from);
void handle_append_reply(leader_actor* self, message::AppendReply::Reader reply,
                         const sender& from);
void on_leader_log_durable(leader_actor* self);
void handle_transfer_request(leader_actor* self, message::TransferRequest::Reader request,
                             const sender& from);
void on_view_changed(leader_actor* self);
void on_leader_stop(leader_actor* self);
void add_leader_facts(leader_actor* self, replica_facts& facts);
void init_leader_state(leader_actor* self);
void start_epoch(leader_actor* self);
void start_leader_timers(leader_actor* self);
void watch_leader_progress(leader_actor* self);

std::vector<typed_handler> leader_handlers(leader_actor* self) {
  std::vector<typed_handler> handlers{
      on_frame<message::SubmitBatch>(std::bind_front(handle_submit_batch, self)),
      on<message::ReadIndex>(std::bind_front(handle_read_index, self)),
      on<message::AppendReply>(std::bind_front(handle_append_reply, self)),
      on<message::OpenSession>(std::bind_front(handle_open_session, self)),
      on<message::TransferRequest>(std::bind_front(handle_transfer_request, self)),
      snapshot_sender::reply_handler(self),
      // Listed here so that a RecoveryStateRequest unquiesces the leader.
      recovery_state_handler(self),
  };
  // The rival handlers make the leader step down for a newer epoch.
  std::ranges::move(rival_handlers(self), std::back_inserter(handlers));
  return handlers;
}

}  // namespace

caf::behavior leader(leader_actor* self) {
  init_leader_state(self);
  auto& s = self->state;
  watch_leader_progress(self);
  self->attach_log([self] { on_leader_log_durable(self); });
  start_epoch(self);
  start_leader_timers(self);

  return self->serve_role(
      s.quiescence.unquiescing_handlers(leader_handlers(self)),
      {.on_node_status =
           [&s](const node_status_changed& change) { s.quiescence.on_node_status(change); },
       .on_stop = [self] { on_leader_stop(self); },
       .on_status = [self](auto status) { replicator::fill_status(self, status); },
       .add_facts = std::bind_front(add_leader_facts, self),
       .on_view_changed = [self] { on_view_changed(self); }});
}

namespace {

// -- Client requests

void execute_slice(leader_actor* self, request_slice& slice);
void handle_reads(leader_actor* self, request_slice& slice);
bool redirects(leader_actor* self, message::SubmitBatch::Reader batch);
void abandon_batch(leader_actor* self, const request_slice& slice);

/// Queues a batch of client requests for execution.
void handle_submit_batch(leader_actor* self, const frame& encoded, const sender& from) {
  // A batch that names an epoch is meant only for the leader of that epoch. That leader may have
  // rejected it, and the client may rely on the rejection, so no later leader may execute a delayed
  // copy (attempt_history.hpp).
  if (!from.epoch.is_none() && from.epoch != self->epoch()) return;

  // During a transfer, execute_slice() only redirects the batch. Do that at once, so that the
  // client does not wait behind the queued batches.
  if (self->state.transfer.is_active()) {
    opened_frame opened{encoded};
    if (const auto batch = opened.body<message::SubmitBatch>(); redirects(self, batch)) {
      whole_batch slice{batch, from};
      execute_slice(self, slice);
      return;
    }
  }

  // The scheduler executes the batch in slices, between which the leadership may end.
  const auto execute = [self](request_slice& slice) {
    if (self->is_ending() || redirects(self, slice.batch())) {
      abandon_batch(self, slice);
      return;
    }
    self->state.quiescence.unquiesce();
    execute_slice(self, slice);
  };
  const auto is_retry = [self](auto batch, auto request) {
    return self->state.batch->is_retry(session_id{batch.getSession()}, request);
  };
  self->state.requests.submit(*self, encoded, from, execute, is_retry);
}

void handle_open_session(leader_actor* self, message::OpenSession::Reader request,
                         const sender& from) {
  auto& s = self->state;
  if (s.pipeline.current_limits().stopping) return;  // The client will retry.
  s.pipeline.enqueue_reply(
      s.batch->open_session(request, from, self->epoch(), self->log().last_index().next()));
}

/// Replies to a follower's ReadIndex request once the leadership is confirmed (Raft thesis, 6.4).
/// Every previously committed write is at or below the commit index or belongs to an earlier epoch,
/// so the read index is at least the index of this epoch's first entry.
void handle_read_index(leader_actor* self, message::ReadIndex::Reader request, const sender& from) {
  const auto commit = self->store().commit;
  const auto index = std::max(commit, self->state.epoch_start_index);
  const envelope head{.from = {self->node().id, self->group().replica},
                      .to = from.actor,
                      .epoch = self->epoch(),
                      .may_overtake = true};
  const auto reply_frame = make_frame<message::ReadIndexReply>(
      head,
      [&](message::ReadIndexReply::Builder reply) {
        reply.setNonce(request.getNonce());
        reply.setTimeMillis(self->group_time_ms());
        reply.setIndex(index.value);
      },
      /*words=*/8);
  self->state.pipeline.enqueue_reply(
      {index, /*round=*/0, from.reply_address(), {reply_frame}, acknowledgement::quorum});
}

/// Runs the handlers for a part of a client's batch, and queues the reply until it may be sent.
void execute_slice(leader_actor* self, request_slice& slice) {
  if (slice.batch().getReads() != message::ReadMode::LEADER) {
    handle_reads(self, slice);
    return;
  }

  // The batch calls `flush_entry` when its entry is full, and continues at the returned index.
  auto& s = self->state;
  const auto flush_entry = [&] {
    s.pipeline.append_batch();
    return self->log().last_index().next();
  };
  s.pipeline.enqueue_reply(s.batch->execute(slice, self->epoch(), self->log().last_index().next(),
                                            s.pipeline.current_limits(), flush_entry));
  s.pipeline.count_memory();
}

/// Serves reads whose policy allows any replica to reply. Local reads use the committed state, if
/// that state is recent enough. All other reads are served linearizably, which satisfies every
/// staleness bound. The committed state alone would not suffice, because a new leader's commit
/// index may lag behind the commit index of its followers.
void handle_reads(leader_actor* self, request_slice& slice) {
  const auto batch = slice.batch();
  const auto& from = slice.client();
  auto& s = self->state;
  const auto& store = self->store();

  // The committed state serves a local read if it contains all that the client has seen.
  const bool has_applied =
      store.applied.value >= batch.getMinIndex() && store.applied >= store.consistent_index;
  if (batch.getReads() == message::ReadMode::LOCAL && has_applied) {
    const auto as_of = store.staleness.as_of();
    const auto age = as_of ? std::optional{self->now() - *as_of} : std::nullopt;
    // The reply waits neither for a commit nor for a round of heartbeats.
    s.pipeline.enqueue_reply(
        {/*index=*/{}, /*round=*/0, from.reply_address(),
         follower_reads::execute_reads(self, slice, age, self->group_time_ms())});
    return;
  }

  // Any other read also sees uncommitted writes, including those of the open batch. Its reply
  // therefore waits until the last of them is committed.
  const auto last = self->log().last_index();
  const auto index = s.batch->empty() ? last : last.next();
  s.pipeline.enqueue_reply({index, /*round=*/0, from.reply_address(),
                            follower_reads::execute_reads(self, *s.uncommitted, slice, index),
                            acknowledgement::quorum});
}

/// Returns true if a leadership transfer makes the leader redirect `batch`.
bool redirects(leader_actor* self, message::SubmitBatch::Reader batch) {
  return self->state.transfer.is_active() && batch.getReads() == message::ReadMode::LEADER;
}

/// Gives up a queued batch, because the leadership is ending. The client resends it to the next
/// leader.
///
/// A redirect tells the client that no request of the batch was executed (attempt_history.hpp).
/// That would be false if earlier slices have run, so such a batch gets no reply at all.
void abandon_batch(leader_actor* self, const request_slice& slice) {
  if (!slice.progress.is_continued)
    redirect_batch(*self, slice.batch(), slice.client(), {.epoch = self->epoch()});
}

// -- Replication, and changes of the leadership

/// Handles a follower's acknowledgement or rejection of an append request.
void handle_append_reply(leader_actor* self, message::AppendReply::Reader reply,
                         const sender& from) {
  switch (replicator::handle_append_reply(self, reply, from)) {
    case replicator::reply_effect::none: return;
    case replicator::reply_effect::newer_epoch:
      self->transition_to(role::follower, self->name_of(from.node) + " has a newer epoch");
      return;
    case replicator::reply_effect::advanced: break;
  }

  // The follower has advanced. That may commit entries, make room in its window, and complete what
  // a membership change or a leadership transfer waits for.
  auto& s = self->state;
  s.quiescence.on_append_reply(reply.getQuiescent(), reply.getRound());
  s.pipeline.advance_commit();
  replicator::send_missing_entries(self);
  s.conf_changes.resume();
  s.transfer.resume();
}

/// Continues after entries have reached the leader's own disk.
void on_leader_log_durable(leader_actor* self) {
  self->state.pipeline.flush();
  // Witnesses receive entries only after the entries are durable.
  if (!self->is_ending()) replicator::send_missing_entries(self);
}

/// Handles an operator's request to move the leadership to a certain node.
void handle_transfer_request(leader_actor* self, message::TransferRequest::Reader request,
                             const sender& from) {
  const bool is_known_sender = from.node == self->node().id || self->node().has_node(from.node) ||
                               self->configuration().find(from.node) != nullptr;
  if (!is_known_sender) return;

  // If this node is the target, it only has to keep the balancer from moving the leadership away.
  const node_id target{request.getNode()};
  const bool pins_self = target == self->node().id && self->state.balancer.pin_leader();
  const status started =
      pins_self ? done{} : self->state.transfer.start_to(target, /*pinned=*/true);
  send_transfer_reply(self, started, from);
}

/// Wakes a quiescent group, whose heartbeats then apply the new assignment and leader order.
void on_view_changed(leader_actor* self) {
  self->state.conf_changes.apply_configuration();
  self->state.quiescence.unquiesce();
}

/// Hands the leadership over before the node stops, which spares the group an election timeout.
void on_leader_stop(leader_actor* self) {
  self->state.quiescence.unquiesce();
  self->state.transfer.start_to_any();
}

void add_leader_facts(leader_actor* self, replica_facts& facts) {
  facts.quorum_problem = self->state.quorum_loss.problem(*self);
}

// -- The start of an epoch

void start_group_clock(leader_actor* self);
void finish_recovery(leader_actor* self);
entry_content make_epoch_start_entry(leader_actor* self);
std::optional<periodic_task_result> run_periodic_task(leader_actor* self,
                                                      const service::periodic_task& periodic);
void schedule_key_expiry(leader_actor* self);
void schedule_time_check(leader_actor* self);

void init_leader_state(leader_actor* self) {
  auto& s = self->state;
  // Records that are ahead of the log would show writes that no entry explains.
  ensure(self->log().last_index() >= self->store().consistent_index, self->log().last_index().value,
         self->store().consistent_index.value);
  s.conf_changes.apply_configuration();
  start_group_clock(self);
  s.uncommitted.emplace(self->store());
  s.batch.emplace(self->node(), self->group(), *s.uncommitted);
  s.epoch_start_index = self->log().last_index().next();
}

/// Announces the leadership, and appends the first entry of the epoch.
void start_epoch(leader_actor* self) {
  self->announce_leader(self->node().id);
  finish_recovery(self);
  self->store().catch_up.finish();
  self->state.pipeline.propose(make_epoch_start_entry(self));
  in_sync::update_gauge(self);
}

void start_leader_timers(leader_actor* self) {
  start_heartbeats(self);
  self->state.quiescence.subscribe();
  schedule_key_expiry(self);
  schedule_time_check(self);
  start_periodic_tasks(
      *self, self->state.requests, self->group().service, self->group().name,
      [self](const service::periodic_task& periodic) { return run_periodic_task(self, periodic); });
}

/// Starts the group's time no earlier than the newest entry, so that the time never goes back.
void start_group_clock(leader_actor* self) {
  const auto last = self->log().last_index();
  const auto newest_ms = last.is_none() ? 0 : self->entry_time_ms(last).value_or(0);
  self->store().clock.become_leader(newest_ms, *self->node().ports.clock,
                                    self->node().observed->clocks);
}

/// Marks a newly elected leader as fully recovered. A replica that had forgotten committed entries
/// could not have won the election.
void finish_recovery(leader_actor* self) {
  auto next = self->store().recovery;
  if (next.counts_for_quorum()) return;
  next.admit();
  persist_recovery_state(self, std::move(next), [] {});
}

/// Returns the no-op entry that starts an epoch. Committing this entry also commits the entries of
/// earlier epochs (Raft thesis, 3.6.2). The group's very first entry additionally records the
/// initial members.
entry_content make_epoch_start_entry(leader_actor* self) {
  entry_content content;
  if (self->configuration().index().is_none()) content.members = self->configuration().members();
  return content;
}

/// Registers the work that must not stand still while this replica leads (progress_watch.hpp).
void watch_leader_progress(leader_actor* self) {
  const auto watch = [self](const char* what, auto sample) {
    watch_progress(*self, self->key(), what,
                   [self, sample] { return self->is_ending() ? std::nullopt : sample(); });
  };
  self->inspect_backlog("entries and replies of a leader",
                        [self] { return self->is_ending() || !self->state.pipeline.is_idle(); });
  watch("requests", [self] { return self->state.requests.progress(); });
  watch("commits", [self] { return self->state.pipeline.progress(); });
  watch("appends", [self] { return replicator::send_progress(self); });
}

// -- Timers

void discount_local_pause(leader_actor* self, duration pause);
bool check_quorum(leader_actor* self, duration pause, time_point& grace_end);
duration quorum_timeout_of(leader_actor* self);
void tick_components(leader_actor* self);

/// Sends heartbeats until the leader steps down or the group quiesces.
void schedule_heartbeat(leader_actor* self, time_point grace_end = {}) {
  const duration interval = self->node().timing.leader_heartbeat;
  self->after(interval, [self, grace_end, due = self->now() + interval]() mutable {
    if (self->is_ending()) return;

    // A timer that fires late shows for how long this node was unable to hear its followers.
    const auto pause = self->now() - due;
    discount_local_pause(self, pause);

    // Both checks may end the role.
    if (!check_quorum(self, pause, grace_end) || !self->state.transfer.tick()) return;
    tick_components(self);

    // An idle group stops its heartbeats. start_heartbeats() resumes them.
    if (self->state.quiescence.try_quiesce()) return;
    replicator::broadcast_heartbeat(self, /*probe_inflight=*/true);
    replicator::send_missing_entries(self);
    schedule_heartbeat(self, grace_end);
  });
}

/// Shifts the leader's timeouts by `pause`, the time for which this node was busy or not scheduled.
/// The leader could not process follower replies or disk completions during the pause, so the pause
/// must not count against the followers or the disk.
void discount_local_pause(leader_actor* self, duration pause) {
  auto& s = self->state;
  const auto now = self->now();
  for (auto& f : s.followers) {
    f.contact.discount_local_pause(pause, now);
    f.sync.discount_local_pause(pause, now);
  }
  s.transfer.discount_local_pause(pause);
}

/// Steps down and returns false if no majority has responded lately (Raft thesis, 6.2). Extends
/// `grace_end`, the time before which the leader does not step down.
///
/// Suppose that slow requests occupy all nodes, and that the followers b and c finish before the
/// leader a. They then send no busy heartbeats, and have no heartbeat of node a to answer. When a
/// resumes after its `pause`, they look silent. If they were heard during that pause, node a
/// therefore gives them some more time.
bool check_quorum(leader_actor* self, duration pause, time_point& grace_end) {
  const auto timeout = quorum_timeout_of(self);
  if (replicator::has_quorum_contact(self, timeout + pause))
    grace_end = std::max(grace_end, self->now() + std::min(pause, timeout));
  if (self->now() < grace_end || replicator::has_quorum_contact(self, timeout)) return true;
  self->transition_to(role::follower,
                      "no contact with a majority for " + std::to_string(timeout / 1ms) + " ms");
  return false;
}

/// Returns how long a leader may go without contact to a majority: the longest election timeout.
duration quorum_timeout_of(leader_actor* self) {
  return 2 * self->node().timing.election_timeout_min;
}

/// Lets the leader's components retry and time out, once for each heartbeat.
void tick_components(leader_actor* self) {
  auto& s = self->state;
  const auto timeout = quorum_timeout_of(self);
  s.balancer.tick();

  // Give up on appends that a silent follower will never answer, so that they are sent again.
  for (auto& f : s.followers) {
    f.progress.retry_full_disk();
    if (replicator::time_since_contact(self, f) > timeout) f.progress.reset_inflight();
  }

  // Continue the work that spans many heartbeats: membership changes, snapshots and moves.
  s.conf_changes.erase_removed_followers(timeout);
  s.quorum_loss.check_followers(self);
  s.is_moving = replica_mover::is_moving(*self);
  self->maintain_state();
  snapshot_sender::tick(self, timeout);
  s.conf_changes.resume();
  replica_mover::advance(self);

  // Replies that wait for all replicas need not wait for one that has fallen out of sync.
  if (in_sync::update_set(self)) s.pipeline.release_replies();
  rollback_detector::tick(self);
}

/// Runs one step of a service's periodic task. Returns nullopt if the role is ending.
std::optional<periodic_task_result> run_periodic_task(leader_actor* self,
                                                      const service::periodic_task& periodic) {
  if (self->is_ending()) return std::nullopt;
  const auto limits = self->state.pipeline.current_limits();
  if (limits.is_overloaded() || limits.disk_full || limits.stopping)
    return periodic_task_result{};  // Skip this run of the task.

  // The task's writes share the open batch. No client request may follow to flush it.
  auto& batch = *self->state.batch;
  auto outcome = batch.run_periodic_task(periodic, self->log().last_index().next(), limits);
  if (!batch.empty()) {
    self->state.quiescence.unquiesce();
    self->state.pipeline.schedule_flush();
  }
  return outcome;
}

/// Periodically appends an empty entry if idempotency keys have expired.
///
/// The replicas drop expired keys only when they apply an entry, so a group without writes would
/// keep them forever. The entry wakes a quiescent group, so the check is normally rare. It runs
/// every second if the keys take much memory, because they may then be the reason why no write is
/// admitted.
void schedule_key_expiry(leader_actor* self) {
  const std::chrono::seconds lifetime{self->group().limits.idempotency_seconds};
  const bool holds_many = self->store().sessions.keys().bytes() > replica_share_bytes;
  const duration interval = holds_many ? 1s : std::min<duration>(lifetime, 1min);
  self->after(interval, [self] {
    if (self->is_ending()) return;
    schedule_key_expiry(self);

    // An entry that is on its way will expire the keys anyway.
    auto& s = self->state;
    const auto& store = self->store();
    if (!s.batch->empty() || !store.unapplied.empty()) return;
    if (!store.sessions.keys().has_expired_key(self->group_time_ms())) return;

    if (const auto limits = s.pipeline.current_limits(); limits.disk_full || limits.stopping)
      return;
    s.quiescence.unquiesce();
    s.pipeline.propose(entry_content{});
  });
}

/// Reports a finding while the group's time is far ahead of the wall clocks. After one start with
/// fast clocks, the group's time stays ahead for days, although the corrected wall clocks agree
/// with each other.
void schedule_time_check(leader_actor* self) {
  static constexpr auto interval = 10s;
  self->after(interval, [self] {
    if (self->is_ending()) return;
    schedule_time_check(self);
    const auto& node = self->node();
    const auto ahead = std::chrono::milliseconds{self->group_time_ms() - node.cluster_time_ms()};
    const auto& service = self->group().service.name();
    constexpr auto tolerated_lead = 1min;
    if (ahead < tolerated_lead || service == metadata_group_name) return;

    // The finding expires by itself unless the next check renews it.
    const auto lead = std::chrono::duration_cast<std::chrono::seconds>(ahead);
    node.notices->replace("time of " + service,
                          {findings::group_time_is_ahead({node.name}, service, lead)},
                          self->now() + 2 * interval);
  });
}

}  // namespace

void start_heartbeats(leader_actor* self) {
  self->state.transfer.restart_disk_stall_timeout();
  replicator::broadcast_heartbeat(self);
  schedule_heartbeat(self);
}

leader_state::leader_state(leader_actor* self)
    : started_at(self->now()),
      rounds(started_at, self->node().timing.election_timeout_min),
      pipeline(self),
      conf_changes(self),
      transfer(self),
      balancer(self),
      quiescence(self) {}

tracked_follower* leader_state::find(node_id node) {
  const auto it = std::ranges::find(followers, node, &tracked_follower::node);
  return it == followers.end() ? nullptr : &*it;
}

void leader_state::check_invariants(const replica_store& store) const {
  const auto last = store.log->last_index();
  for (const auto& f : followers)
    ensure(f.progress.match() <= last, f.progress.match().value, last.value);
  ensure(rounds.confirmed() <= rounds.last_sent(), rounds.confirmed(), rounds.last_sent());
  ensure(pipeline.released_index() <= last, pipeline.released_index().value, last.value);
  ensure(epoch_start_index <= last.next(), epoch_start_index.value, last.value);
  // At most one membership change proposed by this leader may be uncommitted.
  const auto changes = store.configurations.count_after(std::max(store.commit, epoch_start_index));
  ensure(changes <= 1, changes, store.commit.value);
  ensure(changes == 0 || store.commit >= epoch_start_index, store.commit.value,
         epoch_start_index.value);
}

}  // namespace understudy::raft
