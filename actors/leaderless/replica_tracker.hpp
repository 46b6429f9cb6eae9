#pragma once
/// Tracks the readiness of a partition's replicas and selects the executor, the replica to which
/// this node sends requests. Runs inside the partition's replica or proxy actor on every node.
///
/// Each replica broadcasts ReplicaAvailability when its readiness changes, and replies to
/// WatchReplica. The tracker sends WatchReplica when a replica reconnects and, because messages can
/// be lost, once per second while requests arrive. A replica that the heartbeat monitor suspects
/// counts as unavailable. All nodes therefore select the same executor, except briefly after a
/// change. A node that has just started waits up to `startup_timeout` before skipping a replica
/// that has not reported yet. Otherwise the node's first requests could go to two replicas.

#include <understudy/actor.hpp>

#include "actors/leaderless/preference_list.hpp"
#include "runtime/cluster/node_status.hpp"

#include <functional>
#include <map>
#include <vector>

namespace understudy::leaderless {

class replica_tracker {
 public:
  using readiness = message::ReplicaAvailability::Readiness;

  static constexpr duration startup_timeout = std::chrono::milliseconds{300};

  /// `placement_hash` identifies this node's placement. `on_changed` is called when executor() or
  /// responsive_replicas() changes.
  replica_tracker(node_actor& self, const std::vector<node_id>& replicas,
                  std::uint64_t placement_hash, std::function<void()> on_changed);

  node_id executor() const { return executor_; }
  /// Every owner that answers requests, if only why it executes none; the first choice first.
  std::vector<node_id> responsive_replicas() const;
  /// Whether the one before it lives: it was silent, cut off, or said that it cannot.
  bool previous_executor_alive() const { return previous_executor_alive_; }
  /// Every owner that lives has said what it can do.
  bool all_reported() const;

  /// A majority of all nodes, owners or not, goes by this table. Otherwise a node with a wrong file
  /// might be the only owner by its own table, and found a second store.
  bool has_placement_quorum() const;
  /// A node that has said that it goes by another one; none: no node has.
  node_id find_placement_mismatch() const;
  /// Asks the nodes that have not agreed, a few times a second.
  void query_placement();

  // -- events that the replica or proxy actor passes on
  void on_update(const node_status_changed& change);
  void on_update(message::ReplicaAvailability::Reader state, const sender& from);
  /// A request came.
  void on_request() { had_requests_ = true; }
  /// Asks those that have not answered for a second; all, if a request came meanwhile.
  void tick();

  // -- of this node, if it is an owner
  readiness local_readiness() const { return local_readiness_; }
  /// Tells all nodes when it is another.
  void set_readiness(readiness new_readiness);
  void reply_to_watch(const understudy::address& watcher) const {
    send_state(watcher, false, true);
  }
  /// Notifies all nodes that the local replica is stopping.
  void announce_stop();

 private:
  void send_state(const understudy::address& to, bool stopped, bool is_reply = false) const;
  void broadcast_state(bool stopped) const;
  replica_status* find(node_id node);

  void update_readiness(replica_status& peer, readiness new_readiness, bool died = false);
  node_id choose_executor();
  void send_watch(replica_status& peer, bool switched_away = false);

  node_actor& self_;
  std::vector<replica_status> replicas_;
  std::uint64_t placement_hash_;
  std::function<void()> on_changed_;

  readiness local_readiness_ = readiness::UNAVAILABLE;
  node_id executor_;
  bool previous_executor_alive_ = true;
  time_point last_watch_at_{};
  std::map<node_id, bool> placement_matches_;  ///< with the table, as each other node has said last
  time_point last_placement_query_at_{};
  bool startup_timer_armed_ = false;  ///< Whether the `startup_timeout` timer has started.
  bool had_requests_ = false;
  bool mismatch_logged_ = false;
};

}  // namespace understudy::leaderless
