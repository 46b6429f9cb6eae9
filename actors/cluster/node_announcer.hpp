#pragma once
/// The actor that brings a real node's own configuration into the cluster view.
///
/// After each start, the actor sends the controller these commands, and repeats each command until
/// the controller has replied:
/// - `updateNode`, if the node's addresses, zone, host, weight or priority differ from the view.
/// - `updateSettings`, if the shared settings of the node's file have changed since the node's
///   previous start, or if the node runs a group that has no placement. A node with an old file
///   therefore does not undo the change of another node.
/// - `updateUsers`, if the node's users file supersedes the users of the view (users_rules.hpp).
///   This check repeats every second.
/// - `renewCertificate`, if the cluster has issued the node's certificate, and either a third of
///   the lifetime has passed or one of the node's hosts is missing. This check repeats every hour.

#include <understudy/config.hpp>

#include "runtime/node/context.hpp"

#include <caf/fwd.hpp>

#include <memory>

namespace understudy::metadata {

caf::actor spawn_node_announcer(caf::actor_system& system, const node_ptr& node,
                                const std::shared_ptr<const cluster_config>& config);

}  // namespace understudy::metadata
