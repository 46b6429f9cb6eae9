#pragma once
/// Finds the leader of one partition on other nodes, and forwards the requests of local clients to
/// that leader. A proxy owns a tracker. So does a replica that joins or leaves its group, because
/// such a replica may receive no heartbeats from the leader.
///
/// While clients use the partition, the tracker subscribes to all replicas of the assignment. A new
/// leader therefore notifies the tracker as early as it notifies its followers. The tracker
/// believes only a node that names itself as the leader. Any other name is a hint about whom to
/// ask, which also finds a leader that a stale cluster view does not list.
///
/// An idle tracker has no timer and sends nothing. The tracker remembers the last leader, so the
/// first request after a pause does not wait for the subscription.
///
/// Sends WatchLeader to other nodes. Receives their LeaderChanged through on_notice().

#include "actors/replication/replica/requests/client_messages.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/node/node_actor.hpp"

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

namespace understudy {

/// Returns how long a node stays ready while a partition has no leader. Covers several elections,
/// and the detection of a cut link.
inline duration election_grace(const timing& timeouts) {
  return 10 * timeouts.election_timeout_min + std::chrono::seconds{3};
}

class leader_tracker {
 public:
  /// `self` is registered under the partition's replica_key(). `on_change` runs after notice() has
  /// changed, and when the tracker becomes idle. Its argument is leader_notice::graceful.
  leader_tracker(node_actor& self, std::string service, std::uint32_t partition,
                 std::function<void(bool)> on_change)
      : self_(self),
        service_(std::move(service)),
        partition_(partition),
        on_change_(std::move(on_change)) {}

  /// Sends a local client's frame unchanged to the leader, which replies directly to the client.
  /// Sends local reads to a follower instead if the follower is nearer than the leader.
  /// Without a leader, sends reads that any replica can serve to the replicas in turn, and
  /// redirects other batches. Calls activate().
  void forward(const frame& request, const sender& client);
  /// Subscribes to the replicas, or extends the subscription by a few seconds.
  void activate();
  /// Ends the subscription, and takes `leader` as the last known leader. Does not call `on_change`.
  void reset(node_id leader, understudy::epoch epoch);
  /// Handles the report of another node.
  void on_notice(message::LeaderChanged::Reader notice, const sender& from);
  /// Subscribes to the nodes of the current assignment, unless the tracker is idle.
  void on_view_changed();

  bool is_active() const { return last_used_at_.has_value(); }
  /// Returns true if the leader has answered since the tracker became active.
  bool is_confirmed() const { return is_confirmed_; }
  /// Returns the last known leader, or none with the reason.
  leader_notice notice(bool graceful) const;
  /// Returns why the partition has served no request for several seconds, or an empty string. An
  /// idle tracker knows of no obstacle.
  std::string obstacle() const;

 private:
  std::vector<node_id> assigned_nodes() const;
  bool send_to_nearer_follower(const frame& request, const sender& client);
  node_id nearest_replica() const;
  bool send_to_next_replica(const frame& request);
  void ask(node_id replica);
  void ask_all();
  void set_leader(node_id leader, understudy::epoch epoch, bool may_have_crashed);
  void wake_at(time_point time);
  void tick();

  node_actor& self_;
  std::string service_;
  std::uint32_t partition_;
  std::function<void(bool)> on_change_;
  node_id leader_;
  understudy::epoch epoch_;
  bool is_confirmed_ = false;
  /// The latest epoch whose leader was reported as crashed. Each leader is reported at most once,
  /// so that an unreliable link cannot make a request look like a poison request.
  understudy::epoch crashed_epoch_;
  std::string reason_;   ///< Why there is no leader, or why the leader cannot commit.
  time_point led_at_{};  ///< When a leader last answered, or the tracker became active.
  std::optional<time_point> last_used_at_;      ///< Unset while the tracker is idle.
  std::optional<time_point> unanswered_since_;  ///< Set while the leader owes an answer.
  alarm_timer next_tick_;
  time_point asked_at_{};
  std::set<node_id> hinted_;  ///< The nodes that were asked on a hint since `asked_at_`.
  std::map<node_id, node_id> leader_named_by_;  ///< The last answer of each replica.
  /// For each local client, the lowest sequence number that a new read can have.
  std::map<actor_key, std::uint64_t> next_read_of_;
  time_point avoids_followers_until_{};
  std::size_t turn_ = 0;
};

}  // namespace understudy
