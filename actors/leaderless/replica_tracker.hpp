#pragma once
/// The way from a node to the owner that executes a partition's requests.
///
/// Part of a seat's actor, on every node. Each owner tells all nodes what it can do, whenever that
/// changes; and whoever asks it: this does when it hears the owner anew, and each second while
/// requests come, as messages may be lost. An owner that the heartbeat monitor suspects can do
/// nothing. So all nodes go to the same owner, but for the moments in which they have heard
/// different things. A node that has just started hears the owners one after another. It passes
/// over none that it has not heard yet, for start_patience: two owners would get its first
/// requests.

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

  /// `table`: stands for the table of owners that this node goes by. `changed`: executor() or
  /// answering() is another one.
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

  // -- what the seat hears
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
  /// Its seat ends: tells all nodes.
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
  bool startup_timer_armed_ = false;  ///< start_patience has begun
  bool had_requests_ = false;
  bool mismatch_logged_ = false;
};

}  // namespace understudy::leaderless
