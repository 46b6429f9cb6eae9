#pragma once
/// The replica of a service with replication "leader-leader" (multi-leader replication). Every node
/// is a leader that executes the requests of its own clients, even when no peer is reachable.
///
/// After a start, the leader first catches up with the reachable peers, for at most
/// `catch_up_timeout`. A leader that finds only nodes of another cluster does not serve requests,
/// because its data directory may belong to a different cluster.

#include "actors/leader_leader/session_barrier.hpp"
#include "actors/multi_writer/replica_base.hpp"

#include <memory>
#include <string>

namespace understudy::leader_leader {

caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node,
                         multi_writer::group replica_group);

class leader final : public multi_writer::replica_base {
 public:
  static constexpr duration catch_up_timeout = std::chrono::seconds{1};

  using multi_writer::replica_base::replica_base;

  const char* name() const override { return "leader-leader replica"; }
  void on_exit() override;

 private:
  void handle_request(const frame& request_frame, const understudy::sender& from) override;
  node_id current_leader() const override;
  bool can_start_serving(const multi_writer::anti_entropy::peer_summary& peers,
                         duration waited) const override;
  bool runs_periodic_tasks() const override;
  std::string not_serving_reason() const override { return foreign_cluster_reason_; }
  void on_peer_progress() override;
  void on_tick() override;
  void check_for_foreign_nodes();

  std::unique_ptr<session_barrier> session_barrier_;
  std::string foreign_cluster_reason_;  ///< why this node seems to be one of another cluster
};

}  // namespace understudy::leader_leader
