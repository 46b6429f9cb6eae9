#pragma once
/// Tracks the incarnation and readiness of a partition's replicas, and selects the replica
/// for this node's requests (replica_selection.hpp). Owned by the request_router on every node.
///
/// A node with a replica sends ReplicaAvailability after each change: to the other nodes of the
/// assignment, and to the nodes that have sent WatchReplica. The tracker sends WatchReplica when a
/// node reconnects or enters the assignment, and repeats the message while a replica is not ready.
/// While this node forwards requests, the tracker also renews its subscriptions. A replica that
/// the heartbeat monitor suspects counts as unavailable. An idle partition causes no messages.

#include "actors/replication/multi_writer/routing/replica_selection.hpp"
#include "actors/replication/replica/replica_id.hpp"
#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/node_actor.hpp"

#include <set>
#include <vector>

namespace understudy::multi_writer {

class replica_tracker {
 public:
  /// `nodes` must outlive the tracker.
  replica_tracker(node_actor& self, const assignment& nodes);

  /// Returns the replica for this node's requests, or none. If `avoids_local` is true, any other
  /// replica that serves is preferred.
  replica_id executor(bool avoids_local) const;
  /// Returns the first ready replica of the preference list, otherwise the first degraded replica,
  /// or none. This replica runs the background work.
  node_id first_replica() const;
  /// Returns the replicas that are presumed to be running, whatever their readiness or role.
  /// The incarnation is 0 if the replica has not answered yet.
  std::vector<replica_id> running_replicas() const;
  /// Returns true if the replica on `node` has reported that it is ready.
  bool is_ready(node_id node) const;
  /// Returns true if the heartbeat monitor presumes that `node` has failed.
  bool is_suspected(node_id node) const;
  /// Returns true if the process on `node` was seen to end, and has not returned since.
  bool has_crashed(node_id node) const;

  /// Returns true if tick() has a message to repeat.
  bool needs_tick() const;

  // -- Events that the router passes on
  void on_assignment_changed();
  void on_node_changed(const node_status_changed& change);
  void on_availability(message::ReplicaAvailability::Reader report, const sender& from);
  /// Subscribes the node `from`, and sends the state of the local replica.
  void on_watch(node_id from);
  /// Records that a request was sent to another node, and renews the subscriptions if due.
  void on_forward();
  /// Repeats unanswered watches, and watches of replicas that are not ready.
  void tick();
  /// Records the state of the local replica, and announces a change.
  void set_local(std::uint64_t incarnation, multi_writer::readiness state);

 private:
  struct replica_status {
    node_id node;
    std::uint64_t incarnation = 0;
    multi_writer::readiness readiness = readiness::UNAVAILABLE;
    node_state liveness = node_state::unknown;
    bool crashed = false;
    bool has_answered = false;
    bool owes_reply = false;  ///< True while a WatchReplica is unanswered.
  };

  const replica_status* find(node_id node) const;
  replica_status* find(node_id node);
  std::vector<replica_candidate> candidates() const;
  std::vector<replica_candidate> reachable_candidates() const;
  static bool needs_watch(const replica_status& replica);
  void send_watch(node_id to);
  void send_availability(node_id to, bool is_reply) const;

  node_actor& self_;
  const assignment& nodes_;
  std::vector<replica_status> replicas_;  ///< In the order of assignment::involved_nodes().
  std::vector<node_id> alive_nodes_;      ///< According to the heartbeat monitor.
  std::set<node_id> subscribers_;
  time_point renewed_at_{};
};

}  // namespace understudy::multi_writer
