#pragma once
/// Base of passive, claimant, active and aside: beats to the others, hears theirs, speaks under its
/// seat's address, and ends by retire().
///
/// Owns the view of the group while it lives. Time: one tick each heartbeat. A late tick means that
/// this node was not scheduled: then it listens again before it judges others. From begin_ending()
/// on it handles no more messages; the next role gets them. So none is lost.

#include <understudy/actor.hpp>

#include "actors/active_passive/group_view.hpp"

#include <functional>
#include <memory>
#include <string>

namespace understudy::active_passive {

/// What a role is started with.
struct role_args {
  node_ptr node;
  group_ptr group;
  caf::actor supervisor;
  view_box view;
  std::string reason;  ///< why the role before it ended
  understudy::active_passive::role_handoff handoff;
};

/// What a role does with what every role hears. Each may be empty.
struct role_callbacks {
  std::function<void(node_id, const peer_view&)> on_heartbeat;
  std::function<void(duration lateness)> on_tick;  ///< late: beyond what is usual, else 0
  std::function<void()> on_conditions_changed;
  std::function<void()> on_handover;
  std::function<void(const vip_event&)> on_address_event;
};

class role_base : public node_actor {
 public:
  role_base(caf::actor_config& config, role_args args, message::FailoverRole advertised_role);
  void on_exit() override;

  group_view& view() { return *view_; }
  const understudy::active_passive::group& group() const { return *group_; }
  const group_timing& timing() const { return group_->timing; }
  vip_manager& vip() { return *group_->vip; }
  const std::string& transition_reason() const { return args_.reason; }
  const understudy::active_passive::role_handoff& handoff() const { return args_.handoff; }
  rules::takeover_timing takeover_timing() const {
    return {timing().heartbeat, timing().missed_heartbeats};
  }
  bool is_exiting() const { return exiting_; }
  /// The epoch that this role's frames carry.
  understudy::epoch epoch() const { return epoch_; }
  void set_epoch(understudy::epoch e) { epoch_ = e; }

  node_id current_active() { return view().current_active(now(), timing().heartbeat_timeout()); }
  /// How many that could take over come before this node.
  std::size_t own_rank();
  /// The first of those that could take over; none: nobody is heard that could.
  node_id best_successor();

  template <class Body, class Fill>
  void send_to(node_id to, understudy::epoch frame_epoch, Fill&& fill) {
    (void)send_frame<Body>({to, group_->supervisor_key}, frame_epoch, std::forward<Fill>(fill), 16);
  }
  /// To every other member and, when `self`, to this node's own seat.
  template <class Body, class Fill>
  void broadcast(understudy::epoch frame_epoch, Fill&& fill, bool include_self = false) {
    const auto f =
        make_frame<Body>({0, {node().id, key()}, group_->supervisor_key, frame_epoch}, fill, 16);
    for (const auto& member : node().nodes)
      if (include_self || member.id != node().id) (void)node().send(member.id, f);
  }

  void send_heartbeat(node_id to);
  void broadcast_heartbeat(bool leaving = false);
  /// Since when this node is active; for beats.
  void set_active_since(time_point when) { active_since_ = when; }

  /// Why it takes over: who chose it, if anybody, and what happened.
  std::string takeover_reason(const std::string& reason) const;
  /// What a probe found that is no member: "the address is in use by ..."; empty: nothing.
  std::string find_address_conflict(const std::vector<hardware_address>& holders);
  void log_event(const std::string& text);
  /// Reports how long this node and `rival` were active at once, once per term.
  void report_overlap(node_id rival, const peer_view& peer_state);

  /// Gives the view back, and ends once the seat sends nothing more. No role speaks after it.
  void transition_to(role next, std::string reason,
                     understudy::active_passive::role_handoff next_handoff = {});
  /// No further ticks, and no messages but the answers to what is under way.
  void begin_exit();
  /// The next role handles this first.
  template <class Message>
  void defer_to_next_role(Message message) {
    append_bounded(*deferred_, local_message{std::move(message)});
  }

  /// The behavior of a role; begins beating.
  caf::behavior serve_role(role_callbacks callbacks, dispatch_table extra_handlers = {});

 protected:
  /// Of a role that ends.
  caf::behavior exiting_behavior();

 private:
  void handle_heartbeat(message::FailoverHeartbeat::Reader heartbeat,
                        const understudy::sender& from);
  void tick();
  void on_connection_refused(node_id node);
  void fill_heartbeat(message::FailoverHeartbeat::Builder heartbeat, bool leaving);
  understudy::epoch heartbeat_epoch() const;

  role_args args_;
  group_ptr group_;
  std::unique_ptr<group_view> view_;
  message::FailoverRole advertised_role_;
  role_callbacks callbacks_;
  understudy::epoch epoch_;
  std::optional<time_point> active_since_;
  time_point next_tick_at_{};
  bool exiting_ = false;
  std::shared_ptr<message_list> deferred_ = std::make_shared<message_list>();
};

/// A role with its state: State dies with the role.
template <class State, message::FailoverRole AdvertisedRole>
class role_actor final : public role_base {
 public:
  using behavior_function = caf::behavior (*)(role_actor*);

  role_actor(caf::actor_config& config, role_args args, behavior_function init)
      : role_base(config, std::move(args), AdvertisedRole), init_(init) {}

  State state;

 protected:
  caf::behavior make_behavior() override {
    auto initial = init_(this);
    return is_exiting() ? exiting_behavior() : initial;
  }

 private:
  behavior_function init_;
};

}  // namespace understudy::active_passive
