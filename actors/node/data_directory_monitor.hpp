#pragma once
/// The actor that detects when the data directory of a running node is deleted or replaced. Without
/// this check, the node would keep writing to files that are lost at the next restart.
///
/// The actor checks once per second, and ends the node if the directory is gone. The node stops
/// gracefully, so that leaders transfer leadership, and exits with an error. Its service manager
/// then starts it in the ordinary way, which also reads the view and the settings of the directory.
///
/// The actor gives a new directory its id, advances the id of an old one, and has the view name
/// that id (former_member_mark.hpp). It also ends a node whose directory belongs to a former
/// member. The actor cannot start on such a directory, so the supervisor gives up.
///
/// While a replica's last copy is set aside, the actor reports it in the verdict (last_copy.hpp).

#include "runtime/node/node_actor.hpp"

namespace understudy {

/// Throws std::runtime_error if the data directory belongs to a former member.
caf::actor spawn_data_directory_monitor(caf::actor_system& system, const node_ptr& node);

}  // namespace understudy
