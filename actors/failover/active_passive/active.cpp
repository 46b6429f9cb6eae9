// The active role adds the addresses (make_role_behavior()), and then extends its *hold deadline*
// on each tick. The role ends in one of four ways:
//
// | cause | function | the addresses are released |
// |---|---|---|
// | deadline passed, or a peer wins | release_and_step_down() | at once |
// | planned, without a successor | release_and_step_down(release_kind::planned) | while draining |
// | handover that must not overlap | release_and_hand_over() | while draining |
// | any other handover | hand_over_while_serving() | once the successor is active |
//
// *Draining* means that the node still extends the deadline while it releases the addresses, so
// that the deadline does not cut a slow release short. Every way ends in finish().
//
// The role is in one of four phases, and is_stepping_down() is true in all but the first:
//
// | phase | recognized by | extends the deadline | left by |
// |---|---|---|---|
// | serving | none of the below | yes | any of the four ways |
// | handing over | `successor_` is set | yes | the successor's activation, or a timeout |
// | draining | `draining_` | yes | finish(), or a higher-ranked active peer |
// | ending | is_ending() | no | finish() |
//
// view() is this node's record of the group (group_tracker.hpp).
#include "actors/failover/active_passive/active.hpp"

#include "runtime/core/timer.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <array>
#include <chrono>

namespace understudy::active_passive {

namespace {

using std::chrono::milliseconds;

/// The schedule for repeating address announcements (gratuitous ARP). Neighbors can miss an
/// announcement, and a switch that has just started drops all packets. Also, the host of a dead
/// active process may still answer ARP requests and thus spread the wrong MAC address.
constexpr std::array<milliseconds, 2> initial_announce_delays{milliseconds{10}, milliseconds{100}};
constexpr milliseconds announce_burst_interval{250};
constexpr milliseconds announce_burst_duration{5000};

/// In heartbeat mode, the heartbeat timeouts for which a node without a standby may hold the
/// addresses at a time. Nobody would take over, so a short pause need not drop them.
constexpr int lone_hold_timeouts = 10;
/// How long a node that could not add the addresses leaves the next takeover to its peers.
constexpr std::chrono::seconds pause_after_failed_acquire{1};

/// Whether the node gives up the addresses because it must, or by its own choice.
enum class release_kind {
  forced,   ///< Another node may be active, so the hold deadline is not extended any more.
  planned,  ///< The node drains: it extends the hold deadline until the release has completed.
};

class active_actor final : public role_base {
 public:
  active_actor(caf::actor_config& config, role_args args)
      : role_base(config, std::move(args), message::FailoverRole::ACTIVE) {}

 private:
  // -- Handlers

  caf::behavior make_role_behavior() override {
    // Record the activation, and clear what only a node that waits to take over needs.
    started_at_ = now();
    set_epoch(handoff().epoch);
    set_active_since(started_at_);
    view().damper.record_activation(started_at_);
    view().last_active_period.reset();
    view().has_met_group = true;
    view().last_overrule = {};
    view().connected_at.reset();
    view().fence_error.clear();

    // The addresses are always held until a deadline, which on_tick() keeps extending.
    if (group().safety == safety::lease) {
      tally_ = make_lease_tally();
      held_until_ = handoff().held_until;
    } else {
      held_until_ = heartbeat_hold_deadline();
    }

    // Tell the component that owns the group which node was active before. The next statement
    // overwrites that record.
    if (group().on_activation) {
      const bool has_previous_given_way = handoff().handed_over && !view().previous.graceful;
      group().on_activation({epoch(), view().previous, has_previous_given_way});
    }
    view().previous = {.node = node().id, .epoch = epoch(), .graceful = false};
    acquire_addresses();

    // role_base handles the heartbeats, and the messages of the supervisor.
    dispatch_table table{
        {on<message::HandoverRequest>(std::bind_front(&active_actor::on_handover_request, this)),
         on<message::LeaseReply>(std::bind_front(&active_actor::on_renewal_reply, this))}};
    auto behavior = serve_role(std::move(table));

    // Draw the clients to this node. The conditions may have changed during the role change.
    start_announce_burst();
    announce_periodically();
    check_eligibility();
    return behavior;
  }

