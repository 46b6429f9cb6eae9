#pragma once
/// A replica's stable address: holds exactly one role actor on one store, and starts the
/// next when a role retires.
///
/// Owns the store between two roles. What is addressed to the group on this node goes straight to
/// the role; while none is there it comes to the seat, which keeps a bounded number of frames.
/// Answers WatchLeader itself (clients of this node hear who leads). Errors: a role that crashes,
/// or a store that cannot be opened, ends the seat with an error: its supervisor starts it anew,
/// from what the disk holds, with backoff. On user_shutdown the role winds down first (a leader
/// hands over), then the seat syncs what was not and ends.

#include <understudy/actor.hpp>

#include "actors/leader_follower/group.hpp"
#include "actors/leader_follower/roles.hpp"
#include "actors/replica/client_messages.hpp"

#include <deque>

namespace understudy {

/// Starts the group's seat on the node: opens the store, then begins as follower. Name, directory
/// and seat follow from service and partition; the limits are given as those of the whole service.
caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node, group spec);

class role_supervisor final : public node_actor {
 public:
  role_supervisor(caf::actor_config& config, node_ptr node, group_ptr group);

  void on_exit() override;

 protected:
  caf::behavior make_behavior() override;

 private:
  using store_box = std::shared_ptr<std::unique_ptr<replica_store>>;

  void start_opening();
  void on_store_opened(result<std::unique_ptr<replica_store>> store);
  void start_role(role next, store_box store, std::string reason, bool transfer);
  void on_role_ended(const role_ended& ended);
  void on_role_down(const caf::down_msg& down);
  void on_leader_update(const leader_update& update);
  void update_leader_gauge(bool is_leader);
  void stop_role();
  void close_store(std::unique_ptr<replica_store> store);
  void forward_to_role(const frame& msg);

  group_ptr group_;
  caf::actor role_;
  understudy::role current_role_ = role::follower;
  std::optional<role_ended> pending_transition_;
  std::deque<frame> stash_;
  leader_watchers watchers_{*this};
  leader_update leader_;
  bool is_leader_ = false;  ///< as it is counted
  std::unique_ptr<replica_store> closing_store_;
};

}  // namespace understudy
