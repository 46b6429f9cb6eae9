#include "actors/application/singleton/singleton.hpp"

#include "actors/application/singleton/instance_adapter.hpp"
#include "actors/application/singleton/manager.hpp"
#include "actors/failover/active_passive/role_supervisor.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <memory>

namespace understudy {

namespace {

using namespace singletons;

/// The state that the start functions of the manager and the role supervisor share.
struct singleton_parts {
  app_actor definition;
  singleton_config config;
  std::shared_ptr<instance_adapter> adapter;  ///< The adapter of the current manager.
};
using singleton_parts_ptr = std::shared_ptr<singleton_parts>;

/// Describes the active-passive group that elects the singleton's node.
active_passive::group make_failover_group(const node_context& node, const singleton_parts& parts) {
  auto result = active_passive::make_group(parts.definition.name, parts.config);
  // Two instances must never run at once, so the old one stops before the handover.
  result.release_before_handover = true;
  result.follows_node_priority = true;
  result.is_singleton = true;
  result.preempt = true;
  // A preferred node waits as long before it takes back the leadership of a service.
  result.timing.preempt_delay = 10 * node.timing.election_timeout_min;

  // Instead of moving addresses, the group starts and stops the instance.
  result.vip = parts.adapter;
  result.on_activation = [adapter = parts.adapter](const auto& activation) {
    adapter->set_activation(activation);
  };
  result.directory = "singleton-" + parts.definition.name;
  return result;
}

child_spec manager_child(const node_ptr& node, const singleton_parts_ptr& parts) {
  return {.name = "manager", .start = [node, parts](caf::actor_system& system) {
            const auto actor = system.spawn<manager>(node, parts->definition, parts->config);
            // A restarted manager gets a new adapter. The role supervisor restarts with it
            // (rest_for_one), and so never uses an old one.
            auto* object = static_cast<manager*>(caf::actor_cast<caf::abstract_actor*>(actor));
            parts->adapter = std::make_shared<instance_adapter>(object);
            return caf::actor_cast<caf::actor>(actor);
          }};
}

child_spec role_supervisor_child(const node_ptr& node, const singleton_parts_ptr& parts) {
  return {.name = "role supervisor",
          .start =
              [node, parts](caf::actor_system& system) {
                return active_passive::spawn_role_supervisor(system, node,
                                                             make_failover_group(*node, *parts));
              },
          // The handover includes the drain of the instance, and so needs more time.
          .drain_timeout = parts->config.drain_timeout + std::chrono::seconds{2}};
}

}  // namespace

caf::actor spawn_singleton(caf::actor_system& system, const node_ptr& node,
                           const app_actor& definition, const singleton_config& config) {
  auto parts = std::make_shared<singleton_parts>(singleton_parts{definition, config, nullptr});
  parts->config.name = definition.name;
  supervisor_spec spec;
  spec.name = "singleton " + definition.name;
  spec.strategy = strategy::rest_for_one;
  // The role supervisor starts last and so stops first, because its handover needs the manager.
  spec.children = {manager_child(node, parts), role_supervisor_child(node, parts)};
  return spawn_supervisor(system, node, std::move(spec)).root;
}

}  // namespace understudy
