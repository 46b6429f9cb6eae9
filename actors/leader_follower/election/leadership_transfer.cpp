#include "actors/leader_follower/election/leadership_transfer.hpp"

#include "actors/leader_follower/election/leader_balancer.hpp"
#include "actors/leader_follower/leader.hpp"
#include "actors/leader_follower/replication/commit_pipeline.hpp"
#include "runtime/coverage.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>

namespace understudy::leadership_transfer {

namespace {

using namespace std::chrono_literals;

/// Number of election timeouts without progress after which the leader's disk counts as stalled.
/// Chosen to exceed the occasional latency spikes of healthy disks; see docs/leader-follower.md.
constexpr int disk_stall_timeouts = 10;

bool can_lead(leader_actor* self, const tracked_follower& f) {
  const bool caught_up =
      f.progress.match() == self->log().last_index() || mutant(bug::transfer_to_lagging_follower);
  return caught_up && f.counts_for_quorum() && !f.witness && !f.disk.is_full() &&
         self->group().priority(f.node) > 0;
}

void send_timeout_now(leader_actor* self, const transfer_attempt& attempt) {
  self->send_to<message::TimeoutNow>(attempt.successor, [&](message::TimeoutNow::Builder request) {
    request.setPinned(attempt.pinned);
    request.setTimeMillis(self->group_time_ms());
  });
}

/// Sends TimeoutNow to the most preferred follower that has the whole log, if there is such a
/// follower. Only one follower is chosen, because two candidates would split the vote.
void pick_successor(leader_actor* self) {
  auto& attempt = *self->state.transfer;
  if (!self->state.batch->empty() || !attempt.successor.is_none()) return;
  const auto next = rules::preferred_leader(
      self->group().partition.index, self->configuration().voters(),
      [&](node_id node) {
        const auto* f = self->state.find(node);
        return f != nullptr && can_lead(self, *f) &&
               (attempt.target.is_none() || node == attempt.target);
      },
      self->group().priorities());
  if (next.is_none()) return;
  attempt.successor = next;
  // Permanent for this epoch: the TimeoutNow may arrive late.
  self->state.rounds.lease_revoked = true;
  coverage_mark(coverage_point::timeout_now_sent);
  send_timeout_now(self, attempt);
}

/// Resends TimeoutNow in case the message was lost, or picks another successor if the chosen
/// follower has stopped replying.
void retry(leader_actor* self) {
  auto& attempt = *self->state.transfer;
  const duration timeout = self->node().timing.election_timeout_min;
  const auto* f = self->state.find(attempt.successor);
  if (f != nullptr && self->now() - f->contact.last_reply_at() < timeout / 2)
    return send_timeout_now(self, attempt);
  attempt.successor = {};
  pick_successor(self);
}

void start(leader_actor* self, node_id target, duration timeout, bool pinned = false) {
  self->state.transfer = transfer_attempt{target, self->now() + timeout, {}, pinned};
  append_linger::flush(self);
  commit_pipeline::schedule_flush(self);  // Append a batch that was kept open for a busy disk.
  pick_successor(self);
}

/// Returns true if the leader's disk is full and a caught-up follower with free space could lead
/// instead.
bool should_yield_for_disk_space(leader_actor* self) {
  if (!self->log().is_full()) return false;
  const auto& followers = self->state.followers;
  return std::any_of(followers.begin(), followers.end(),
                     [&](const tracked_follower& f) { return can_lead(self, f); });
}

/// Returns true if the leader's disk has pending writes but has made no progress for
/// disk_stall_timeouts election timeouts. A full disk does not count as stalled.
bool detect_disk_stall(leader_actor* self) {
  auto& s = self->state;
  const auto& log = self->log();
  const auto durable = log.durable_index();
  if (durable == log.last_index() || durable != s.local_disk.durable_index || log.is_full()) {
    s.local_disk.durable_index = durable;
    s.local_disk.advanced_at = self->now();
  }
  return self->now() - s.local_disk.advanced_at >
         disk_stall_timeouts * self->node().timing.election_timeout_min;
}

void report_disk_stall(leader_actor* self) {
  coverage_mark(coverage_point::disk_stalled);
  self->node().ports.log->write(
      severity::event,
      "the disk of " + self->node().name + " has been stalled for " +
          std::to_string((self->now() - self->state.local_disk.advanced_at) / 1ms) +
          " ms: transferring leadership to another node");
}

}  // namespace

void start_to_any(leader_actor* self) {
  auto& s = self->state;
  if (self->configuration().voter_count() < 2)
    return self->transition_to(role::follower, "the node is shutting down");
  if (s.transfer && s.transfer->target.is_none()) return;
  start(self, {}, 2 * duration{self->node().timing.election_timeout_min});
}

std::string start_to(leader_actor* self, node_id target, bool pinned) {
  auto& s = self->state;
  const auto name = self->name_of(target);
  if (target == self->node().id) return name + " is already the leader";
  if (s.transfer)
    return s.transfer->target == target ? ""
                                        : "a leadership transfer to another node is in progress";
  const auto* f = s.find(target);
  if (f == nullptr) return name + " is not a member of this group";
  if (!f->is_voter()) return name + " does not vote in this group: promote it first";
  if (f->witness) return name + " is a witness: it stores no records and cannot lead";
  if (self->group().priority(target) == 0 && !mutant(bug::transfer_to_priority_zero))
    return name + " has priority = 0 in the configuration file: it never leads";
  if (f->disk.is_recovering()) return name + " has lost its disk and has not caught up yet";
  if (f->disk.is_full()) return "the disk of " + name + " is full";
  const duration timeout = self->node().timing.election_timeout_min;
  if (self->now() - std::max(f->contact.last_reply_at(), s.started_at) > timeout)
    return name + " is unreachable";
  if (!f->sync.is_in_sync())
    return name + " lacks entries (" +
           std::to_string(self->log().last_index().value - f->progress.match().value) +
           "): try again when it has caught up";
  self->node().ports.log->write(
      self->group().partition_event_severity(),
      self->node().name + " transfers leadership of " + self->group().name + " to " + name);
  start(self, target, timeout, pinned);
  return {};
}

void resume(leader_actor* self) {
  if (self->state.transfer) pick_successor(self);
}

bool tick(leader_actor* self) {
  auto& s = self->state;
  if (s.transfer && self->now() > s.transfer->deadline) {
    const auto target = s.transfer->target;
    if (target.is_none()) {
      self->transition_to(role::follower, "the leadership transfer timed out");
      return false;
    }
    // If the target received TimeoutNow, the target may still win. The newer epoch would then make
    // this leader step down.
    coverage_mark(coverage_point::leadership_transfer_aborted);
    s.transfer.reset();
    self->node().ports.log->write(self->group().partition_event_severity(),
                                  self->name_of(target) + " did not take over " +
                                      self->group().name + " in time: " + self->node().name +
                                      " remains the leader");
  }
  if (s.transfer) retry(self);
  const bool is_stalled = detect_disk_stall(self) && self->configuration().voter_count() > 1;
  if (is_stalled && !s.transfer) report_disk_stall(self);
  if (should_yield_for_disk_space(self) || is_stalled) start_to_any(self);
  return true;
}

}  // namespace understudy::leadership_transfer

namespace understudy {

void send_transfer_reply(role_base* self, std::uint64_t nonce, const std::string& reason,
                         const sender& to) {
  (void)self->send_frame<message::TransferReply>(to.reply_address(), self->epoch(),
                                                 [&](message::TransferReply::Builder reply) {
                                                   reply.setNonce(nonce);
                                                   reply.setStarted(reason.empty());
                                                   reply.setReason(reason);
                                                 });
}

typed_handler transfer_rejection_handler(role_base* self) {
  return on<message::TransferRequest>([self](auto request, const sender& from) {
    send_transfer_reply(self, request.getNonce(), self->node().name + " is not the leader", from);
  });
}

}  // namespace understudy
