#include "actors/failover/active_passive/active.hpp"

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

class active_actor final : public role_base {
 public:
  active_actor(caf::actor_config& config, role_args args)
      : role_base(config, std::move(args), message::FailoverRole::ACTIVE) {}

 private:
  caf::behavior make_role_behavior() override {
    started_at_ = now();
    set_epoch(handoff().epoch);
    set_active_since(started_at_);
    view().damper.record_activation(started_at_);
    view().last_active_period.reset();
    view().has_met_group = true;
    view().last_overrule = {};
    view().connected_at.reset();
    view().fence_error.clear();
    if (group().safety == safety::lease) {
      tally_ = make_lease_tally();
      held_until_ = handoff().held_until;
    } else {
      held_until_ = heartbeat_hold_deadline();
    }
    if (group().on_activation)
      group().on_activation(
          {epoch(), view().previous, handoff().handed_over && !view().previous.graceful});
    view().previous = {node().id, epoch(), false};
    acquire_addresses();
    dispatch_table table{
        {on<message::HandoverRequest>(
             [this](auto, const understudy::sender& from) { on_handover_request(from); }),
         on<message::LeaseReply>(std::bind_front(&active_actor::on_renewal_reply, this))}};
    auto behavior = serve_role(std::move(table));
    start_announce_burst();
    announce_periodically();
    check_eligibility();
    return behavior;
  }

  void schedule_announcement(std::uint64_t generation, milliseconds delay) {
    after(delay, [this, generation] {
      if (!is_ending() && announce_generation_ == generation) vip().announce();
    });
  }

  void start_announce_burst() {
    vip().announce();
    const auto generation = ++announce_generation_;
    for (const auto delay : initial_announce_delays) schedule_announcement(generation, delay);
    for (auto delay = announce_burst_interval; delay <= announce_burst_duration;
         delay += announce_burst_interval)
      schedule_announcement(generation, delay);
  }

  void announce_periodically() {
    after(timing().announce_interval, [this] {
      if (is_ending()) return;
      vip().announce();
      announce_periodically();
    });
  }

  bool workload_keeps_failing() {
    const auto& workload = view().local.workload;
    return workload.epoch == epoch() && workload.state == workload_state::keeps_failing;
  }

  /// Ends the role once the release of the addresses has completed with the result `released`.
  void finish(role next, const std::string& reason, const status& released) {
    view().release_failed = !released;
    if (workload_keeps_failing()) view().backoff.record_failure(now());
    const auto& workload = view().local.workload;
    if (workload.epoch == epoch() && workload.state == workload_state::working)
      view().has_workload_failed = false;
    view().has_workload_failed |= workload_keeps_failing();
    transition_to(next, reason);
  }

  /// Returns true if a health check, the link or the workload has failed on this node, in which
  /// case stepping down is not graceful.
  bool has_local_fault() {
    const auto& local = view().local;
    return !local.health_error.empty() || !local.link_error.empty() || workload_keeps_failing();
  }

  /// Releases the virtual IPs and then transitions to `next`. Notifies the peers immediately, so
  /// that the takeover need not wait for a timeout. If `planned` is true, the node keeps extending
  /// the hold deadline during the release.
  void release_and_step_down(role next, std::string reason, bool planned = false) {
    if (is_ending() || draining_) return;
    if (planned)
      draining_ = true;
    else
      begin_ending();
    vip().release(
        handle(), [this, next, planned, reason = std::move(reason)](const status& released) {
          if (released && planned) view().previous.graceful = !has_local_fault();
          view().last_active_period = active_period{epoch(), started_at_, now()};
          // Release the lease only if the addresses were removed. Otherwise a peer could add the
          // addresses too.
          if (!released)
            log_event(node().name + " cannot release the address: " + released.error().text);
          else if (tally_)
            release_lease();
          for (const auto& [node, peer] : view().peers)
            if (peer.is_active() && peer.epoch >= epoch() && successor_ != node)
              report_overlap(node, peer);
          if (!successor_.is_none()) view().last_active_period.reset();
          if (next == role::ineligible || !view().local.selection.selected)
            broadcast_heartbeat(farewell::leaving);
          finish(next, reason, released);
        });
  }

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

  void extend_hold(time_point until) {
    if (until <= held_until_) return;
    held_until_ = until;
    vip().hold_until(until);
  }

  /// Returns the hold deadline in heartbeat mode: one heartbeat timeout from now, which is how long
  /// the peers wait before taking over. Allows ten timeouts if no peer could take over.
  time_point heartbeat_hold_deadline() {
    const auto timeout = timing().heartbeat_timeout();
    const bool alone =
        group().selector_name.empty() && view().contenders(now(), timeout * 10).empty();
    return now() + timeout * (alone ? 10 : 1);
  }

