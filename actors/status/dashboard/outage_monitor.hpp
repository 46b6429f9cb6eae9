#pragma once
/// Feeds the outage log of a node. This component of the dashboard actor is the only part of the
/// dashboard that works while no client asks.
///
/// The monitor subscribes to the leader changes of the local replicas, and repeats the subscription
/// every 10 s, because a restarted replica has forgotten its subscribers. Active-passive groups
/// have no such subscription, so the monitor polls these groups.
///
/// Sends: WatchLeader, StatusRequest. Receives: LeaderChanged, ServiceStatus.

#include <understudy/actor.hpp>

#include "actors/status/dashboard/outage_log.hpp"
#include "runtime/cluster/node_status.hpp"

namespace understudy {

class outage_monitor {
 public:
  /// `self` and `node_table` must outlive this object.
  outage_monitor(node_actor& self, const cluster_layout& layout,
                 const node_status_table& node_table);

  /// Adds the monitor's handlers to `table`, and starts the timers.
  void start(dispatch_table& table);
  /// Passes the current state of the failure detector and the cluster view to the log.
  void update_nodes();
  const outage_log& log() const { return log_; }

 private:
  struct watched_partition {
    std::size_t service = 0;  ///< The position in the layout.
    std::uint32_t index = 0;
  };

  void subscribe(unsigned round);
  void poll_holders();
  void on_leader(const sender& from, node_id leader);

  node_actor& self_;
  const node_status_table& node_table_;
  outage_log log_;
  std::map<actor_key, watched_partition> replicated_;  ///< Keyed by the local replica.
  std::map<actor_key, watched_partition> held_;        ///< Keyed by the local member of the group.
};

}  // namespace understudy
