#pragma once
/// Notices that a node's data directory was deleted, or another one put in its place, while the
/// node runs. Otherwise the node would go on writing to files that no later start finds.
///
/// Looks once a second. Ends with an error when the directory is gone, so that its supervisor stops
/// in order what uses the disk (leaders hand over) and starts all anew on what is there then.

#include <understudy/actor.hpp>

namespace understudy {

/// If another directory is at that place now, this node first makes it its own. Throws when it
/// cannot.
caf::actor spawn_data_directory_monitor(caf::actor_system& system, const node_ptr& node);

}  // namespace understudy
