#pragma once
/// Lists the instances (targets) of one actor that runs on each node, and chooses one for each
/// call. The table sends no messages, and the caller passes in time and randomness.
///
/// Only a running instance is chosen, in this order:
///
/// 1. Instances that are in none of the groups below. If too few of them are left, the ejections
///    are ignored (panic mode; health.hpp).
/// 2. Ejected instances.
/// 3. Instances on nodes that an operator drains.
/// 4. Instances whose replies would come too late.

#include "actors/failover/active_active/balancer/balancing.hpp"
#include "actors/failover/active_active/balancer/health.hpp"
#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/node/cluster/instance_table.hpp"
#include "runtime/ports/random.hpp"

#include <memory>
#include <span>
#include <vector>

namespace understudy {

/// Counts as one call in flight at a target, until it is destroyed.
using load_ticket = std::shared_ptr<void>;

/// A caller's state for the instance on one node.
struct target {
  node_id node;
  instance_state state = instance_state::down;
  bool has_run = false;
  bool is_draining = false;
  bool is_too_far = false;  ///< True if a round trip to the node outlasts a request.
  target_health health = {};
  recent_count handled_calls = {};
  load_ticket load = std::make_shared<char>();  ///< Each call in flight holds a copy.

  std::size_t in_flight() const { return static_cast<std::size_t>(load.use_count()) - 1; }
  /// Records the state `next`. An instance that returns gets its full share only gradually.
  void set_state(instance_state next, time_point now);
};

class target_table {
 public:
  /// Makes `nodes` the targets. The nodes that stay keep their state.
  void set_nodes(const std::vector<peer>& nodes);

  std::span<target> all() { return targets_; }
  /// Returns the target on `node`, or null. The pointer is valid until set_nodes().
  target* find(node_id node);

  /// Returns the target for a call, or null if no instance runs outside the nodes `excluded`.
  target* choose(time_point now, random_source& random, std::span<const node_id> excluded = {});

  /// Records a failed call at `failed`. Returns true if that ejects the target.
  bool record_failure(target& failed, time_point now);

 private:
  /// The better ranks come first.
  enum class rank : unsigned char { healthy, ejected, draining, too_far };

  static rank rank_of(const target& candidate, time_point now);
  bool is_in_panic(time_point now) const;

  std::vector<target> targets_;
  std::vector<target_load> candidates_;  ///< A buffer that choose() reuses.
};

}  // namespace understudy
