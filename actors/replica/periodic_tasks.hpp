#pragma once
/// The upkeep of a service, run where its pattern says.

#include <understudy/actor.hpp>

#include "runtime/service/execute.hpp"

#include <functional>
#include <optional>
#include <string>

namespace understudy {

/// Calls `run` for each upkeep of the service at its interval, and soon again while there is more
/// to do. nullopt: never again. What is refused is logged, once while the reason stays the same.
/// `of` lives as long as the actor; `group`: its name for people.
void start_periodic_tasks(
    node_actor& self, const service& svc, const std::string& group,
    std::function<std::optional<periodic_task_result>(const service::periodic_task&)> run);

}  // namespace understudy
