#pragma once
/// The view agent: the actor that connects one node to the metadata group.
///
/// - Views: the agent receives committed views from the controller, or fetches a view from any peer
///   whose heartbeat announces a newer version. The agent stores a view, and only then passes the
///   view to the partition manager. A node that the view has removed or replaced stops permanently.
///   A node with an empty directory takes the cluster id from its first view's sender.
/// - Settings: the agent passes the settings and users of each view to node_settings.
/// - Reports and commands (runtime/node/controller_client.hpp): the agent sends them to the
///   agents of all members of the metadata group, and only the member with the controller reacts.
/// - Upgrades: the agent tells the controller which groups of the view this node does not run.
/// - Schemas: the agent has the program's stored types added to the view (schema_rules.hpp). The
///   node serves meanwhile, and stops if a view with incompatible types arrives first.
/// - Room: the agent reports the node's room to the controller (room_reporter.hpp).
/// - Recovery: while the metadata group is being recovered, there is no controller. The agent then
///   writes the two views that end this state (recovery_rules.hpp).
/// - Controller: the agent runs the controller while the local replica leads the metadata group.
///
/// Receives ViewRequest, ViewUpdate, RoomRequest, MoveReports, ControllerRequest and
/// partition_leader. Invariants: the stored version never falls, and only committed views are sent.

#include <understudy/config.hpp>

#include "actors/cluster/schemas/schema_catalog.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/node_actor.hpp"

namespace understudy::metadata {

/// Publishes the node's first view, and checks that the program `own` can read the cluster's data.
///
/// A version serves without waiting for the metadata group, and may be replaced before a view lists
/// it. The node therefore keeps such pending versions in a file until the agent has announced them.
/// Blocks.
/// @returns the pending versions, oldest first, followed by `own`.
result<std::vector<program_schemas>> load_first_view(const node_context& node,
                                                     const cluster_config& config,
                                                     const program_schemas& own);

/// Starts the agent. `versions` is the result of load_first_view().
caf::actor spawn_view_agent(caf::actor_system& system, const node_ptr& node,
                            const std::shared_ptr<const cluster_config>& cluster,
                            std::shared_ptr<const node_status_table> peers,
                            std::shared_ptr<const std::vector<program_schemas>> versions);

}  // namespace understudy::metadata
