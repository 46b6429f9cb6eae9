#pragma once
/// The actors that run one partition of a service with replication "leaderless" (Dynamo-style). A
/// node in the partition's preference list (preference_list.hpp) runs a `replica`. Every other node
/// runs a `proxy`, which stores no data and forwards requests.
///
/// Any replica can execute any request. All nodes send their requests to the executor, the first
/// replica that reports itself ready (replica_tracker.hpp). If the executor becomes unreachable,
/// the nodes immediately resend their pending requests to the next replica, without an election. A
/// request executes after a read quorum (read_quorum.hpp). The reply is sent once as many replicas
/// as `acknowledge` requires have stored the request's changes, and a majority has stored the data
/// that the request read. With coordinator = "client", clients send each request to all replicas
/// and name the executor. The other replicas keep a copy (standby_requests.hpp) and acknowledge
/// directly to the client.
///
/// In addition to the messages of multi_writer::replica_base, both actors receive
/// node_status_changed from the heartbeat monitor, and ReplicaAvailability and WatchReplica from
/// other nodes.
///
/// A restarted replica first truncates the entries that no peer has (divergent_tail.hpp). A replica
/// with a new or rolled-back directory serves only after catching up with N/2+1 of the other
/// replicas. When a preferred replica returns, the interim executor stops executing before replying
/// to the returning replica's first round, so the two never execute at the same time.

#include "actors/leaderless/divergent_tail.hpp"
#include "actors/leaderless/forwarding_buffer.hpp"
#include "actors/leaderless/read_quorum.hpp"
#include "actors/leaderless/replica_tracker.hpp"
#include "actors/leaderless/standby_requests.hpp"
#include "actors/multi_writer/replica_base.hpp"

#include <memory>
#include <set>
#include <vector>

namespace understudy::leaderless {

/// Spawns the replica or the proxy of one partition. `replication_factor` is the number of replicas
/// per partition, and 0 selects all nodes.
caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node,
                         multi_writer::group replica_group, std::size_t replication_factor);

class replica final : public multi_writer::replica_base {
 public:
  replica(caf::actor_config& config, node_ptr node, multi_writer::group replica_group);

  const char* name() const override { return "leaderless replica"; }
  void on_exit() override;

 protected:
  caf::behavior make_behavior() override;

 private:
  void handle_request(const frame& request_frame, const understudy::sender& from) override;
  node_id current_leader() const override { return tracker_.executor(); }
  std::vector<node_id> direct_targets() const override;
  bool can_start_serving(const multi_writer::anti_entropy::peer_summary& peers,
                         duration waited) const override;
  std::string not_serving_reason() const override;
  std::string rejection_reason() const override;
  bool runs_periodic_tasks() const override { return current_leader() == node().id; }
  void on_peer_progress() override;
  void on_local_progress() override;
  void on_snapshot_installed() override;
  void on_tick() override;
  void on_serving_changed() override;
  std::vector<typed_handler> extra_frame_handlers() override;
  local_handlers extra_local_handlers() override;

  void handle_locally(const frame& request_frame, const understudy::sender& from);
  void acknowledge_standby_requests();
  /// Where a request executes. `local_after_read_all` executes on this replica after a round with
  /// all replicas.
  enum class route : unsigned char { local, local_after_read_all, executor };
  route route_of(const frame& request_frame) const;
  void check_divergent_tail();
  replica_tracker::readiness compute_readiness() const;
  void on_executor_changed();
  void drain_forwarding_buffer();
  std::unique_ptr<leaderless::read_quorum> make_read_quorum(bool all_replicas);
  leaderless::read_quorum& majority_quorum();
  leaderless::read_quorum& full_quorum();
  void advance_quorums();

  replica_tracker tracker_;
  forwarding_buffer forwarding_buffer_;
  standby_requests standby_requests_;
  std::unique_ptr<leaderless::read_quorum> majority_quorum_;  ///< a majority
  std::unique_ptr<leaderless::read_quorum> full_quorum_;      ///< owner, for reads that want that
  bool is_executor_ = false;  ///< this node is the one that all go to
  bool tail_settled_ = false;
  time_point opened_at_{};    ///< its store was
  time_point yield_until_{};  ///< other owners execute if they can
};

class proxy final : public node_actor {
 public:
  proxy(caf::actor_config& config, node_ptr node, multi_writer::group replica_group);

  const char* name() const override { return "leaderless proxy"; }

 protected:
  caf::behavior make_behavior() override;

 private:
  void forward(const frame& request_frame, const understudy::sender& from);
  void tick();
  leader_notice make_leader_notice() const;
  void send_status(const understudy::sender& to);

  multi_writer::group group_;
  replica_tracker tracker_;
  leader_watchers watchers_{*this};
};

}  // namespace understudy::leaderless
