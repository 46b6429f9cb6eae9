#pragma once
/// The actor that detects when the data directory of a running node is deleted or replaced. Without
/// this check, the node would keep writing to files that are lost at the next restart.
///
/// The actor checks once per second and terminates with an error if the directory is gone. The
/// supervisor then gracefully stops the actors that use the disk, so that leaders transfer
/// leadership, and restarts these actors on the current contents of the directory.

#include <understudy/actor.hpp>

namespace understudy {

/// Starts the monitor. If the data directory has been deleted or replaced, first claims the
/// directory at the configured path for this node. Throws std::runtime_error if the claim fails.
caf::actor spawn_data_directory_monitor(caf::actor_system& system, const node_ptr& node);

}  // namespace understudy
