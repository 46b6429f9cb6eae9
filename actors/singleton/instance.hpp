#pragma once
/// The instance of a singleton: the CAF actor that runs the user's object on the active node.
///
/// Receives pending_request, `user_shutdown` and requests_drained from the manager, the actor that
/// starts and stops instances on the node. A planned stop has two steps. `user_shutdown` runs the
/// object's stop(), and the object's timers and callbacks keep running so that it can complete its
/// open requests. requests_drained then ends the instance.
///
/// Invariant: the instance runs no handler or callback of the object after the lease has expired,
/// because another node may run an instance by then.

#include <understudy/plain_actor.hpp>

namespace understudy::singletons {

/// Tells a stopping instance that each of its requests has a result.
struct requests_drained {};

/// Constructs the object of the singleton `definition`, and spawns the actor that runs the object.
/// Propagates the exceptions of the object's constructor.
caf::actor spawn_instance(caf::actor_system& system, const node_ptr& node,
                          const app_actor& definition, const singleton_context& start);

}  // namespace understudy::singletons
