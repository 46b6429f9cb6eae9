#include "actors/singleton/singleton.hpp"

#include "actors/active_passive/role_supervisor.hpp"
#include "actors/singleton/host.hpp"
#include "actors/singleton/instance_adapter.hpp"
#include "actors/singleton/proxy.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <memory>

namespace us {

namespace {

using namespace singletons;

/// Between the host and the seat that depends on it.
struct singleton_parts {
  singleton of;
  singleton_config how;
  std::shared_ptr<instance_adapter> adapter;  ///< of the present host
};
using singleton_parts_ptr = std::shared_ptr<singleton_parts>;

active_passive::group group_of(const singleton_parts& from) {
  auto made = active_passive::configured(from.of.name, from.how);
  made.release_first = true;
  made.vip = from.adapter;
  made.on_term = [adapter = from.adapter](const auto& term) { adapter->begin_term(term); };
  made.directory = "singleton-" + from.of.name;
  return made;
}

child_spec host_child(const node_ptr& node, const singleton_parts_ptr& all) {
  return {.name = "host", .start = [node, all](caf::actor_system& system) {
            const auto actor = system.spawn<host>(node, all->of, all->how);
            auto* object = static_cast<host*>(caf::actor_cast<caf::abstract_actor*>(actor));
            all->adapter = std::make_shared<instance_adapter>(object);
            return caf::actor_cast<caf::actor>(actor);
          }};
}

child_spec role_supervisor_child(const node_ptr& node, const singleton_parts_ptr& all) {
  return {.name = "seat",
          .start =
              [node, all](caf::actor_system& system) {
                return active_passive::spawn_role_supervisor(system, node, group_of(*all));
              },
          .drain_timeout = all->how.drain + std::chrono::seconds{2}};
}

/// The seat first hands over, for which it needs the host.
child_spec life_child(const node_ptr& node, const singleton_parts_ptr& all) {
  return {.name = "life",
          .start =
              [node, all](caf::actor_system& system) {
                supervisor_spec spec;
                spec.name = "life of " + all->of.name;
                spec.strategy = strategy::rest_for_one;
                spec.children = {host_child(node, all), role_supervisor_child(node, all)};
                return spawn_supervisor(system, node, std::move(spec)).root;
              },
          .drain_timeout = all->how.drain + std::chrono::seconds{3}};
}

}  // namespace

caf::actor spawn_singleton(caf::actor_system& system, const node_ptr& node, const singleton& of,
                           const singleton_config& how) {
  auto all = std::make_shared<singleton_parts>(singleton_parts{of, how, nullptr});
  all->how.name = of.name;
  supervisor_spec spec;
  spec.name = "singleton " + of.name;
  spec.children = {
      {.name = "proxy",
       .start = [node, all](caf::actor_system& with) { return spawn_proxy(with, node, all->how); }},
      life_child(node, all)};
  return spawn_supervisor(system, node, std::move(spec)).root;
}

service singleton::description() const {
  service made{name};
  for (const auto& each : offered) each(made);
  return made;
}

actor_key singleton_key(std::string_view name) {
  return actor_key_of("singleton/" + std::string{name});
}

}  // namespace us
