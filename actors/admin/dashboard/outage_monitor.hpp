#pragma once
/// Feeds the outage log of a node. This component of the dashboard actor is the only part of the
/// dashboard that works while no client asks.
///
/// The monitor subscribes to the node's leader_table. The table does not list the holders of
/// active-passive groups, so the monitor polls these groups.

#include "actors/admin/dashboard/outage_log.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/node_actor.hpp"

namespace understudy {

class outage_monitor {
 public:
  /// `self` and `node_table` must outlive this object.
  outage_monitor(node_actor& self, const cluster_layout& layout,
                 const node_status_table& node_table);

  /// Subscribes the actor, which must then pass each partition_leader to on_leader_changed().
  void start();
  void on_leader_changed(const partition_leader& current);
  /// Passes the current state of the failure detector and the cluster view to the log.
  void update_nodes();
  const outage_log& log() const { return log_; }

 private:
  struct watched_partition {
    std::size_t service = 0;  ///< The position in the layout.
    std::uint32_t index = 0;
  };

  void poll_holders();
  void update_leader(const watched_partition& partition, node_id leader);

  node_actor& self_;
  const node_status_table& node_table_;
  outage_log log_;
  std::map<actor_key, watched_partition> replicated_;  ///< Keyed by the local replica.
  std::map<actor_key, watched_partition> held_;        ///< Keyed by the local member of the group.
};

}  // namespace understudy
