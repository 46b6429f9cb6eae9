#include "actors/active_passive/role_supervisor.hpp"
#include "actors/node/admin/admin_actor.hpp"
#include "actors/node/health/health_checker.hpp"
#include "apps/guard/guard_node.hpp"
#include "apps/guard/hook_runner.hpp"
#include "runtime/cluster/cluster_id_actor.hpp"
#include "runtime/cluster/node_status.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <caf/actor_system.hpp>

#include <utility>

namespace guard {

namespace {

using namespace understudy::active_passive;

/// The configuration and shared objects from which the supervisor starts the actors of the node.
struct node_plan {
  config settings;
  std::string name;
  node_dependencies dependencies;
  std::shared_ptr<understudy::node_status_table> node_table =
      std::make_shared<understudy::node_status_table>();
  /// The running hook runner. When the hook runner restarts, the actors that use this handle
  /// restart afterwards.
  caf::actor hook_runner;
};
using plan_ptr = std::shared_ptr<node_plan>;

group make_vip_group(const understudy::node_ptr& node, const node_plan& from) {
  const auto& local = from.settings.nodes.at(from.name);
  group result;
  result.name = group_name;
  result.safety = from.settings.safety;
  result.timing = from.settings.timing;
  result.priority = local.priority;
  result.preempt = from.settings.preempt;
  result.witness = local.witness;
  result.vip = from.dependencies.vip;
  result.fence = make_fence(node, from.settings, from.dependencies.hook_executor);
  result.listener = from.hook_runner;
  result.node_table = from.node_table;
  return result;
}

understudy::supervisor_spec root_spec(const understudy::node_ptr& node, const plan_ptr& plan) {
  understudy::supervisor_spec spec;
  spec.name = "node " + node->name;
  spec.strategy = understudy::strategy::rest_for_one;
  spec.children.push_back({.name = "hook runner", .start = [node, plan](caf::actor_system& system) {
                             plan->hook_runner = spawn_hook_runner(
                                 system, node, plan->settings, plan->dependencies.hook_executor);
                             return plan->hook_runner;
                           }});
  if (!plan->settings.checks.empty())
    spec.children.push_back({.name = "checker", .start = [node, plan](caf::actor_system& system) {
                               return understudy::spawn_checker(
                                   system, node, plan->dependencies.prober, plan->settings.checks,
                                   plan->hook_runner);
                             }});
  spec.children.push_back(
      {.name = "role supervisor", .start = [node, plan](caf::actor_system& system) {
         return spawn_role_supervisor(system, node, make_vip_group(node, *plan));
       }});
  spec.children.push_back({.name = "cluster id", .start = [node](caf::actor_system& system) {
                             return understudy::spawn_cluster_id_actor(system, node);
                           }});
  spec.children.push_back({.name = "admin", .start = [node, plan](caf::actor_system& system) {
                             return understudy::spawn_admin(
                                 system, node, {understudy::reported_service{group_name}},
                                 plan->node_table);
                           }});
  return spec;
}

}  // namespace

understudy::node_program make_program(const config& settings, const std::string& name,
                                      node_dependencies dependencies) {
  auto plan = std::make_shared<node_plan>();
  plan->settings = settings;
  plan->name = name;
  plan->dependencies = std::move(dependencies);
  // A witness never holds the virtual IPs and therefore needs no health checks.
  if (settings.nodes.at(name).witness) plan->settings.checks.clear();
  return [plan](caf::actor_system& system, const understudy::node_ptr& node) {
    return understudy::spawn_supervisor(system, node, root_spec(node, plan)).root;
  };
}

}  // namespace guard
