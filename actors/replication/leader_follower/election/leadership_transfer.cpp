// A transfer takes these steps:
// 1. start_to() or start_to_any() creates `attempt_`. From then on, the leader redirects requests.
// 2. resume() runs after each append reply. Once a follower has the whole log, it becomes the
//    successor, and gets TimeoutNow.
// 3. The successor's election ends this role. Until then, tick() repeats TimeoutNow on each
//    heartbeat, and gives up at the deadline.
//
// tick() also starts a transfer by itself if the leader's disk is full or stalled.
#include "actors/replication/leader_follower/election/leadership_transfer.hpp"

#include "actors/replication/leader_follower/election/leader_balancer.hpp"
#include "actors/replication/leader_follower/leader.hpp"
#include "actors/replication/leader_follower/reads/follower_reads.hpp"
#include "runtime/core/coverage.hpp"

#include <algorithm>

namespace understudy::raft {

namespace {

using namespace std::chrono_literals;

/// Number of election timeouts without progress after which the leader's disk counts as stalled.
/// Chosen to exceed the occasional latency spikes of healthy disks; see
/// docs/reference/replication.md.
constexpr int disk_stall_timeouts = 10;

/// Returns true if `f` has the whole log and could serve as the leader.
bool can_take_over(leader_actor* self, const tracked_follower& f) {
  const bool caught_up = f.progress.match() == self->log().last_index();
  return caught_up && f.counts_for_quorum() && !f.witness && !f.disk.is_full();
}

bool has_successor(leader_actor* self) {
  return std::ranges::any_of(self->state.followers,
                             [&](const tracked_follower& f) { return can_take_over(self, f); });
}

/// Returns true if a live voter without `prefers_to_follow` can lead, now or once it has the
/// rest of the log.
bool has_willing_successor(leader_actor* self) {
  return std::ranges::any_of(self->state.followers, [self](const tracked_follower& f) {
    const bool has_replied =
        self->now() - f.contact.last_reply_at() < self->node().timing.election_timeout_min;
    const bool may_lead = f.is_voter() && f.counts_for_quorum() && !f.witness && !f.disk.is_full();
    return has_replied && may_lead && !f.prefers_to_follow;
  });
}

/// Keeps the local clients served while the disk is stuck at the index `durable`. Repeats itself
/// until the disk advances.
///
/// A role ends only when its writes have completed, so a leader that has stepped down may linger.
/// It therefore announces here that it no longer leads. The empty proxied_request makes the
/// supervisor look for the next leader.
void watch_stalled_disk(leader_actor* self, log_index durable) {
  if (self->log().durable_index() != durable) return;
  const auto& node = self->node();
  if (self->is_ending()) {
    if (self->is_leader()) self->announce_leader({}, "the disk of " + node.name + " is stalled");
    post(node.registry->find(self->group().replica), proxied_request{});
  }
  self->after(node.timing.election_timeout_min,
              [self, durable] { watch_stalled_disk(self, durable); });
}

void report_disk_stall(leader_actor* self, duration length) {
  coverage_mark(coverage_point::disk_stalled);
  self->node().ports.log->write(severity::event,
                                "the disk of " + self->node().name + " has been stalled for " +
                                    std::to_string(length / 1ms) +
                                    " ms: transferring leadership to another node");
  watch_stalled_disk(self, self->log().durable_index());
}

}  // namespace

void leadership_transfer::send_timeout_now() {
  self_->send_to<message::TimeoutNow>(attempt_->successor,
                                      [&](message::TimeoutNow::Builder request) {
                                        request.setPinned(attempt_->pinned);
                                        request.setTimeMillis(self_->group_time_ms());
                                      });
}

/// Sends TimeoutNow to the most preferred follower that has the whole log, if there is such a
/// follower. Only one follower is chosen, because two candidates would split the vote.
void leadership_transfer::resume() {
  // The successor needs the whole log, which an open batch would still extend.
  if (!attempt_ || !attempt_->successor.is_none()) return;
  if (!self_->state.batch->empty()) return;

  // Wait briefly for the pending replies to go out. If a client misses the reply to a write, the
  // next leader finds it in the log. A rejection is not logged, so the client would have to report
  // its request as unknown.
  if (!self_->state.pipeline.is_idle() && self_->now() < attempt_->drain_deadline) return;

  const auto next = leader_balancer::first_eligible(*self_, [&](node_id node) {
    const auto* f = self_->state.find(node);
    if (f == nullptr || !can_take_over(self_, *f)) return false;
    if (!attempt_->target.is_none()) return node == attempt_->target;
    return !f->prefers_to_follow || !has_willing_successor(self_);
  });
  if (next.is_none()) return;

  // The voters will elect the successor despite their grants, so the lease ends here.
  attempt_->successor = next;
  lease_revoked_ = true;
  coverage_mark(coverage_point::timeout_now_sent);
  send_timeout_now();
}

/// Resends TimeoutNow in case the message was lost, or picks another successor if the chosen
/// follower has stopped replying.
void leadership_transfer::retry() {
  const duration timeout = self_->node().timing.election_timeout_min;
  const auto* f = self_->state.find(attempt_->successor);
  if (f != nullptr && self_->now() - f->contact.last_reply_at() < timeout / 2)
    return send_timeout_now();
  attempt_->successor = {};
  resume();
}

void leadership_transfer::start(node_id target, duration timeout, bool pinned) {
  attempt_ = attempt{.target = target,
                     .deadline = self_->now() + timeout,
                     .drain_deadline = self_->now() + self_->node().timing.election_timeout_min / 2,
                     .successor = {},
                     .pinned = pinned};

  // Hold nothing back, so that a follower gets the whole log as soon as possible.
  self_->state.pipeline.release_entries();
  self_->state.pipeline.schedule_flush();  // Append a batch that was kept open for a busy disk.
  resume();
}

/// Returns true if the leader's disk has pending writes but has made no progress for
/// disk_stall_timeouts election timeouts. A full disk does not count as stalled. If a follower has
/// stored all these writes, half the request timeout suffices, so that the waiting requests still
/// succeed.
bool leadership_transfer::detect_disk_stall() {
  const auto& log = self_->log();
  const auto durable = log.durable_index();
  const bool has_pending_writes = durable != log.last_index();
  const bool has_advanced = durable != disk_index_;
  if (!has_pending_writes || has_advanced || log.is_full()) {
    disk_index_ = durable;
    disk_advanced_at_ = self_->now();
  }

  const auto& timeouts = self_->node().timing;
  const auto stalled_for = self_->now() - disk_advanced_at_;
  if (stalled_for > disk_stall_timeouts * timeouts.election_timeout_min) return true;
  return stalled_for > std::max(timeouts.request_timeout / 2, timeouts.election_timeout_min) &&
         has_successor(self_);
}

void leadership_transfer::start_to_any() {
  // The only voter has nobody to hand over to.
  if (self_->configuration().voter_count() < 2)
    return self_->transition_to(role::follower, "the node is shutting down");
  // Keep a running transfer to any follower. Replace one to a named node, because this node would
  // remain the leader if that one timed out.
  if (attempt_ && attempt_->target.is_none()) return;
  start(/*target=*/{}, 2 * duration{self_->node().timing.election_timeout_min}, /*pinned=*/false);
}

status leadership_transfer::start_to(node_id target, bool pinned) {
  const auto name = self_->name_of(target);
  if (target == self_->node().id) return failure{errc::conflict, name + " is already the leader"};
  if (attempt_ && attempt_->target == target) return done{};
  if (attempt_)
    return failure{errc::conflict, "a leadership transfer to another node is in progress"};

  // A transfer blocks requests, so refuse one that is bound to fail.
  const auto* f = self_->state.find(target);
  if (f == nullptr) return failure{errc::conflict, name + " is not a member of this group"};
  if (!f->is_voter())
    return failure{errc::conflict, name + " does not vote in this group: promote it first"};
  if (f->witness)
    return failure{errc::conflict, name + " is a witness: it stores no records and cannot lead"};
  if (f->disk.is_recovering())
    return failure{errc::conflict, name + " has lost its disk and has not caught up yet"};
  if (f->prefers_to_follow && has_willing_successor(self_))
    return failure{errc::conflict, name +
                                       " has started with an empty disk, and still lacks other "
                                       "partitions of the service: try again when it is ready"};
  if (f->disk.is_full()) return failure{errc::disk_full, "the disk of " + name + " is full"};
  const duration timeout = self_->node().timing.election_timeout_min;
  if (self_->now() - std::max(f->contact.last_reply_at(), self_->state.started_at) > timeout)
    return failure{errc::unreachable, name + " is unreachable"};
  if (!f->sync.is_in_sync())
    return failure{errc::conflict,
                   name + " lacks entries (" +
                       std::to_string(self_->log().last_index().value - f->progress.match().value) +
                       "): try again when it has caught up"};

  self_->node().ports.log->write(
      self_->group().partition_event_severity(),
      self_->node().name + " transfers leadership of " + self_->group().name + " to " + name);
  start(target, timeout, pinned);
  return done{};
}

bool leadership_transfer::tick() {
  // The attempt has timed out. If any successor would have done, the leader has to leave, and steps
  // down without one. After an attempt with a named target, it remains the leader.
  if (attempt_ && self_->now() > attempt_->deadline) {
    const auto target = attempt_->target;
    if (target.is_none()) {
      self_->transition_to(role::follower, "the leadership transfer timed out");
      return false;
    }
    // If the target received TimeoutNow, the target may still win. The newer epoch would then make
    // this leader step down.
    coverage_mark(coverage_point::leadership_transfer_aborted);
    attempt_.reset();
    self_->node().ports.log->write(self_->group().partition_event_severity(),
                                   self_->name_of(target) + " did not take over " +
                                       self_->group().name + " in time: " + self_->node().name +
                                       " remains the leader");
  }
  if (attempt_) retry();

  // A leader that cannot write must leave. With a full disk it still serves reads, and so leaves
  // only if a follower can take over.
  const bool is_stalled = detect_disk_stall() && self_->configuration().voter_count() > 1;
  if (is_stalled && !attempt_) report_disk_stall(self_, self_->now() - disk_advanced_at_);
  if ((self_->log().is_full() && has_successor(self_)) || is_stalled) start_to_any();
  return true;
}

void leadership_transfer::discount_local_pause(duration pause) {
  disk_advanced_at_ = std::min(self_->now(), disk_advanced_at_ + pause);
  if (!attempt_) return;
  attempt_->deadline += pause;
  attempt_->drain_deadline += pause;
}

void leadership_transfer::restart_disk_stall_timeout() {
  disk_advanced_at_ = self_->now();
}

void send_transfer_reply(role_base* self, const status& started, const sender& to) {
  (void)self->send_frame<message::TransferReply>(
      to.reply_address(), self->epoch(), [&](message::TransferReply::Builder reply) {
        reply.setStarted(static_cast<bool>(started));
        reply.setReason(started ? "" : started.error().text);
      });
}

typed_handler transfer_rejection_handler(role_base* self) {
  return on<message::TransferRequest>([self](auto, const sender& from) {
    send_transfer_reply(self, failure{errc::conflict, self->node().name + " is not the leader"},
                        from);
  });
}

}  // namespace understudy::raft