  void on_tick(duration) override {
    if (!keep_holding()) return;

    // With a lease, only the replies of a majority extend the deadline (on_renewal_reply()).
    if (tally_)
      request_lease(*tally_);
    else
      extend_hold(heartbeat_hold_deadline());

    // Check three conditions that no message announces: a silent peer's hook may have ended, and
    // another node may be better connected, or better able to run the workload.
    report_abandoned_hooks();
    hand_over_if_cut_off();
    give_way_if_failing();
  }

  void on_renewal_reply(message::LeaseReply::Reader reply, const understudy::sender& from) {
    if (!keep_holding()) return;

    // A rejection needs no action, because the lease then simply expires.
    const bool is_own_grant = tally_ && from.epoch == epoch() && reply.getGranted();
    if (!is_own_grant || !node().has_node(from.node)) return;

    const bool has_majority = tally_->record_grant(reply.getRound(), from.node, reply.getSince());
    if (has_majority) extend_hold(tally_->held_until());
  }

  void on_heartbeat(node_id from, const tracked_peer& peer) override {
    // A draining node stops extending the hold deadline if a higher-ranked peer becomes active.
    if (draining_ && is_outranked_by(from, peer)) {
      begin_ending();
      return;
    }
    if (step_down_if_expired()) return;

    // A peer knows of an activation in a newer epoch. This can happen if a majority of the nodes
    // lost their lease files.
    if (view().previous.epoch > epoch() && peer.role != message::FailoverRole::ACTIVE) {
      release_and_step_down(
          role::passive, node().name_of(view().previous.node) + " was active with a newer epoch");
      return;
    }

    if (peer.is_active()) {
      on_active_peer(from, peer);
    } else if (rival_ == from) {
      // The rival has stepped down. Announce again to correct neighbors that cached the rival's MAC
      // address.
      rival_ = {};
      start_announce_burst();
    }
  }

  /// Decides which of two active nodes stays active: this node, or the peer `from`.
  void on_active_peer(node_id from, const tracked_peer& peer) {
    // The peer wins. That is also how a handover ends in which this node has kept serving.
    const auto& name = node().name_of(from);
    if (is_outranked_by(from, peer)) {
      const auto next = view().ineligible_reason().empty() ? role::passive : role::ineligible;
      const bool is_handover = successor_ == from;
      release_and_step_down(
          next, is_handover ? handover_reason_ : name + " is active with a higher-ranked claim");
      return;
    }

    // This node wins. The heartbeat makes the peer step down, and the announcement wins the
    // neighbors back.
    if (rival_ != from) {
      rival_ = from;
      log_event(name + " is also active and will step down: the claim of " + node().name +
                " (epoch " + to_string(epoch()) + ") has a higher epoch or priority");
    }
    send_heartbeat(from);
    vip().announce();
  }

  /// Handles the request of a passive peer that wants to preempt this node.
  void on_handover_request(message::HandoverRequest::Reader, const understudy::sender& from) {
    if (step_down_if_expired()) return;
    if (!successor_.is_none() || !node().has_node(from.node)) return;

    // The request may be old, so judge the peer by its latest heartbeat.
    const auto& peer = view().peers[from.node];
    const bool is_preferred = peer.role == message::FailoverRole::PASSIVE &&
                              peer.priority > priority() && !peer.is_reluctant;
    if (!is_preferred) return;

    // A peer with more cut links would hand the addresses on again (hand_over_if_cut_off()).
    const auto& links = node().observed->links;
    if (links.cut_links(from.node) > links.cut_links(node().id)) return;
    hand_over_to(from.node, role::passive, node().name_of(from.node) + " is preferred");
  }

  void on_handover_command() override {
    // Without a successor, stepping down would leave the clients without any node.
    if (best_successor(handover_kind::requested).is_none()) {
      log_event("no node can take over from " + node().name);
      return;
    }
    step_down_gracefully(role::passive, "an operator requested a handover",
                         handover_kind::requested);
  }

  void on_conditions_changed() override {
    check_eligibility();
    give_way_if_failing();
  }

  void on_peer_ran_hook(node_id peer) override {
    // The loser of a split brain is about to step down, and must leave the clients to the winner.
    if (!is_outranked_by(peer, view().peers[peer])) post(group().listener, peer_ran_hook{peer});
  }

