#pragma once
/// Routes the requests of one multi-writer partition on one node. Runs inside the actor that is
/// registered under the partition's replica_key(), on nodes with and without a replica.
///
/// The router tells the node's clients which replica to name in new writes: the local replica if it
/// is ready, otherwise the first healthy replica of the assignment. A batch goes to the incarnation
/// that it names, also when retried and during a move, so a write is executed at most once.
///
/// Receives WatchLeader from clients, and WatchReplica and ReplicaAvailability from other nodes.
/// Rejects a TransferRequest, because there is no leadership to move.

#include "actors/replication/multi_writer/group.hpp"
#include "actors/replication/multi_writer/routing/replica_tracker.hpp"
#include "actors/replication/replica/requests/client_messages.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/service/execute.hpp"

#include <functional>
#include <string>
#include <vector>

namespace understudy::multi_writer {

/// Returns the rejection that makes a client resend a batch to another replica, in a new session.
rejection rerouted_rejection();

class request_router {
 public:
  struct local_replica {
    std::uint64_t incarnation = 0;  ///< 0 unless the store is open.
    multi_writer::readiness readiness = readiness::UNAVAILABLE;
    /// If true, the node's requests wait for the local replica, and are never forwarded.
    bool is_exclusive = false;
    std::string waiting_reason = {};  ///< Why the replica does not serve, if known.

    friend bool operator==(const local_replica&, const local_replica&) = default;
  };

  /// Subscribes `self`, which must be registered, to the heartbeat monitor. `on_change` is called
  /// after news of other nodes.
  request_router(node_actor& self, const group& replica_group, std::function<void()> on_change);

  /// Returns the handlers that the owning actor must add to its dispatch table.
  std::vector<typed_handler> handlers();

  /// Returns the replica for the new requests of this node, or none.
  node_id executor() const { return notice_.routing->executor.node; }
  bool is_executor_ready() const { return tracker_.is_ready(executor()); }
  /// Returns the replica that runs background work, or none.
  node_id first_replica() const { return notice_.leader; }
  /// Returns true if the heartbeat monitor presumes that the replica on `node` has failed.
  bool is_suspected(node_id node) const { return tracker_.is_suspected(node); }
  /// Returns the number of replicas that are known to be running.
  std::size_t running_count() const;
  /// Returns why there is no executor.
  const std::string& waiting_reason() const { return notice_.reason; }

  /// Returns true if the local replica must handle the SubmitBatch frame `request`. Otherwise
  /// forwards, answers or drops the frame. If `prefers_local_read` is true, a serving local replica
  /// handles a read even if it is not the executor.
  bool route(const frame& request, message::SubmitBatch::Reader batch, const sender& from,
             bool prefers_local_read);
  /// Returns true if the local replica must handle the OpenSession frame `request`. Otherwise
  /// forwards or drops the frame.
  bool route_session(const frame& request, const sender& from);

  // -- Events that the owning actor passes on
  void set_local(local_replica state);
  void on_node_changed(const node_status_changed& change);
  void on_assignment_changed();
  /// Selects the executor again, because a link or the speed of a node has changed.
  void on_conditions_changed() { update(); }
  /// Announces the end of the local replica. Writes that other replicas execute stay in progress.
  void on_exit();

 private:
  void update();
  void schedule_tick();
  void forward(node_id to, const frame& request, const sender& from);
  void reply_restarted(message::SubmitBatch::Reader batch, const sender& from);

  node_actor& self_;
  const group& group_;
  std::function<void()> on_change_;
  replica_tracker tracker_{self_, group_.assignment};
  leader_watchers watchers_{self_};
  local_replica local_;
  leader_notice notice_{.routing = replica_routing{}};  ///< The last notice to the local clients.
  time_point last_routed_at_ = self_.now();
  timer tick_timer_;
};

}  // namespace understudy::multi_writer
