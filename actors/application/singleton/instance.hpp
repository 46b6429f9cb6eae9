#pragma once
/// The instance of a singleton: the CAF actor that runs the user's object on the active node.
///
/// The instance announces itself once per heartbeat, so that the nodes stop sending calls when the
/// announcements cease. On `user_shutdown`, it runs the object's stop(). The object's timers and
/// callbacks keep running, and the instance ends once its open requests have their outcomes.
///
/// Invariant: the instance runs no handler or callback of the object after the lease has expired,
/// because another node may run an instance by then.

#include <understudy/plain_actor.hpp>

#include "runtime/node/context.hpp"

namespace understudy::singletons {

/// Constructs the object of the singleton `definition`, and spawns the actor that runs the object.
/// Propagates the exceptions of the object's constructor.
caf::actor spawn_instance(caf::actor_system& system, const node_ptr& node,
                          const app_actor& definition, const singleton_context& start,
                          duration heartbeat);

}  // namespace understudy::singletons
