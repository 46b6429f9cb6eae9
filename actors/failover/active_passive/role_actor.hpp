#pragma once
/// The base class of the four role actors of an active-passive group: passive, candidate, active
/// and ineligible.
///
/// A role actor broadcasts a FailoverHeartbeat once per heartbeat interval and records the
/// heartbeats of the other nodes. Its messages name the role supervisor (the actor that starts each
/// role) as the sender. The role actor owns the node's view of the group (group_tracker) until
/// transition_to() returns the view to the supervisor.
///
/// The base class also does what is the same in every role: it ends the listening after a start,
/// answers candidates with TakeoverConsent, and reports the node's obstacle to the supervisor.
///
/// A late heartbeat timer means that the local process was paused and may have missed heartbeats.
/// on_tick() receives the lateness, so that a role can wait for new heartbeats before suspecting
/// a peer. After begin_ending(), the actor queues incoming messages for the next role, so a role
/// change loses no message.

#include "actors/failover/active_passive/group_tracker.hpp"
#include "actors/failover/active_passive/leases/lease_rules.hpp"
#include "actors/failover/active_passive/takeover_rules.hpp"
#include "actors/replication/replica/supervised_role.hpp"
#include "runtime/node/node_actor.hpp"

#include <memory>
#include <string>

namespace understudy::active_passive {

/// The constructor arguments of a role actor.
struct role_args {
  node_ptr node;
  group_ptr group;
  caf::actor supervisor;
  tracker_box view;
  std::string reason;  ///< The reason why the previous role ended.
  understudy::active_passive::role_handoff handoff;
};

/// The outcome of a fence, which reaches whatever role the node has by then.
struct fence_ended {
  node_id victim;
  std::uint64_t victim_nonce = 0;  ///< The victim's last known start when the fence began.
  time_point began_at{};
  std::string error;  ///< Empty after a success.
};

/// Tells the role that the node's granter has promised `epoch`, so that no candidate can win in it.
struct epoch_promised {
  understudy::epoch epoch;
};

class role_base : public supervised_role {
 public:
  role_base(caf::actor_config& config, role_args args, message::FailoverRole advertised_role);
  void on_exit() override;

 protected:
  // The role-specific handlers for the events that every role receives.
  virtual void on_heartbeat(node_id from, const tracked_peer& peer) = 0;
  /// Runs once per heartbeat interval. `lateness` is the delay of the heartbeat timer if the delay
  /// exceeds takeover_timing::pause_max(), which indicates a paused process. Otherwise `lateness`
  /// is 0.
  virtual void on_tick(duration /*lateness*/) {}
  virtual void on_conditions_changed() = 0;
  virtual void on_handover_command() {}
  virtual void on_address_event(const vip_event&) {}
  /// Runs when the hook `active` of `peer` may have ended since the previous heartbeat.
  virtual void on_peer_ran_hook(node_id /*peer*/) {}
  /// Runs after the outcome of a fence has been recorded in the view.
  virtual void on_fence_ended(const fence_ended&) {}

  group_tracker& view() { return *view_; }
  const understudy::active_passive::group& group() const { return *group_; }
  const group_timing& timing() const { return group_->timing; }
  vip_manager& vip() { return *group_->vip; }
  const std::string& transition_reason() const { return args_.reason; }
  const understudy::active_passive::role_handoff& handoff() const { return args_.handoff; }
  rules::takeover_timing takeover_timing() const {
    return {timing().heartbeat, timing().missed_heartbeats};
  }
  /// Returns the slower one of the timings of `peer` and this node.
  rules::takeover_timing timing_for(const tracked_peer& peer) const {
    return std::ranges::max(takeover_timing(), peer.timing.takeover, {},
                            &rules::takeover_timing::timeout);
  }
  /// Returns the epoch in which this node is active or is trying to become active.
  understudy::epoch epoch() const { return epoch_; }
  void set_epoch(understudy::epoch e) { epoch_ = e; }

  /// Returns the peer that is active according to recent heartbeats, or a null id if no peer is.
  node_id current_active() { return view().current_active(now(), timing().heartbeat_timeout()); }
  /// Returns the rules for the present moment. The result must not outlive the current handler.
  rules::takeover_rules takeover();
  /// Returns this node's current priority. A standby whose workload has kept failing has the
  /// priority 0: only another attempt could show whether it works, and that would interrupt a
  /// working node. So it never preempts, and follows all other standbys in the takeover order.
  unsigned priority() const;
  rules::contender own_contender() { return {priority(), node().id, is_reluctant_}; }
  /// Returns the number of eligible peers that precede this node in the takeover order.
  std::size_t own_rank();
  enum class handover_kind : unsigned char {
    required,
    optional,   ///< This node could as well stay active, and so ignores reluctant peers.
    requested,  ///< An operator asks, so a peer whose workload has failed gets another attempt.
  };
  /// Returns the first eligible peer in the takeover order, or a null id if no eligible peer has
  /// sent a recent heartbeat. Draining nodes come last.
  node_id best_successor(handover_kind kind);

