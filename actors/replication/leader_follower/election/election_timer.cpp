// The timer is lazy. A message from the leader only moves `election_deadline`, and sets no timer.
// When the one pending timer fires, on_timer() either campaigns, or arms the timer for the new
// deadline. on_node_status() is the fast path: it campaigns early if the leader's node is
// suspected.
#include "actors/replication/leader_follower/election/election_timer.hpp"

#include "actors/replication/leader_follower/election/leader_balancer.hpp"
#include "actors/replication/leader_follower/recovery/frozen.hpp"
#include "runtime/core/coverage.hpp"

#include <algorithm>
#include <string>

namespace understudy::raft::election_timer {

namespace {

using namespace std::chrono_literals;

/// A timer that is late by more than this many heartbeat intervals shows a pause of this node.
constexpr int pause_heartbeats = 3;

void arm_timer(follower_actor* self);

/// Returns how long after the last contact the leader still counts as alive.
duration leader_timeout(follower_actor* self) {
  return self->node().timing.election_timeout_min;
}

/// Returns the time of the leader's last message or of the last busy heartbeat from the leader's
/// node, whichever is later.
time_point last_sign_of_life(follower_actor* self) {
  const auto& s = self->state;
  if (s.leader_suspected) return s.last_contact;
  return std::max(s.last_contact, self->node().ports.busy_heartbeat->last_busy_at(self->leader()));
}

/// Returns the extra election delay that lets a live node with a higher priority campaign first, or
/// any node if this one may still hide records.
duration priority_delay(follower_actor* self) {
  const auto& store = self->store();
  if (store.catch_up.is_caught_up() && store.feed->awaits_key_samples())
    return 2 * self->node().timing.election_timeout_min;
  return leader_balancer::priority_campaign_delay(*self, [self](node_id node) {
    const auto& s = self->state;
    return node != self->leader() && (!self->group().monitor || s.alive_nodes.contains(node));
  });
}

/// Returns why this follower campaigns, for the event that announces the next leader.
std::string describe_timeout(follower_actor* self, time_point now) {
  const auto& s = self->state;
  if (s.leader_suspected && !s.suspicion_reason.empty()) return s.suspicion_reason;
  if (self->leader().is_none()) return "no leader was known";
  return self->name_of(self->leader()) + " was unreachable for " +
         std::to_string((now - s.last_contact) / 1ms) + " ms";
}

/// Campaigns if the election deadline has passed. A message from the leader only moves the deadline
/// and sets no new timer, so this function usually finds that it has to wait longer.
void on_timer(follower_actor* self, time_point due) {
  auto& s = self->state;
  if (self->is_ending() || s.quiescent) return;
  const auto now = self->now();

  // The timer fired late, so this node was paused and may have unprocessed leader messages. Restart
  // the timeout.
  if (now - due > pause_heartbeats * duration{self->node().timing.heartbeat}) {
    s.election_deadline = now + self->election_timeout();
    return arm_timer(self);
  }

  // A leader that is busy with one long task sends nothing, but is alive.
  if (const auto busy_at = last_sign_of_life(self);
      busy_at > s.last_contact && now - busy_at < leader_timeout(self)) {
    coverage_mark(coverage_point::leader_busy);
    s.election_deadline = busy_at + self->election_timeout();
  }
  if (now < s.election_deadline + priority_delay(self)) return arm_timer(self);

  // The timeout has expired. A replica that must not lead waits for another candidate.
  if (!can_campaign(self)) {
    // This replica cannot send a pre-vote, which would wake a quiescent leader. Send a harmless
    // request that has the same effect.
    if (!self->group().partition.is_sole())
      self->broadcast<message::RecoveryStateRequest>(
          self->configuration().voters(),
          [self](auto request) { request.setDiskId(self->store().recovery.disk_id); });
    s.election_deadline = now + self->election_timeout();
    return arm_timer(self);
  }

  self->transition_to(role::candidate, describe_timeout(self, now));
}

void arm_timer(follower_actor* self) {
  const auto due = self->state.election_deadline + priority_delay(self);
  self->state.deadline_timer.restart(*self, due - self->now(),
                                     [self, due] { on_timer(self, due); });
}

}  // namespace

void start(follower_actor* self) {
  auto& s = self->state;
  s.started_at = self->now();
  s.last_contact = s.started_at;
  s.election_deadline =
      s.last_contact + self->election_timeout() + leader_balancer::initial_campaign_delay(*self);
  arm_timer(self);
  post(self->group().monitor, watch_nodes{self->handle()});
}

void reset(follower_actor* self) {
  self->state.election_deadline = self->now() + self->election_timeout();
}

void on_leader_contact(follower_actor* self) {
  auto& s = self->state;
  s.last_contact = self->now();
  s.leader_suspected = false;
  s.election_deadline = s.last_contact + self->election_timeout();
}

bool is_leader_alive(follower_actor* self, node_id requester) {
  const auto& s = self->state;
  if (self->leader().is_none() || s.leader_suspected) return false;
  if (s.quiescent) return requester != self->leader();
  return self->now() - last_sign_of_life(self) < leader_timeout(self);
}

/// Besides a replica that may not vote, three kinds never campaign:
/// - A witness, which has no records.
/// - A replica that lacks the entries that make its snapshot consistent. It has no usable records,
///   but could win if the other disks were rolled back.
/// - A learner or a non-member. Such a replica still grants votes, because it may not have received
///   the entry that made it a voter (Raft thesis, 4.1).
bool can_campaign(follower_actor* self) {
  const auto& store = self->store();
  const bool has_usable_records =
      !store.recovery.witness && store.log->last_index() >= store.consistent_index;
  return store.recovery.can_vote() && has_usable_records &&
         store.configurations.can_campaign(self->node().id, store.commit) &&
         !awaits_kept_replica(self->group(), store, self->node().id);
}

/// The heartbeat monitor usually detects a failed leader before the election timeout expires. The
/// follower then campaigns after a short random delay, which avoids split votes. The delay is
/// longer while a node with a higher priority is alive.
void on_node_status(follower_actor* self, const node_status_changed& change) {
  auto& s = self->state;
  if (change.state == node_state::alive)
    s.alive_nodes.insert(change.node);
  else
    s.alive_nodes.erase(change.node);

  if (change.node != self->leader() || self->leader().is_none()) return;
  unquiesce(self);  // The leader's node is suspected or has restarted.
  s.leader_suspected = change.state == node_state::suspected;
  if (!s.leader_suspected) return;
  s.suspicion_reason = self->name_of(self->leader()) + " " + change.reason;

  // Campaign soon, unless the leader returns or another node wins first.
  const auto jitter_max =
      static_cast<std::uint64_t>(duration{self->node().timing.heartbeat}.count());
  const duration jitter{
      static_cast<duration::rep>(self->node().ports.random->between(0, jitter_max))};
  self->after(jitter + priority_delay(self), [self, leader = self->leader()] {
    auto& current = self->state;
    if (self->is_ending()) return;
    const bool is_still_suspected = self->leader() == leader && current.leader_suspected;
    if (!is_still_suspected || !can_campaign(self)) return;
    self->transition_to(role::candidate, current.suspicion_reason);
  });
}

bool can_quiesce(follower_actor* self) {
  const auto& s = self->state;
  return self->group().monitor && !s.leader_suspected && s.alive_nodes.contains(self->leader());
}

void unquiesce(follower_actor* self) {
  auto& s = self->state;
  if (!s.quiescent) return;
  s.quiescent = false;

  // The old deadline has expired while the leader was silent by agreement.
  s.election_deadline = self->now() + self->election_timeout();
  if (!s.deadline_timer.is_running()) arm_timer(self);
}

}  // namespace understudy::raft::election_timer