  void on_address_event(const vip_event& event) override {
    switch (event.kind) {
      case vip_event_kind::expired: release_and_step_down(role::passive, event.reason); break;
      case vip_event_kind::removed:
        log_event(event.reason + "; " + node().name + " adds it again");
        acquire_addresses();
        break;
      case vip_event_kind::duplicate: on_duplicate_address(event); break;
      case vip_event_kind::mac_changed: start_announce_burst(); break;
      // The role supervisor reports link changes through node_conditions.
      case vip_event_kind::link_down:
      case vip_event_kind::link_up: break;
    }
  }

  void on_duplicate_address(const vip_event& event) {
    // Between two nodes of the group, the heartbeats decide (on_active_peer()).
    if (view().is_member_mac(event.claimed_by)) return;

    // This node cannot stop a foreign host, so it reports the host and wins the neighbors back.
    auto& registry = *node().metrics;
    registry
        .make_counter("understudy_vip_duplicates_total",
                      "Number of times that a host outside the group claimed the address",
                      {{"group", group().name}})
        .add();
    log_event("duplicate address: " + event.reason + ", which is not in the group; " + node().name +
              " announces it again");
    vip().announce();
  }

  // -- Adding and announcing the addresses

  void acquire_addresses() {
    vip().acquire(held_until_, handle(), std::bind_front(&active_actor::on_acquired, this));
  }

  void on_acquired(const status& acquired) {
    // Report the outcome to the group's owner, unless the hold deadline has passed. An attempt that
    // failed for lack of time does not show that the interface is broken.
    if (group().on_acquire && now() < held_until_) group().on_acquire(acquired);
    if (is_ending()) return;
    if (acquired) {
      view().acquire_error.clear();
      return;
    }

    // If nothing else explains the failure, the node becomes reluctant to take over again.
    const bool is_unexplained = now() < held_until_ && view().local.link_error.empty();
    if (is_unexplained && group().reports_obstacles) {
      view().acquire_error = acquired.error().text;
      view().backoff.record_failure(now());
    }
    view().campaign_not_before = now() + pause_after_failed_acquire;

    // Another program may have added the addresses to this interface, so the passive role probes.
    view().conflict_probe_done = false;
    release_and_step_down(role::passive, acquired.error().text);
  }

  void schedule_announcement(milliseconds delay) {
    announce_burst_.emplace_back().restart(*this, delay, [this] {
      if (!is_ending()) vip().announce();
    });
  }

  /// Announces the addresses now, and repeatedly for a few seconds. Replaces any earlier burst.
  void start_announce_burst() {
    vip().announce();
    announce_burst_.clear();
    for (const auto delay : initial_announce_delays) schedule_announcement(delay);
    for (auto delay = announce_burst_interval; delay <= announce_burst_duration;
         delay += announce_burst_interval)
      schedule_announcement(delay);
  }

  void announce_periodically() {
    after(timing().announce_interval, [this] {
      if (is_ending()) return;
      vip().announce();
      announce_periodically();
    });
  }

  // -- Stepping down

  bool workload_keeps_failing() {
    const auto& workload = view().local.workload;
    return workload.epoch == epoch() && workload.state == workload_state::keeps_failing;
  }

  /// Ends the role once the release of the addresses has completed with the result `released`.
  void finish(role next, const std::string& reason, const status& released) {
    view().release_failed = !released;

    // Remember how the workload has fared, which decides this node's rank as a standby.
    if (workload_keeps_failing()) view().backoff.record_failure(now());
    const auto& workload = view().local.workload;
    if (workload.epoch == epoch() && workload.state == workload_state::working)
      view().has_workload_failed = false;
    if (workload_keeps_failing()) view().has_workload_failed = true;
    transition_to(next, reason);
  }

  /// Returns true if a health check, the link or the workload has failed on this node, in which
  /// case stepping down is not graceful.
  bool has_local_fault() {
    const auto& local = view().local;
    return !local.health_error.empty() || !local.link_error.empty() || workload_keeps_failing();
  }

  /// Releases the virtual IPs and then transitions to `next`. Notifies the peers immediately, so
  /// that the takeover need not wait for a timeout.
  void release_and_step_down(role next, std::string reason,
                             release_kind kind = release_kind::forced) {
    if (is_ending() || draining_) return;
    if (kind == release_kind::planned)
      draining_ = true;
    else
      begin_ending();
    vip().release(handle(), [this, next, kind, reason = std::move(reason)](const status& released) {
      on_released(next, reason, kind, released);
    });
  }

