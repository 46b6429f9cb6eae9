#pragma once
/// Stands in for the heartbeat monitor in understudy::alone. The test says what happens to the
/// other nodes, and the tested actor learns it through the same node_watcher as in a cluster.

#include "runtime/node/node_actor.hpp"

#include <string>

namespace understudy::detail {

/// Makes the stand-in change the view of its node, and report the change to the watchers.
struct scripted_node_change {
  std::string name;
  bool is_reachable = false;
};

/// Spawns the stand-in, which registers under monitor_key().
caf::actor spawn_scripted_nodes(caf::actor_system& system, const node_ptr& node);

}  // namespace understudy::detail
