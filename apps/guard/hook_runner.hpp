#pragma once
/// The actor that connects guard's active-passive group to the health checks and the user's hook
/// commands.
///
/// The actor receives check_changed from the health checker and sends health_changed to the role
/// supervisor, the actor that manages the node's failover role. A check that fails, or has no
/// result yet, prevents the node from becoming active.
///
/// The actor also receives role_changed from the role supervisor, updates the group's metrics, and
/// runs the matching hook. Hooks run sequentially and outside the event loop.

#include "apps/guard/guard_config.hpp"
#include "runtime/node/context.hpp"
#include "runtime/ports/executor.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <memory>

namespace guard {

/// The name of guard's active-passive group, used in the role supervisor's actor key and in metric
/// labels.
constexpr const char* group_name = "vip";

/// Spawns the actor that runs the user's hook commands on role changes. The commands run on
/// `hook_executor`, which is separate from the node's executor.
caf::actor spawn_hook_runner(caf::actor_system& system, understudy::node_ptr node,
                             const config& settings,
                             std::shared_ptr<understudy::executor> hook_executor);

/// Wraps the user's fence command, which shuts out the previously active node, as a fence_function.
/// Returns an empty function if no fence command is configured.
understudy::active_passive::fence_function make_fence(
    const understudy::node_ptr& node, const config& settings,
    std::shared_ptr<understudy::executor> hook_executor);

}  // namespace guard
