#include "actors/active_passive/address_follows_leader.hpp"
#include "actors/app/admin/admin_actor.hpp"
#include "actors/app/admin/gateway.hpp"
#include "actors/app/app.hpp"
#include "actors/leader_follower/role_supervisor.hpp"
#include "actors/leader_leader/leader.hpp"
#include "actors/leaderless/replica.hpp"
#include "actors/replica/partition_files.hpp"
#include "actors/router/router_actor.hpp"
#include "actors/stateless/worker.hpp"
#include "runtime/health/heartbeat_monitor.hpp"
#include "runtime/node/data_watch.hpp"
#include "runtime/node/id_keeper.hpp"
#include "runtime/rocks/rocks_engine.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <memory>
#include <set>
#include <stdexcept>

namespace us {

namespace {

using std::chrono::seconds;

/// What the actors of one node are made from.
struct plan {
  app application;
  std::map<std::string, endpoint> frontends;
  std::vector<service_config> services;      ///< those that are configured
  std::vector<singleton_config> singletons;  ///< likewise
  vip_manager_factory make_vip_manager;
  std::vector<shown_service> shown;  ///< whose seats tell their status

  const service_config* find(const std::string& service) const {
    const auto at = std::ranges::find(services, service, &service_config::name);
    return at == services.end() ? nullptr : &*at;
  }
  replication_pattern replication(const std::string& service) const {
    const auto* how = find(service);
    return how == nullptr ? replication_pattern::leader_follower : how->replication;
  }
  bool stateless(const std::string& service) const {
    return replication(service) == replication_pattern::none;
  }
  std::uint32_t partitions(const std::string& service) const {
    const auto* how = find(service);
    return how == nullptr ? 1 : how->partitions;
  }
  acknowledge_policy acknowledge(const std::string& service) const {
    const auto* how = find(service);
    return how == nullptr ? acknowledge_policy{}
                          : acknowledge_policy{how->acknowledge, how->in_sync_lag, how->read_lease,
                                               how->clock_drift_ppm};
  }
  group_limits limits_of(const std::string& service) const {
    auto its = limits;
    if (const auto* how = find(service)) its.log.sync_interval = how->sync_interval;
    return its;
  }
  std::vector<node_id> witnesses(const std::string& service) const {
    std::vector<node_id> found;
    if (const auto* how = find(service))
      for (const auto& each : how->witnesses) found.push_back(node_id_of(each));
    return found;
  }
  engine_ptr engine(const std::string& service) const {
    const auto* how = find(service);
    return how != nullptr && how->state == state_kind::rocksdb ? rocks : memory_engine();
  }
  rules::priority_map priorities;
  std::map<node_id, std::string> addresses;  ///< of nodes
  bool existing = false;
  group_limits limits;
  engine_ptr rocks;  ///< null: no service asks for it
  std::shared_ptr<node_status_table> node_table = std::make_shared<node_status_table>();
  caf::actor monitor;  ///< the current one: who depends on it is started after it
};
using plan_ptr = std::shared_ptr<plan>;

// -- how each pattern's part of a service begins on a node

caf::actor start_stateless(caf::actor_system& system, const node_ptr& node, const plan_ptr& plan,
                           const service& of, const partition_id&) {
  return spawn_stateless_worker(system, node, of, plan->limits.frame_bytes);
}

caf::actor start_follower(caf::actor_system& system, const node_ptr& node, const plan_ptr& plan,
                          const service& of, const partition_id& partition) {
  return spawn_replica(system, node,
                    group{.service = of,
                          .partition = partition,
                          .monitor = plan->monitor,
                          .limits = plan->limits_of(of.name()),
                          .acknowledge = plan->acknowledge(of.name()),
                          .engine = plan->engine(of.name()),
                          .witnesses = plan->witnesses(of.name()),
                          .priorities = plan->priorities,
                          .addresses = plan->addresses,
                          .existing = plan->existing,
                          .is_only_service = plan->application.services.size() <= 1});
}

crdt::merge_plans plans_of(const service& of, const service_config* how) {
  const auto made =
      crdt::merge_plans::from_service(of, how == nullptr ? conflict_policy::newest : how->conflicts);
  if (!made) throw std::invalid_argument{made.error().text};
  return *made;
}

/// Of which several replicas take writes.
multi_writer::group group_of(const plan& plan, const service& of, const partition_id& partition) {
  const auto limits = partition_limits(plan.limits_of(of.name()), partition.count);
  const auto files = traits_of(plan.replication(of.name())).directory(of.name());
  return {.service = of,
          .partition = partition,
          .limits = {.log = limits.log,
                     .retain = limits.retention,
                     .snapshot_bytes = limits.snapshot_bytes,
                     .snapshot_rate = limits.snapshot_rate,
                     .loss_journal_bytes = limits.loss_journal_bytes,
                     .frame_bytes = limits.frame_bytes},
          .words = traits_of(plan.replication(of.name())).words,
          .acknowledge = plan.acknowledge(of.name()).mode,
          .plans = plans_of(of, plan.find(of.name())),
          .existing = plan.existing,
          .directory = log_directory_of(files, partition)};
}

caf::actor start_leader(caf::actor_system& system, const node_ptr& node, const plan_ptr& plan,
                        const service& of, const partition_id& partition) {
  return leader_leader::spawn_replica(system, node, group_of(*plan, of, partition));
}

caf::actor start_leaderless(caf::actor_system& system, const node_ptr& node, const plan_ptr& plan,
                       const service& of, const partition_id& partition) {
  const auto& how = *plan->find(of.name());
  auto group = group_of(*plan, of, partition);
  group.clients_coordinate = how.clients_coordinate;
  group.read_lease = how.read_lease;
  return leaderless::spawn_replica(system, node, std::move(group), how.replicas);
}

struct replica_factory {
  replication_pattern pattern;
  decltype(&start_stateless) start;
};
constexpr replica_factory replica_factories[]{{replication_pattern::none, start_stateless},
                            {replication_pattern::leader_follower, start_follower},
                            {replication_pattern::leader_leader, start_leader},
                            {replication_pattern::leaderless, start_leaderless}};

child_spec replica_child(const node_ptr& node, const plan_ptr& plan, const service& of,
                      const partition_id& partition) {
  const auto* kind = std::ranges::find(replica_factories, plan->replication(of.name()), &replica_factory::pattern);
  return {.name = "seat " + group_name(of.name(), partition),
          .start = [node, plan, of, partition, start = kind->start](caf::actor_system& system) {
            return start(system, node, plan, of, partition);
          }};
}

child_spec address_child(const node_ptr& node, const plan_ptr& plan, const service_config& of) {
  return {.name = leader_address_name(of.name),
          .start = [node, name = of.name, how = *of.addresses,
                    vip = plan->make_vip_manager(node, of.name)](caf::actor_system& system) {
            return spawn_leader_address(system, node, name, how, vip);
          }};
}

child_spec router_child(const node_ptr& node, const service& of) {
  return {.name = "router " + of.name(), .start = [node, of](caf::actor_system& system) {
            return spawn_router(system, node,
                                {.service = of.name(), .idempotent_types = idempotent_types(of)});
          }};
}

child_spec gateway_child(const node_ptr& node, const std::string& name, actor_key target,
                         bool final_rejections, const partitioning& how) {
  return {.name = "gateway " + name,
          .start = [node, name, target, final_rejections, how](caf::actor_system& system) {
            return spawn_gateway(system, node, name, target, final_rejections, how);
          }};
}

child_spec singleton_child(const node_ptr& node, const plan_ptr& plan, const singleton& of) {
  auto how = default_singleton(of.name, node->nodes.size(), node->timing);
  for (const auto& each : plan->singletons)
    if (each.name == of.name) how = each;
  return {
      .name = "singleton " + of.name,
      .start = [node, of,
                how](caf::actor_system& system) { return spawn_singleton(system, node, of, how); },
      .drain_timeout = how.drain + seconds{4}};
}

child_spec frontend_child(const node_ptr& node, const plan_ptr& plan, const frontend& of,
                      const endpoint& where) {
  const auto* found = plan->find(of.service);
  const auto how = found != nullptr ? *found : service_config{};
  return {.name = "edge " + of.key, .start = [node, of, where, how](caf::actor_system& system) {
            auto started = of.start(system, node, where, how);
            if (!started) throw std::runtime_error{started.error().text};
            return *started;
          }};
}

child_spec own_child(const node_ptr& node, const own_actor& of) {
  return {.name = of.name, .start = [node, start = of.start](caf::actor_system& system) {
            return start(system, node);
          }};
}

child_spec admin_child(const node_ptr& node, const plan_ptr& plan) {
  return {.name = "admin", .start = [node, plan](caf::actor_system& system) {
            return spawn_admin(system, node, plan->shown, plan->node_table);
          }};
}

// Ways in stop before what they lead to: first in, last out.
supervisor_spec serving(const node_ptr& node, const plan_ptr& plan) {
  supervisor_spec spec;
  spec.name = "serving";
  const auto& application = plan->application;
  for (const auto& service : application.services) {
    const auto count = plan->partitions(service.name());
    for (std::uint32_t i = 0; i < count; ++i)
      spec.children.push_back(replica_child(node, plan, service, {i, count}));
  }
  for (const auto& service : plan->services)
    if (service.addresses) spec.children.push_back(address_child(node, plan, service));
  for (const auto& service : application.services)
    if (plan->stateless(service.name())) spec.children.push_back(router_child(node, service));
  for (const auto& service : application.services)
    spec.children.push_back(
        gateway_child(node, service.name(),
                      plan->stateless(service.name()) ? router_key(service.name()) : actor_key{},
                      false, make_partitioning(service, plan->partitions(service.name()))));
  for (const auto& singleton : application.singletons)
    spec.children.push_back(singleton_child(node, plan, singleton));
  for (const auto& singleton : application.singletons)
    spec.children.push_back(
        gateway_child(node, singleton.name, singleton_key(singleton.name), true, {}));
  for (const auto& frontend : application.frontends)
    if (auto at = plan->frontends.find(frontend.key); at != plan->frontends.end())
      spec.children.push_back(frontend_child(node, plan, frontend, at->second));
  for (const auto& own : application.actors) spec.children.push_back(own_child(node, own));
  spec.children.push_back(admin_child(node, plan));  // last: once it is listed, the node is up
  return spec;
}

/// Of everything: services, and the longest of the singletons after them.
duration drain_of(const plan& all) {
  duration longest = seconds{8};
  for (const auto& each : all.singletons)
    longest = std::max<duration>(longest, each.drain + seconds{8});
  return longest;
}

supervisor_spec root_of(const node_ptr& node, const plan_ptr& plan) {
  supervisor_spec spec;
  spec.name = "node " + node->name;
  spec.strategy = strategy::rest_for_one;
  // What serves may take all of its own window to give up. With no longer one here, a node whose
  // disk has failed would, on a slow machine, try for ever instead of ending with the reason.
  spec.policy.window = std::chrono::minutes{2};
  spec.children.push_back(
      {.name = "data directory",
       .start = [node](caf::actor_system& system) { return spawn_data_watch(system, node); },
       .drain_timeout = seconds{1}});
  spec.children.push_back({.name = "heartbeat monitor",
                           .start =
                               [node, plan](caf::actor_system& system) {
                                 plan->monitor =
                                     spawn_heartbeat_monitor(system, node, plan->node_table);
                                 return plan->monitor;
                               },
                           .drain_timeout = seconds{1}});
  spec.children.push_back({.name = "serving",
                           .start =
                               [node, plan](caf::actor_system& system) {
                                 return spawn_supervisor(system, node, serving(node, plan)).root;
                               },
                           .drain_timeout = drain_of(*plan)});
  spec.children.push_back({.name = "cluster id", .start = [node](caf::actor_system& system) {
                             return spawn_id_keeper(system, node);
                           }});
  return spec;
}

/// Seats and directories are named after them.
void check_names(const std::vector<service>& all) {
  std::set<std::string> names;
  for (const auto& each : all)
    if (!names.insert(each.name()).second)
      throw std::invalid_argument{"two services or singletons are named " + each.name()};
}

group_limits limits_of(const log_config& log, const link_config& link) {
  group_limits limits;
  limits.frame_bytes = link.max_frame;
  limits.entry_bytes = link.max_frame / 4;
  limits.snapshot_bytes = log.snapshot_bytes;
  limits.snapshot_rate = log.snapshot_rate;
  limits.snapshot_transfers_max = log.snapshots_at_once;
  limits.retention = {log.retain_bytes, log.retain_for};
  limits.log.segment_bytes = log.segment_bytes;
  limits.loss_journal_bytes = log.losses_bytes;
  return limits;
}

/// One for all services and nodes of the process, which share its cache; null: none asks for it.
engine_ptr rocks_for(const cluster_config& config) {
  const bool any = std::ranges::any_of(config.services, [](const service_config& each) {
    return each.state == state_kind::rocksdb;
  });
  return any ? rocks_engine() : nullptr;
}

rules::priority_map priorities_of(const cluster_config& config) {
  rules::priority_map given;
  for (const auto& node : config.nodes)
    if (node.priority != rules::default_priority) given[node_id_of(node.name)] = node.priority;
  return given;
}

std::map<node_id, std::string> addresses_of(const cluster_config& config) {
  std::map<node_id, std::string> all;
  for (const auto& node : config.nodes)
    if (node.address.port != 0) all[node_id_of(node.name)] = to_string(node.address);
  return all;
}

}  // namespace

void check_services(const app& application) {
  for (const auto& each : described(application)) {
    if (const auto wrong = each.validate(); !wrong.empty()) throw std::invalid_argument{wrong};
    (void)plans_of(each, nullptr);  // also where they are not used yet
  }
}

std::vector<service> described(const app& application) {
  auto all = application.services;
  for (const auto& singleton : application.singletons) all.push_back(singleton.as_service());
  return all;
}

std::vector<service> shown(const app& application, const cluster_config& config) {
  auto all = described(application);
  for (const auto& each : config.services)
    if (each.addresses) all.emplace_back(leader_address_name(each.name));
  return all;
}

node_program make_program(const app& application, const cluster_config& config,
                          const vip_manager_factory& make_vip_manager) {
  const auto all = shown(application, config);
  check_names(all);
  check_services(application);
  if (all.size() > described(application).size() && !make_vip_manager)
    throw std::invalid_argument{
        "a service has addresses, and this program was given nothing that holds them"};
  std::vector<shown_service> names;
  for (const auto& each : all) {
    const auto* how = config.find_service(each.name());
    names.push_back({each.name(), how == nullptr ? 1 : how->partitions});
    const auto* unplaced = names.back().partitions > 1 ? each.first_unroutable() : nullptr;
    if (unplaced != nullptr)
      throw std::invalid_argument{
          each.name() + " cannot have partitions: it does not say which records its request " +
          unplaced->request.getShortDisplayName().cStr() + " touches; add touches()"};
  }
  std::map<std::string, std::map<std::string, endpoint>> frontends;
  for (const auto& node : config.nodes) frontends[node.name] = node.frontends;
  return [application, frontends, services = config.services, singletons = config.singletons,
          limits = limits_of(config.log, config.link), rocks = rocks_for(config), make_vip_manager, names,
          priorities = priorities_of(config), addresses = addresses_of(config),
          existing = config.existing](caf::actor_system& system, const node_ptr& node) {
    auto at = frontends.find(node->name);
    auto plan = std::make_shared<us::plan>();
    plan->application = application;
    plan->services = services;
    plan->singletons = singletons;
    plan->priorities = priorities;
    plan->addresses = addresses;
    plan->existing = existing;
    plan->limits = limits;
    plan->rocks = rocks;
    plan->make_vip_manager = make_vip_manager;
    plan->shown = names;
    if (at != frontends.end()) plan->frontends = at->second;
    return spawn_supervisor(system, node, root_of(node, plan)).root;
  };
}

}  // namespace us
