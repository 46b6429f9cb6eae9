#pragma once
/// The actor that brings a real node's own configuration into the cluster view.
///
/// The actor compares the node with the view after each change and once per second, and sends the
/// controller one of these commands at a time:
/// - `updateNode`, if the node's addresses, zone, host, weight, priority or key differ.
/// - `updateShared`, if the node has an offline repair (runtime/node/settings/repair.hpp), or
///   is the first to run a service or singleton.
/// - `renewCertificate`, if the cluster has issued the node's certificate. The node asks after its
///   start, when the authority or the settings change, and after a third of the lifetime.
///
/// The actor also reports how the node's own files differ from the cluster's settings and users.

#include <understudy/config.hpp>

#include "runtime/node/context.hpp"

#include <caf/fwd.hpp>

#include <memory>

namespace understudy::metadata {

caf::actor spawn_node_announcer(caf::actor_system& system, const node_ptr& node,
                                const std::shared_ptr<const cluster_config>& config);

}  // namespace understudy::metadata
