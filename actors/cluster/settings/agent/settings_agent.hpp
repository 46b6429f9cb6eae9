#pragma once
/// The actor that finishes the record of a node's start, and acts on the node's own file by the
/// rules of actors/cluster/settings/file_rules.hpp.
///
/// A start has succeeded once the replicas are open and the actors on each node run. It waits for
/// no singleton, and for no service that the cluster does not have yet.
///
/// The actor sends `updateShared` to the controller, and exchanges `SettingsProblem` with the
/// agents of the other nodes.

#include "runtime/node/context.hpp"

#include <caf/fwd.hpp>

#include <string>
#include <vector>

namespace understudy {

/// Requires node_access::settings. `actors` are the names of the program's actors on each node.
caf::actor spawn_settings_agent(caf::actor_system& system, const node_ptr& node,
                                std::vector<std::string> actors);

}  // namespace understudy
