#pragma once
/// Follows the nodes of the cluster, as Akka's cluster events and Erlang's monitor_nodes do. A
/// node_watcher subscribes to the heartbeat monitor, and turns its reports into typed changes.
///
/// The changes of one node always have this order, where the part in parentheses may repeat:
///
///   joined, [unreachable], (reachable, unreachable, [restarted]), removed
///
/// A watcher that handles only `reachable` and `unreachable` therefore misses no loss of state.
/// Suppose that node b restarts so quickly that node a never suspects it. The work that node a has
/// given to node b is gone all the same, so node a reports unreachable, restarted and reachable.

#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/context.hpp"

#include <caf/actor.hpp>

#include <functional>
#include <memory>
#include <string>

namespace understudy {

/// What has happened to a node, as seen from the node of the watcher.
enum class node_change : unsigned char {
  /// The node is a member of the cluster. `reachable` or `unreachable` follows within seconds.
  joined,
  reachable,  ///< The node's heartbeats arrive.
  /// The node has failed, has shut down, or is cut off. It may still be running.
  unreachable,
  /// The unreachable node has a new process, whose actors have lost their state. `reachable`
  /// follows at once.
  restarted,
  /// The unreachable node is no longer a member. A node that takes its name is `joined` again.
  removed,
};
/// Returns the name of `change`, such as "joined".
std::string to_string(node_change change);

/// Reports the present nodes, starting with the own node, and then each change, until the object
/// is destroyed. The own node is always reachable. A plain actor uses actor::watch_nodes() instead.
class node_watcher {
 public:
  /// A function that receives the name of a node and its change.
  using callback = std::function<void(const std::string& name, node_change change)>;

  /// Starts to watch. `f` runs in the actor `host`, which must own this object and run tasks, and
  /// never runs inside this constructor.
  node_watcher(const node_context& node, const caf::actor& host, callback f);

 private:
  class member_table;
  std::shared_ptr<member_table> members_;  ///< Tasks on their way to the host hold weak references.
};

}  // namespace understudy
