#pragma once
/// The long-lived actor that represents one Raft replica on a node. The supervisor runs one role
/// actor (bootstrap, follower, candidate or leader) at a time and starts the next role when a role
/// ends.
///
/// While a role runs, the role owns the replica's store (its log and records) and receives the
/// replica's messages directly. Between two roles, the supervisor holds the store. Local messages
/// that the supervisor does not handle go to the current or next role (basic_role_supervisor.hpp).
///
/// While a move adds or removes the replica, the supervisor also acts as the partition's proxy.
///
/// Receives: role_ended, leader_update and proxied_request from the role; WatchLeader from local
/// clients and from proxies; LeaderChanged from other replicas.
/// Sends: LeaderChanged to the senders of WatchLeader; stop_request to the role.
///
/// If a role crashes or the store cannot be opened, the supervisor exits with an error. The parent
/// supervisor then restarts the replica from disk, with backoff. On user_shutdown, the role stops
/// first (a leader transfers leadership), and then the supervisor syncs the log and exits.

#include "actors/replication/leader_follower/group.hpp"
#include "actors/replication/leader_follower/roles.hpp"
#include "actors/replication/replica/basic_role_supervisor.hpp"
#include "actors/replication/replica/leader_tracker.hpp"
#include "runtime/node/node_actor.hpp"

namespace understudy::raft {

struct proxied_request;
struct role_args;

/// Starts the replica of a group on `node`. The replica opens its store and starts as a follower,
/// or in the bootstrap role if the data directory is empty. The name, directory and replica key in
/// `spec` are derived from the service and partition. `spec.limits` are the limits of the whole
/// service.
caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node, group spec);

class role_supervisor final : public basic_role_supervisor<role_ended> {
 public:
  role_supervisor(caf::actor_config& config, node_ptr node, group_ptr group);

  const char* name() const override { return "role supervisor"; }
  void on_exit() override;

 protected:
  caf::behavior make_behavior() override;

 private:
  void on_proxied_request(const proxied_request& proxied);
  void log_election(const role_args& args);
  void start_opening(lane target_lane);
  void reopen(role_ended ended);
  void on_store_opened(result<std::unique_ptr<replica_store>> store);
  caf::actor spawn_role(role_ended previous) override;
  void on_role_exited(role_ended ended) override;
  void on_leader_update(const leader_update& update);
  leader_notice current_notice(bool graceful = false) const;
  void update_leader_gauge(bool is_leader);
  void close_store(std::unique_ptr<replica_store> store);

  group_ptr group_;
  leader_watchers watchers_{*this};
  leader_update leader_;
  leader_tracker tracker_{*this, group_->service.name(), group_->partition.index,
                          [this](bool graceful) { watchers_.notify(current_notice(graceful)); }};
  /// True if this replica is currently counted in the metric of partitions that this node leads.
  bool is_leader_ = false;
  metrics::gauge leader_partitions_;
  metrics::counter elections_started_;
  metrics::counter elections_won_;
  std::unique_ptr<replica_store> closing_store_;
};

}  // namespace understudy::raft
