#pragma once
/// The actor that represents one node in an active-passive (virtual IP failover) group.
///
/// The supervisor has a stable address and runs one role actor at a time: passive, candidate,
/// active or ineligible. When a role finishes, the supervisor starts the next role and passes on
/// the node's view of the group (group_tracker). Between two roles, the supervisor keeps that view
/// and queues incoming messages (basic_role_supervisor.hpp). The supervisor also owns the lease
/// granter and the node's health, link and maintenance state, and follows the group's assignment in
/// the cluster view. Only granters are candidates, unless another component selects the active
/// node.
///
/// The supervisor receives all messages for the group on this node. The granter's messages and
/// StatusRequest are handled here in every role; other network messages are forwarded to the role
/// actor. Each role change is sent to group::listener as role_changed.
///
/// If a role crashes, or the lease file cannot be read, the supervisor releases the
/// virtual IPs and exits with an error. The parent supervisor then restarts this actor with
/// backoff. On user_shutdown, the role finishes first (an active node hands over), and then the
/// supervisor exits.

#include "actors/failover/active_passive/group.hpp"
#include "actors/failover/active_passive/leases/granter_sync.hpp"
#include "actors/failover/active_passive/leases/lease_granter.hpp"
#include "actors/failover/active_passive/roles.hpp"
#include "actors/failover/active_passive/standby_report.hpp"
#include "actors/replication/replica/basic_role_supervisor.hpp"
#include "actors/replication/replica/condition.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/node/node_actor.hpp"

#include <map>
#include <optional>

#include "messages/status.capnp.h"

namespace understudy::active_passive {

caf::actor spawn_role_supervisor(caf::actor_system& system, const node_ptr& node, group settings);

class role_supervisor final : public basic_role_supervisor<role_ended> {
 public:
  role_supervisor(caf::actor_config& config, node_ptr node, group_ptr group);

  void on_exit() override;
  const char* name() const override { return "active-passive role supervisor"; }

 protected:
  caf::behavior make_behavior() override;

 private:
  void start_watching_conditions();
  void on_stop();
  void on_view_changed();
  void on_health_changed(const health_changed& health);
  void on_workload_changed(const workload_changed& update);
  void on_hook_progress(const hook_progress& progress);
  void on_maintenance_changed(const maintenance_changed& update);
  void on_takeover_command(const takeover_command& command);
  void on_selection_changed(const selection_changed& update);
  dispatch_table granter_handlers();
  void follow_view();
  void sync_granter();
  void load_lease_file();
  void on_lease_file_timeout();
  void probe_disk();
  void follow_granter();
  void on_lease_file_loaded(const result<lease_record>& record);
  void on_lease_file_unreadable(const failure& error);
  void start_with(const lease_record& record);
  caf::actor spawn_role(role_ended previous) override;
  void on_role_exited(role_ended ended) override;
  void log_event(const std::string& text);
  void on_address_event(const vip_event& event);
  void update_conditions(const std::function<void(node_conditions&)>& update);
  void track_heartbeat(const frame& f);
  void publish_liveness(node_id from, duration timeout, bool is_leaving);
  void check_node_liveness();
  obstacle current_obstacle() const;
  vote_state update_vote(node_id active);
  void send_status(const understudy::sender& from);
  void fill_status(message::ServiceStatus::Builder status);
  message::Role reported_role() const;

  group_ptr group_;
  std::optional<lease_granter> granter_;
  std::optional<granter_sync> sync_;
  timer sync_timer_;
  node_conditions conditions_;
  /// The epoch of this node while active, otherwise the highest known epoch.
  understudy::epoch epoch_;
  /// The peer that holds the virtual IPs, according to the received heartbeats.
  node_id active_node_;
  time_point active_silent_at_{};     ///< When the last heartbeat of `active_node_` times out.
  understudy::epoch promised_epoch_;  ///< As last sent to the role.
  std::string transition_reason_;
  obstacle_kind ineligible_cause_ = obstacle_kind::none;  ///< As last sent to the listener.
  standby_report report_;
  std::optional<bool> pending_maintenance_;  ///< A mode that was set before the file was loaded.
  bool has_disk_responded_ = false;  ///< True once the first read of the lease file has ended.
  time_point behind_until_{};        ///< See update_vote().
  std::map<node_id, node_status> nodes_;
  std::map<node_id, duration> peer_timeouts_;  ///< The heartbeat timeout of each of `nodes_`.
};

}  // namespace understudy::active_passive