  void hand_over_to(node_id successor, role next, const std::string& reason) {
    successor_ = successor;
    handover_reason_ = reason;
    // Otherwise the successor would learn of the last hook only after its own, and repeat that.
    if (timing().hook_timeout > duration{0}) send_heartbeat(successor);
    // Captures by value, because in lease mode the lambda runs after the addresses are released.
    const auto send_handover = [this, successor](bool already_released) {
      const auto next_epoch = view().highest_epoch.next();
      if (group().fence)
        view().unconfirmed_handover = {successor, next_epoch, !has_local_fault(), now()};
      send_to<message::Handover>(successor, next_epoch, [&](message::Handover::Builder handover) {
        handover.setReleased(already_released);
        handover.setGraceful(!has_local_fault());
      });
    };
    if (tally_ || group().fence || group().release_before_handover) {
      // Release the addresses before the handover, so that two nodes never hold the addresses at
      // once.
      draining_ = true;
      vip().release(handle(), [this, next, reason, send_handover](const status& released) {
        if (released) {
          view().previous.graceful = !has_local_fault();
          if (tally_) release_lease();
          send_handover(true);
        }
        view().last_active_period.reset();
        if (next == role::ineligible) broadcast_heartbeat(farewell::leaving);
        finish(next, reason, released);
      });
      return;
    }
    // Keep serving until the successor's first heartbeat as active makes this node step down.
    send_handover(false);
    const auto generation = ++handover_generation_;
    after(timing().heartbeat_timeout(), [this, generation, next, reason] {
      if (is_ending() || handover_generation_ != generation) return;
      successor_ = {};
      if (next == role::ineligible) return release_and_step_down(next, reason, true);
      check_eligibility();  // The conditions may have changed during the handover.
    });
  }

  bool is_stepping_down() const { return is_ending() || draining_ || !successor_.is_none(); }

  /// Hands over to the highest-ranked eligible peer. If no peer is eligible, only releases the
  /// addresses.
  void step_down_gracefully(role next, const std::string& reason,
                            handover_kind kind = handover_kind::required) {
    if (is_stepping_down()) return;
    const auto successor = best_successor(kind);
    if (successor.is_none()) return release_and_step_down(next, reason, true);
    hand_over_to(successor, next, reason);
  }

  void on_handover_command() override {
    if (best_successor(handover_kind::requested).is_none())
      return log_event("no node can take over from " + node().name);
    step_down_gracefully(role::passive, "an operator requested a handover",
                         handover_kind::requested);
  }

  void on_handover_request(const understudy::sender& from) {
    if (step_down_if_expired() || !successor_.is_none() || !node().has_node(from.node)) return;
    const auto& peer = view().peers[from.node];
    if (peer.role != message::FailoverRole::PASSIVE || peer.priority <= priority() ||
        peer.is_reluctant ||
        node().observed->links.cut_links(from.node) > node().observed->links.cut_links(node().id))
      return;
    hand_over_to(from.node, role::passive, node().name_of(from.node) + " is preferred");
  }

  /// Returns true if `peer` is active and has a higher-ranked claim than this node.
  bool is_outranked_by(node_id from, const tracked_peer& peer) {
    const rules::claim own_claim{epoch(), priority(), node().id};
    return peer.is_active() && rules::outranks({peer.epoch, peer.priority, from}, own_claim);
  }

  void check_eligibility() {
    const auto& local = view().local;
    if (const auto problem = view().ineligible_reason(); !problem.empty())
      return step_down_gracefully(role::ineligible, problem);
    if (!local.selection.selected) step_down_gracefully(role::passive, local.selection.reason);
  }

  void on_conditions_changed() override {
    check_eligibility();
    give_way_if_failing();
  }

  void on_heartbeat(node_id from, const tracked_peer& peer) override {
    // A draining node stops extending the hold deadline if a higher-ranked peer becomes active.
    if (draining_ && is_outranked_by(from, peer)) return begin_ending();
    if (step_down_if_expired()) return;
    // A peer knows of an activation in a newer epoch. This can happen if a majority of the nodes
    // lost their lease files.
    if (view().previous.epoch > epoch() && peer.role != message::FailoverRole::ACTIVE)
      return release_and_step_down(
          role::passive, node().name_of(view().previous.node) + " was active with a newer epoch");
    if (!peer.is_active()) {
      if (rival_ != from) return;
      // The rival has stepped down. Announce again to correct neighbors that cached the rival's MAC
      // address.
      rival_ = {};
      start_announce_burst();
      return;
    }
    const auto& name = node().name_of(from);
    if (is_outranked_by(from, peer)) {
      const auto problem = view().ineligible_reason();
      const bool planned = successor_ == from;
      return release_and_step_down(
          problem.empty() ? role::passive : role::ineligible,
          planned ? handover_reason_ : name + " is active with a higher-ranked claim");
    }
    if (std::exchange(rival_, from) != from)
      log_event(name + " is also active and will step down: the claim of " + node().name +
                " (epoch " + to_string(epoch()) + ") has a higher epoch or priority");
    send_heartbeat(from);
    vip().announce();
  }