  template <class Body, class Fill>
  void send_to(node_id to, understudy::epoch frame_epoch, Fill&& fill) {
    (void)send_frame<Body>({to, group_->supervisor_key}, frame_epoch, std::forward<Fill>(fill), 16);
  }

  rules::lease_tally make_lease_tally() const;
  /// Starts a lease round by sending LeaseRequest to every granter. The active role also uses this
  /// function to renew the lease. Returns the request.
  frame request_lease(rules::lease_tally& tally);
  /// Sends LeaseRelease to every granter.
  void release_lease();

  /// What a heartbeat announces besides the role.
  enum class farewell : unsigned char { none, leaving, stopped };
  void send_heartbeat(node_id to);
  void broadcast_heartbeat(farewell kind = farewell::none);
  /// Makes the heartbeats ask for a TakeoverConsent with the number `candidacy`.
  void ask_for_consent(std::uint64_t candidacy) { candidacy_ = candidacy; }
  /// Records when this node became active. Heartbeats report the time elapsed since then.
  void set_active_since(time_point when) { active_since_ = when; }

  /// Returns the takeover reason `reason`. If a component outside the group selects the active node
  /// (see group::selector_name), that component's reason is prepended.
  std::string takeover_reason(const std::string& reason) const;
  /// Describes an address conflict, given the MAC addresses that replied to a probe for the virtual
  /// IP. Returns nullopt if all `holders` are peers in this group.
  std::optional<std::string> find_address_conflict(const std::vector<hardware_address>& holders);
  void log_event(const std::string& text);
  /// Logs and counts how long this node and `rival` were both active (split brain). Reports at most
  /// once per active period.
  void report_overlap(node_id rival, const tracked_peer& peer_state);

  /// Ends this role and asks the supervisor to start `next`. Returns the group view to the
  /// supervisor, so the caller must not use the view or send frames afterwards.
  void transition_to(role next, std::string reason,
                     understudy::active_passive::role_handoff next_handoff = {});

  /// Starts the heartbeats and returns the behavior of the role.
  caf::behavior serve_role(dispatch_table extra_handlers = {});

 private:
  template <class Body, class Fill>
  frame send_to_each(const std::vector<node_id>& nodes, understudy::epoch frame_epoch,
                     Fill&& fill) {
    auto f =
        make_frame<Body>({0, {node().id, key()}, group_->supervisor_key, frame_epoch}, fill, 16);
    for (const auto each : nodes) (void)node().send(each, f);
    return f;
  }
  assignment granters() const { return rules::granters_of(*node().view(), group_->name); }
  unsigned configured_priority() const;
  std::vector<node_id> heartbeat_recipients() const;
  void handle_heartbeat(message::FailoverHeartbeat::Reader heartbeat,
                        const understudy::sender& from);
  void record_heartbeat(tracked_peer& peer, message::FailoverHeartbeat::Reader heartbeat,
                        understudy::epoch sender_epoch);
  void record_claim(tracked_peer& peer, message::FailoverHeartbeat::Reader heartbeat);
  bool may_have_run_hook(const tracked_peer& peer, message::FailoverHeartbeat::Reader heartbeat);
  void adopt_stopped_peers(message::FailoverHeartbeat::Reader heartbeat);
  void follow_startup();
  void on_takeover_command(const takeover_command& command);
  void on_conditions(const node_conditions& current);
  void report_obstacle();
  void record_fence(const fence_ended& outcome);
  void repeat_handover();
  void on_late_message(const local_message& msg) override;
  void tick();
  void answer_candidacy(message::FailoverHeartbeat::Reader heartbeat,
                        const understudy::sender& from);
  void on_connection_refused(node_id node);
  void await_departure(node_id node);
  void fill_heartbeat(message::FailoverHeartbeat::Builder heartbeat, farewell kind);
  void fill_takeover_state(message::FailoverHeartbeat::Builder heartbeat, farewell kind);
  void fill_peer_lists(message::FailoverHeartbeat::Builder heartbeat);
  understudy::epoch heartbeat_epoch() const;

  role_args args_;
  group_ptr group_;
  std::unique_ptr<group_tracker> view_;
  message::FailoverRole advertised_role_;
  understudy::epoch epoch_;
  std::optional<time_point> active_since_;
  time_point next_tick_at_{};
  view_ptr cluster_;           ///< The view to which the last result of takeover() refers.
  bool is_reluctant_ = false;  ///< What the last heartbeat said.
  std::uint64_t candidacy_ = 0;
  std::optional<obstacle> reported_obstacle_;
};

}  // namespace understudy::active_passive