  /// Completes release_and_step_down(), once the release of the addresses has the result
  /// `released`.
  void on_released(role next, const std::string& reason, release_kind kind,
                   const status& released) {
    if (released && kind == release_kind::planned) view().previous.graceful = !has_local_fault();

    // Release the lease only if the addresses were removed. Otherwise a peer could add the
    // addresses too.
    view().last_active_period = active_period{epoch(), started_at_, now()};
    if (!released)
      log_event(node().name + " cannot release the address: " + released.error().text);
    else if (tally_)
      release_lease();

    // Report a split brain. The overlap with a successor is intended, and does not count.
    for (const auto& [id, peer] : view().peers) {
      const bool is_rival = peer.is_active() && peer.epoch >= epoch() && successor_ != id;
      if (is_rival) report_overlap(id, peer);
    }
    if (!successor_.is_none()) view().last_active_period.reset();

    // If this node will not campaign again, the peers need not wait for its heartbeats to time out.
    if (next == role::ineligible || !view().local.selection.selected)
      broadcast_heartbeat(farewell::leaving);
    finish(next, reason, released);
  }

  // -- The hold deadline

  /// Steps down if the hold deadline has passed, because another node may be active by then.
  /// Message handlers call this function first. Returns true if the role is ending. A draining node
  /// takes no action here, because the VIP manager removes the addresses at the deadline.
  bool step_down_if_expired() {
    if (is_ending() || draining_) return true;
    if (now() < held_until_) return false;
    release_and_step_down(role::passive, tally_
                                             ? "no majority renewed the lease in time"
                                             : "the process was paused beyond the hold deadline");
    return true;
  }

  /// Returns true if the hold deadline has not passed, and so may be extended. Otherwise steps
  /// down, unless the node is draining already.
  bool keep_holding() {
    if (draining_) return now() < held_until_;
    return !step_down_if_expired();
  }

  void extend_hold(time_point until) {
    if (until <= held_until_) return;
    held_until_ = until;
    vip().hold_until(until);
  }

  /// Returns the hold deadline in heartbeat mode: one heartbeat timeout from now, which is how long
  /// the peers wait before taking over. Allows ten timeouts if no peer could take over.
  time_point heartbeat_hold_deadline() {
    const auto timeout = timing().heartbeat_timeout();
    const auto lone_hold = timeout * lone_hold_timeouts;
    const bool is_alone =
        group().selector_name.empty() && view().contenders(now(), lone_hold).empty();
    return now() + (is_alone ? lone_hold : timeout);
  }

  // -- Handing over to a successor

  /// Asks `successor` to take over, and then continues in the role `next`.
  void hand_over_to(node_id successor, role next, const std::string& reason) {
    successor_ = successor;
    handover_reason_ = reason;

    // A node repeats its hook `active` if it learns that a peer's hook may have ended after its
    // own. Send the current count of hook runs first. If the successor learned it only after its
    // own hook, it would repeat that hook needlessly.
    if (timing().hook_timeout > duration{0}) send_heartbeat(successor);

    const bool must_not_overlap = tally_ || group().fence || group().release_before_handover;
    if (must_not_overlap)
      release_and_hand_over(successor, next, reason);
    else
      hand_over_while_serving(successor, next, reason);
  }

  /// Releases the addresses before the handover, so that two nodes never hold them at once.
  void release_and_hand_over(node_id successor, role next, const std::string& reason) {
    draining_ = true;
    vip().release(handle(), [this, successor, next, reason](const status& released) {
      // If the addresses are still here, the successor must not add them.
      if (released) {
        view().previous.graceful = !has_local_fault();
        if (tally_) release_lease();
        send_handover(successor, /*is_released=*/true);
      }
      view().last_active_period.reset();
      if (next == role::ineligible) broadcast_heartbeat(farewell::leaving);
      finish(next, reason, released);
    });
  }

  /// Keeps serving until the successor's first heartbeat as active makes this node step down.
  void hand_over_while_serving(node_id successor, role next, const std::string& reason) {
    send_handover(successor, /*is_released=*/false);

    // If the successor does not take over in time, this node stays active, unless it is ineligible.
    handover_timer_.restart(*this, timing().heartbeat_timeout(), [this, next, reason] {
      if (is_ending()) return;
      successor_ = {};
      if (next == role::ineligible)
        release_and_step_down(next, reason, release_kind::planned);
      else
        check_eligibility();  // The conditions may have changed during the handover.
    });
  }