  void on_tick(duration) override {
    if (draining_ ? now() >= held_until_ : step_down_if_expired()) return;
    if (tally_)
      request_lease(*tally_);
    else
      extend_hold(heartbeat_hold_deadline());
    report_abandoned_hooks();
    hand_over_if_cut_off();
    give_way_if_failing();
  }

  void give_way_if_failing() {
    if (is_stepping_down() || !workload_keeps_failing()) return;
    if (const auto next = best_successor(handover_kind::optional); !next.is_none())
      hand_over_to(next, role::passive, view().local.workload.error);
  }

  void on_peer_ran_hook(node_id peer) override {
    // The loser of a split brain is about to step down, and must leave the clients to the winner.
    if (!is_outranked_by(peer, view().peers[peer])) post(group().listener, peer_ran_hook{peer});
  }

  /// A peer that fell silent with a pending hook cannot report the end of that hook. Once the peer
  /// has lost its lease, it ends the running hook, and at most one more has been started.
  void report_abandoned_hooks() {
    if (timing().hook_timeout == duration{0}) return;
    const auto wait = timing().lease + timing().heartbeat_timeout() + timing().hook_timeout * 2;
    for (auto& [id, peer] : view().peers)
      if (!peer.was_heard_within(wait, now()) && std::exchange(peer.is_hook_pending, false))
        on_peer_ran_hook(id);
  }

  /// Only a node that all others reach can serve all requests (link_table.hpp).
  void hand_over_if_cut_off() {
    const auto& links = node().observed->links;
    if (links.cut_links(node().id) == 0 || !group().selector_name.empty()) return;
    const auto next = best_successor(handover_kind::optional);
    if (!is_stepping_down() && !next.is_none() && view().peers[next].priority > 0 &&
        links.cut_links(next) < links.cut_links(node().id))
      hand_over_to(next, role::passive, node().name + " cannot reach all other nodes");
  }

  void on_renewal_reply(message::LeaseReply::Reader reply, const understudy::sender& from) {
    if (draining_ ? now() >= held_until_ : step_down_if_expired()) return;
    if (!tally_ || from.epoch != epoch() || !reply.getGranted()) return;
    if (node().has_node(from.node) &&
        tally_->record_grant(reply.getRound(), from.node, reply.getSince()))
      extend_hold(tally_->held_until());
  }

  void on_address_event(const vip_event& event) override {
    switch (event.kind) {
      case vip_event_kind::expired: return release_and_step_down(role::passive, event.reason);
      case vip_event_kind::removed:
        log_event(event.reason + "; " + node().name + " adds it again");
        return acquire_addresses();
      case vip_event_kind::duplicate: {
        if (view().is_member_mac(event.claimed_by)) return;
        node()
            .metrics
            ->make_counter("understudy_vip_duplicates_total",
                           "Number of times that a host outside the group claimed the address",
                           {{"group", group().name}})
            .add();
        log_event("duplicate address: " + event.reason + ", which is not in the group; " +
                  node().name + " announces it again");
        return vip().announce();
      }
      case vip_event_kind::mac_changed: return start_announce_burst();
      case vip_event_kind::link_down:
      // The role supervisor reports link changes through node_conditions.
      case vip_event_kind::link_up: return;
    }
  }

  void acquire_addresses() {
    vip().acquire(held_until_, handle(), [this](const status& released) {
      // An attempt that came too late says nothing about the interface.
      if (group().on_acquire && now() < held_until_) group().on_acquire(released);
      if (is_ending()) return;
      if (released) return view().acquire_error.clear();
      if (now() < held_until_ && view().local.link_error.empty() && group().reports_obstacles) {
        view().acquire_error = released.error().text;
        view().backoff.record_failure(now());
      }
      view().campaign_not_before = now() + std::chrono::seconds{1};
      // Another program may have added the addresses to this interface.
      view().conflict_probe_done = false;
      release_and_step_down(role::passive, released.error().text);
    });
  }

  time_point started_at_{};
  /// The time until which the VIP manager was last told to hold the virtual IPs.
  time_point held_until_{};
  /// Counts the lease grants of the group's nodes. Set only in lease mode.
  std::optional<rules::lease_tally> tally_;
  /// The node to which this node is handing over the virtual IPs, or a null id.
  node_id successor_;
  std::string handover_reason_;  ///< The reason for the handover in progress.
  /// Incremented per handover, so that the timers of earlier handovers are ignored.
  std::uint64_t handover_generation_ = 0;
  /// A peer that is also active but must step down in favor of this node, or a null id.
  node_id rival_;
  /// Incremented per burst of virtual IP announcements on the network, so that the timers of
  /// earlier bursts are ignored.
  std::uint64_t announce_generation_ = 0;
  /// True while this node releases the virtual IPs gracefully. Until the release ends, the node
  /// keeps extending the deadline at which the VIP manager removes the virtual IPs.
  bool draining_ = false;
};

}  // namespace

caf::actor spawn_active(caf::actor_system& system, role_args args) {
  return system.spawn<active_actor>(std::move(args));
}

}  // namespace understudy::active_passive
