#pragma once
/// Tracks the incarnation, readiness and latency of a partition's replicas, and selects the replica
/// for this node's requests (preference_list.hpp). Runs inside the coordinator on every node.
///
/// Each coordinator broadcasts ReplicaAvailability when its local replica changes, and replies to
/// WatchReplica. The tracker sends WatchReplica when a node reconnects, and repeats the message
/// while a replica has not answered. While this node forwards requests, WatchReplica also serves as
/// a latency probe. A replica that the heartbeat monitor suspects counts as unavailable.

#include <understudy/actor.hpp>

#include "actors/leaderless/preference_list.hpp"
#include "actors/replica/replica_id.hpp"
#include "runtime/cluster/node_status.hpp"

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace understudy::leaderless {

class replica_tracker {
 public:
  /// `replicas` is the preference list. `placement_hash` identifies this node's placement.
  replica_tracker(node_actor& self, const std::vector<node_id>& replicas,
                  std::uint64_t placement_hash);

  /// Returns the replica for this node's requests, or none.
  replica_id executor() const;
  /// Returns the first ready replica of the preference list, otherwise the first degraded replica,
  /// or none. This replica runs the background work.
  node_id first_replica() const;
  /// Returns the replicas that are presumed to be running, whatever their readiness.
  std::vector<replica_id> running_replicas() const;
  /// Returns true if the heartbeat monitor presumes that `node` has failed.
  bool is_suspected(node_id node) const;
  /// Returns true if the process on `node` was seen to end, and has not returned since.
  bool has_crashed(node_id node) const;

  /// Returns true if a majority of all nodes has this node's placement. Without this check, a node
  /// with a wrong configuration could be the only replica of its placement and start a second
  /// store.
  bool has_placement_quorum() const;
  /// Returns a node that has reported a different placement, or none.
  node_id find_placement_mismatch() const;
  /// Asks the nodes that have not confirmed the placement, at most ten times per second.
  void query_placement();

  // -- Events that the coordinator passes on
  void on_node_changed(const node_status_changed& change);
  void on_availability(message::ReplicaAvailability::Reader report, const sender& from);
  /// Answers a WatchReplica message.
  void on_watch(const sender& from) const { send_availability(from.reply_address(), true); }
  /// Records that a request was sent to another node, and probes the replicas if a probe is due.
  void on_forward();
  /// Repeats unanswered watches, and watches of replicas that are not ready. Call once per second.
  void tick();
  /// Records the state of the local replica, and broadcasts a change to all nodes.
  void set_local(std::uint64_t incarnation, leaderless::readiness state);

 private:
  struct replica_status {
    node_id node;
    std::uint64_t incarnation = 0;
    leaderless::readiness readiness = readiness::UNAVAILABLE;
    node_state liveness = node_state::unknown;
    bool crashed = false;
    std::optional<time_point> probe_sent_at = {};  ///< The oldest unanswered WatchReplica.
    duration latency{};                            ///< The round trip of the last answered probe.
    time_point slow_until{};
  };

  const replica_status* find(node_id node) const;
  replica_status* find(node_id node);
  std::vector<replica_candidate> candidates() const;
  void mark_slow_replicas();
  void send_watch(node_id to);
  void send_availability(const understudy::address& to, bool is_reply) const;

  node_actor& self_;
  std::uint64_t placement_hash_;
  std::vector<replica_status> replicas_;
  std::map<node_id, bool> placement_matches_;  ///< The last report of each other node.
  time_point last_placement_query_at_{};
  time_point last_probe_at_{};
  bool mismatch_logged_ = false;
};

}  // namespace understudy::leaderless
