#pragma once
/// Lets a test play the controller of a simulated cluster, and decide when each node gets each
/// view. The metadata group and its controller keep running, but no frame reaches a view agent any
/// more.

#include <understudy/simulated_cluster.hpp>

#include "actors/cluster/partitions/partition_manager.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/controller_client.hpp"

#include <functional>
#include <string>

namespace understudy::test {

/// Takes the view agents out of the nodes' registries, also after restarts. `stand_in` may return
/// an actor that receives the messages for the view agent of a node, such as the move reports.
inline void bypass_controller(simulated_cluster& cluster,
                              std::function<caf::actor(const std::string& node)> stand_in = {}) {
  if (!cluster.wait_for_moves()) cluster.world().fail("the first view is not committed");
  const auto bypass = [&cluster, stand_in](const std::string& name) {
    const auto context = cluster.node(name).context();
    if (!context) return;
    const auto registry = context->registry;
    const auto current = registry->find(view_agent_key());
    const auto wanted = stand_in ? stand_in(name) : caf::actor{};
    if (current == wanted) return;
    registry->remove(view_agent_key(), current);
    if (!wanted) return;
    registry->add(view_agent_key(), wanted);
    // The stand-in holds the node's context, so an entry that outlived it would close a cycle.
    wanted->attach_functor([registry, wanted] { registry->remove(view_agent_key(), wanted); });
  };
  for (const auto& name : cluster.nodes()) bypass(name);
  cluster.world().set_step_hook(bypass);
}

/// Gives a running node the view `next`, which the node stores first, as its view agent would.
inline void give_view(sim::node& node, const cluster_view& next) {
  const auto context = node.context();
  if (!context) return;
  node.call([&] {
    (void)store_view(*context->ports.disk, next);
    change_view(*context, next);
  });
}

}  // namespace understudy::test
