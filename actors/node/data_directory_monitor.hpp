#pragma once
/// The actor that detects when the data directory of a running node is deleted or replaced. Without
/// this check, the node would keep writing to files that are lost at the next restart.
///
/// The actor checks once per second and terminates with an error if the directory is gone. The
/// supervisor then gracefully stops the actors that use the disk, so that leaders transfer
/// leadership, and restarts these actors on the current contents of the directory.
///
/// The actor gives a new directory its id, and has the view name that id (former_member_mark.hpp).
/// It also ends a node whose directory belongs to a former member. The actor cannot start on such a
/// directory, so the supervisor gives up.
///
/// While a replica's last copy is set aside, the actor reports it in the verdict (last_copy.hpp).

#include <understudy/actor.hpp>

namespace understudy {

/// Starts the actor that detects a deleted or replaced data directory. If the directory has already
/// been deleted or replaced, first locks the directory that is now at the configured path and marks
/// it as this node's. Throws std::runtime_error if the directory cannot be taken over.
caf::actor spawn_data_directory_monitor(caf::actor_system& system, const node_ptr& node);

}  // namespace understudy
