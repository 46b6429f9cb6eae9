#pragma once
/// A node's stable address in an active-passive group: holds exactly one role actor on one view of
/// the group, starts the next when a role retires, and grants leases whatever the role is.
///
/// Owns the view between two roles, the promises on the disk, the conditions (health, link,
/// maintenance) that its roles read, and what comes between two roles: the next one gets it.
/// Receives everything addressed to the group on this node; LeaseRequest, LeaseRelease and
/// StatusRequest it answers itself. Tells the group's listener of every change. Errors: a role that
/// crashes, or promises that cannot be read or kept, end the seat with an error, the addresses
/// released: its supervisor starts it anew, with backoff. On user_shutdown the role winds down
/// first (an active hands over), then the seat ends.

#include <understudy/actor.hpp>

#include "actors/active_passive/group.hpp"
#include "actors/active_passive/lease_granter.hpp"
#include "actors/active_passive/roles.hpp"

#include <map>
#include <optional>

#include "messages/status.capnp.h"

namespace understudy::active_passive {

caf::actor spawn_role_supervisor(caf::actor_system& system, const node_ptr& node, group settings);

class role_supervisor final : public node_actor {
 public:
  role_supervisor(caf::actor_config& config, node_ptr node, group_ptr group);

  void on_exit() override;
  const char* name() const override { return "active-passive seat"; }

 protected:
  caf::behavior make_behavior() override;

 private:
  void load_lease_file();
  void on_lease_file_loaded(const result<lease_record>& record);
  void start_role(role next, view_box view, std::string reason, const role_handoff& handoff);
  void on_role_finished(const role_finished& finished);
  void on_role_down(const caf::down_msg& down);
  void on_address_event(const vip_event& event);
  void update_conditions(const std::function<void(node_conditions&)>& update);
  void forward_frame(const frame& f);
  void send_to_role(local_message msg);
  void track_heartbeat(const frame& f);
  void check_node_liveness();
  void send_status(const understudy::sender& from);
  void notify_listener(const std::string& reason);

  group_ptr group_;
  std::optional<lease_granter> granter_;
  node_conditions conditions_;
  caf::actor role_actor_;
  understudy::active_passive::role current_role_ = role::passive;
  understudy::epoch epoch_;  ///< of the present term as active, else the newest known
  node_id active_node_;      ///< as last heard from beats that passed here
  std::string transition_reason_;
  std::map<node_id, node_status> nodes_;
  std::optional<role_finished> pending_transition_;
  message_list deferred_;  ///< for the next role
};

}  // namespace understudy::active_passive