  void send_handover(node_id successor, bool is_released) {
    // With fencing, the next role repeats the message (role_base::repeat_handover()).
    const auto next_epoch = view().highest_epoch.next();
    if (group().fence)
      view().unconfirmed_handover = {successor, next_epoch, !has_local_fault(), now()};

    send_to<message::Handover>(successor, next_epoch, [&](message::Handover::Builder handover) {
      handover.setReleased(is_released);
      handover.setGraceful(!has_local_fault());
    });
  }

  bool is_stepping_down() const { return is_ending() || draining_ || !successor_.is_none(); }

  /// Hands over to the highest-ranked eligible peer. If no peer is eligible, only releases the
  /// addresses.
  void step_down_gracefully(role next, const std::string& reason,
                            handover_kind kind = handover_kind::required) {
    if (is_stepping_down()) return;
    const auto successor = best_successor(kind);
    if (successor.is_none())
      release_and_step_down(next, reason, release_kind::planned);
    else
      hand_over_to(successor, next, reason);
  }

  // -- Reasons to give way

  /// Returns true if `peer` is active and has a higher-ranked claim than this node.
  bool is_outranked_by(node_id from, const tracked_peer& peer) {
    const rules::claim own_claim{epoch(), priority(), node().id};
    return peer.is_active() && rules::outranks({peer.epoch, peer.priority, from}, own_claim);
  }

  /// Steps down if this node may no longer be active, or is no longer selected.
  void check_eligibility() {
    const auto& local = view().local;
    if (const auto problem = view().ineligible_reason(); !problem.empty())
      step_down_gracefully(role::ineligible, problem);
    else if (!local.selection.selected)
      step_down_gracefully(role::passive, local.selection.reason);
  }

  /// Hands over if the workload keeps failing, and a peer could do better.
  void give_way_if_failing() {
    if (is_stepping_down() || !workload_keeps_failing()) return;
    if (const auto next = best_successor(handover_kind::optional); !next.is_none())
      hand_over_to(next, role::passive, view().local.workload.error);
  }

  /// Assumes that the hook `active` of a silent peer has ended, once enough time has passed.
  ///
  /// That hook may draw the clients to the peer, so this node must repeat its own hook afterwards.
  /// A silent peer cannot report the end. The wait therefore covers the worst case: the peer loses
  /// its lease, ends its running hook, and runs at most one more.
  void report_abandoned_hooks() {
    if (timing().hook_timeout == duration{0}) return;
    const auto wait = timing().lease + timing().heartbeat_timeout() + timing().hook_timeout * 2;
    for (auto& [id, peer] : view().peers) {
      if (!peer.is_hook_pending || peer.was_heard_within(wait, now())) continue;
      peer.is_hook_pending = false;
      on_peer_ran_hook(id);
    }
  }

  /// Hands over to a peer that reaches more nodes than this node does. Only a node that all others
  /// reach can serve all requests (link_table.hpp).
  void hand_over_if_cut_off() {
    const auto& links = node().observed->links;
    if (links.cut_links(node().id) == 0 || !group().selector_name.empty()) return;
    const auto next = best_successor(handover_kind::optional);
    if (is_stepping_down() || next.is_none()) return;

    // A standby with the priority 0 has a workload that failed (role_base::priority()).
    if (view().peers[next].priority > 0 && links.cut_links(next) < links.cut_links(node().id))
      hand_over_to(next, role::passive, node().name + " cannot reach all other nodes");
  }

  time_point started_at_{};
  /// The time until which the VIP manager was last told to hold the virtual IPs.
  time_point held_until_{};
  /// Counts the lease grants of the group's nodes. Set only in lease mode.
  std::optional<rules::lease_tally> tally_;
  /// The node to which this node is handing over the virtual IPs, or a null id.
  node_id successor_;
  std::string handover_reason_;  ///< The reason for the handover in progress.
  timer handover_timer_;
  /// A peer that is also active but must step down in favor of this node, or a null id.
  node_id rival_;
  std::vector<timer> announce_burst_;
  /// True while this node releases the virtual IPs gracefully. Until the release ends, the node
  /// keeps extending the deadline at which the VIP manager removes the virtual IPs.
  bool draining_ = false;
};

}  // namespace

caf::actor spawn_active(caf::actor_system& system, role_args args) {
  return system.spawn<active_actor>(std::move(args));
}

}  // namespace understudy::active_passive
