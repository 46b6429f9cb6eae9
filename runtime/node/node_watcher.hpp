#pragma once
/// Follows the set of reachable nodes, as Erlang's nodes() and monitor_nodes do. A node_watcher
/// subscribes to the heartbeat monitor.
///
/// A watcher misses no loss of state. Suppose that node b restarts so quickly that node a never
/// suspects it. The work that node a has given to node b is gone all the same, so node a reports
/// the set without node b, and then with it.

#include "runtime/core/shared_function.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/context.hpp"

#include <caf/actor.hpp>

#include <memory>
#include <set>
#include <string>

namespace understudy {

/// Reports the reachable nodes after each change, until the object is destroyed. The first set has
/// only the own node, which is always reachable. A plain actor uses actor::watch_nodes() instead.
class node_watcher {
 public:
  /// A function that receives the names of the nodes whose heartbeats arrive.
  using callback = shared_function<void(const std::set<std::string>& reachable)>;

  /// Starts to watch. `f` runs in the actor `host`, which must own this object and run tasks, and
  /// never runs inside this constructor.
  node_watcher(const node_context& node, const caf::actor& host, callback f);

 private:
  struct member_table;
  std::shared_ptr<member_table> members_;  ///< Tasks on their way to the host hold weak references.
};

}  // namespace understudy
