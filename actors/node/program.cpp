#include "actors/node/program.hpp"

#include "actors/active_passive/address_follows_leader.hpp"
#include "actors/leader_follower/role_supervisor.hpp"
#include "actors/leader_leader/leader.hpp"
#include "actors/leaderless/coordinator.hpp"
#include "actors/node/admin/admin_actor.hpp"
#include "actors/node/admin/gateway.hpp"
#include "actors/node/health/heartbeat_monitor.hpp"
#include "actors/replica/partition_files.hpp"
#include "actors/router/router_actor.hpp"
#include "actors/stateless/worker.hpp"
#include "runtime/cluster/cluster_id_actor.hpp"
#include "runtime/node/data_directory_monitor.hpp"
#include "runtime/storage/rocks/rocks_engine.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <memory>
#include <set>
#include <stdexcept>

namespace understudy {

namespace {

using std::chrono::seconds;

/// The configuration and shared objects from which the supervisors start the actors of one node.
struct node_plan {
  app application;
  std::map<std::string, endpoint> frontends;
  std::vector<service_config> services;      ///< The services that the configuration file lists.
  std::vector<singleton_config> singletons;  ///< The singletons that the configuration file lists.
  vip_manager_factory make_vip_manager;
  std::vector<reported_service> reported;  ///< The services that appear in the node's status.

  const service_config* find_service(const std::string& service) const {
    const auto it = std::ranges::find(services, service, &service_config::name);
    return it == services.end() ? nullptr : &*it;
  }
  replication_pattern replication(const std::string& service) const {
    const auto* settings = find_service(service);
    return settings == nullptr ? replication_pattern::leader_follower : settings->replication;
  }
  bool is_stateless(const std::string& service) const {
    return replication(service) == replication_pattern::none;
  }
  std::uint32_t partitions(const std::string& service) const {
    const auto* settings = find_service(service);
    return settings == nullptr ? 1 : settings->partitions;
  }
  acknowledge_policy acknowledge(const std::string& service) const {
    const auto* settings = find_service(service);
    return settings == nullptr
               ? acknowledge_policy{}
               : acknowledge_policy{settings->acknowledge, settings->in_sync_lag,
                                    settings->read_lease, settings->clock_drift_ppm};
  }
  group_limits limits_of(const std::string& service) const {
    auto service_limits = limits;
    if (const auto* settings = find_service(service))
      service_limits.log.sync_interval = settings->sync_interval;
    return service_limits;
  }
  std::vector<node_id> witnesses(const std::string& service) const {
    std::vector<node_id> found;
    if (const auto* settings = find_service(service))
      for (const auto& each : settings->witnesses) found.push_back(node_id_of(each));
    return found;
  }
  engine_ptr engine(const std::string& service) const {
    const auto* settings = find_service(service);
    return settings != nullptr && settings->state == state_kind::rocksdb ? rocks : memory_engine();
  }
  rules::priority_map priorities;
  std::map<node_id, std::string> addresses;  ///< The configured network address of each node.
  bool existing = false;
  group_limits limits;
  engine_ptr rocks;  ///< Null if no service uses RocksDB.
  std::shared_ptr<node_status_table> node_table = std::make_shared<node_status_table>();
  /// The running heartbeat monitor. When the monitor restarts, the actors that use this handle
  /// restart after the monitor.
  caf::actor monitor;
};
using plan_ptr = std::shared_ptr<node_plan>;

// -- Functions that start the local replica of a service, one per replication pattern.

caf::actor start_stateless_worker(caf::actor_system& system, const node_ptr& node,
                                  const plan_ptr& plan, const service& definition,
                                  const partition_id&) {
  return spawn_stateless_worker(system, node, definition, plan->limits.frame_bytes);
}

caf::actor start_leader_follower(caf::actor_system& system, const node_ptr& node,
                                 const plan_ptr& plan, const service& definition,
                                 const partition_id& partition) {
  return spawn_replica(system, node,
                       group{.service = definition,
                             .partition = partition,
                             .monitor = plan->monitor,
                             .limits = plan->limits_of(definition.name()),
                             .acknowledge = plan->acknowledge(definition.name()),
                             .engine = plan->engine(definition.name()),
                             .witnesses = plan->witnesses(definition.name()),
                             .priorities = plan->priorities,
                             .addresses = plan->addresses,
                             .existing = plan->existing,
                             .is_only_service = plan->application.services.size() <= 1});
}

crdt::merge_plans merge_plans_of(const service& definition, const service_config* settings) {
  const auto plans = crdt::merge_plans::from_service(
      definition, settings == nullptr ? conflict_policy::newest : settings->conflicts);
  if (!plans) throw std::invalid_argument{plans.error().text};
  return *plans;
}

/// Builds the group settings for the patterns in which several replicas accept writes
/// (leader-leader and leaderless).
multi_writer::group make_multi_writer_group(const node_plan& plan, const service& definition,
                                            const partition_id& partition) {
  const auto limits = partition_limits(plan.limits_of(definition.name()), partition.count);
  const auto files = traits_of(plan.replication(definition.name())).directory(definition.name());
  return {.service = definition,
          .partition = partition,
          .limits = {.log = limits.log,
                     .retain = limits.retention,
                     .snapshot_bytes = limits.snapshot_bytes,
                     .snapshot_rate = limits.snapshot_rate,
                     .loss_journal_bytes = limits.loss_journal_bytes,
                     .frame_bytes = limits.frame_bytes},
          .words = traits_of(plan.replication(definition.name())).labels,
          .acknowledge = plan.acknowledge(definition.name()).mode,
          .plans = merge_plans_of(definition, plan.find_service(definition.name())),
          .existing = plan.existing,
          .directory = log_directory_of(files, partition)};
}

caf::actor start_leader_leader(caf::actor_system& system, const node_ptr& node,
                               const plan_ptr& plan, const service& definition,
                               const partition_id& partition) {
  return leader_leader::spawn_replica(system, node,
                                      make_multi_writer_group(*plan, definition, partition));
}

caf::actor start_leaderless(caf::actor_system& system, const node_ptr& node, const plan_ptr& plan,
                            const service& definition, const partition_id& partition) {
  const auto& settings = *plan->find_service(definition.name());
  return leaderless::spawn_coordinator(
      system, node, make_multi_writer_group(*plan, definition, partition),
      {settings.replicas, settings.reads, settings.client_coordinated});
}

struct replica_factory {
  replication_pattern pattern;
  decltype(&start_stateless_worker) start;
};
constexpr replica_factory replica_factories[]{
    {replication_pattern::none, start_stateless_worker},
    {replication_pattern::leader_follower, start_leader_follower},
    {replication_pattern::leader_leader, start_leader_leader},
    {replication_pattern::leaderless, start_leaderless}};

child_spec replica_child(const node_ptr& node, const plan_ptr& plan, const service& definition,
                         const partition_id& partition) {
  const auto* factory = std::ranges::find(replica_factories, plan->replication(definition.name()),
                                          &replica_factory::pattern);
  return {.name = "replica " + group_name(definition.name(), partition),
          .start = [node, plan, definition, partition,
                    start = factory->start](caf::actor_system& system) {
            return start(system, node, plan, definition, partition);
          }};
}

child_spec address_child(const node_ptr& node, const plan_ptr& plan,
                         const service_config& settings) {
  return {.name = leader_address_name(settings.name),
          .start = [node, name = settings.name, address_settings = *settings.addresses,
                    vip = plan->make_vip_manager(node, settings.name)](caf::actor_system& system) {
            return spawn_leader_address(system, node, name, address_settings, vip);
          }};
}

child_spec router_child(const node_ptr& node, const service& definition) {
  return {.name = "router " + definition.name(),
          .start = [node, definition](caf::actor_system& system) {
            return spawn_router(
                system, node,
                {.service = definition.name(), .idempotent_types = idempotent_types(definition)});
          }};
}

child_spec gateway_child(const node_ptr& node, const std::string& name, actor_key target,
                         bool final_rejections, const partitioning& partitions) {
  return {.name = "gateway " + name,
          .start = [node, name, target, final_rejections, partitions](caf::actor_system& system) {
            return spawn_gateway(system, node, name, target, final_rejections, partitions);
          }};
}

child_spec singleton_child(const node_ptr& node, const plan_ptr& plan,
                           const singleton& definition) {
  auto settings = default_singleton(definition.name, node->nodes.size(), node->timing);
  for (const auto& each : plan->singletons)
    if (each.name == definition.name) settings = each;
  return {.name = "singleton " + definition.name,
          .start =
              [node, definition, settings](caf::actor_system& system) {
                return spawn_singleton(system, node, definition, settings);
              },
          .drain_timeout = settings.drain_timeout + seconds{4}};
}

child_spec frontend_child(const node_ptr& node, const plan_ptr& plan, const frontend& definition,
                          const endpoint& address) {
  const auto* found = plan->find_service(definition.service);
  const auto settings = found != nullptr ? *found : service_config{};
  return {.name = "frontend " + definition.config_key,
          .start = [node, definition, address, settings](caf::actor_system& system) {
            auto started = definition.start(system, node, address, settings);
            if (!started) throw std::runtime_error{started.error().text};
            return *started;
          }};
}

child_spec app_actor_child(const node_ptr& node, const app_actor& definition) {
  return {.name = definition.name,
          .start = [node, start = definition.start](caf::actor_system& system) {
            return start(system, node);
          }};
}

child_spec admin_child(const node_ptr& node, const plan_ptr& plan) {
  return {.name = "admin", .start = [node, plan](caf::actor_system& system) {
            return spawn_admin(system, node, plan->reported, plan->node_table);
          }};
}

// Children stop in reverse start order, so frontends and gateways stop before the replicas.
supervisor_spec serving_spec(const node_ptr& node, const plan_ptr& plan) {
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
    if (plan->is_stateless(service.name())) spec.children.push_back(router_child(node, service));
  for (const auto& service : application.services)
    spec.children.push_back(
        gateway_child(node, service.name(),
                      plan->is_stateless(service.name()) ? router_key(service.name()) : actor_key{},
                      false, make_partitioning(service, plan->partitions(service.name()))));
  for (const auto& singleton : application.singletons)
    spec.children.push_back(singleton_child(node, plan, singleton));
  for (const auto& singleton : application.singletons)
    spec.children.push_back(
        gateway_child(node, singleton.name, singleton_key(singleton.name), true, {}));
  for (const auto& frontend : application.frontends)
    if (auto it = plan->frontends.find(frontend.config_key); it != plan->frontends.end())
      spec.children.push_back(frontend_child(node, plan, frontend, it->second));
  for (const auto& actor : application.actors)
    spec.children.push_back(app_actor_child(node, actor));
  // Starts last, because a registered admin actor signals that the node is up.
  spec.children.push_back(admin_child(node, plan));
  return spec;
}

/// Returns the shutdown timeout of the "serving" supervisor: 8 s for the services plus the longest
/// drain timeout of a singleton.
duration drain_timeout_of(const node_plan& plan) {
  duration longest = seconds{8};
  for (const auto& each : plan.singletons)
    longest = std::max<duration>(longest, each.drain_timeout + seconds{8});
  return longest;
}

supervisor_spec root_spec(const node_ptr& node, const plan_ptr& plan) {
  supervisor_spec spec;
  spec.name = "node " + node->name;
  spec.strategy = strategy::rest_for_one;
  // The "serving" supervisor can use up its whole restart window before failing. The root's window
  // must be longer. Otherwise a slow node with a failed disk would restart forever instead of
  // exiting with the error.
  spec.policy.window = std::chrono::minutes{2};
  spec.children.push_back(
      {.name = "data directory",
       .start =
           [node](caf::actor_system& system) { return spawn_data_directory_monitor(system, node); },
       .drain_timeout = seconds{1}});
  spec.children.push_back({.name = "heartbeat monitor",
                           .start =
                               [node, plan](caf::actor_system& system) {
                                 plan->monitor =
                                     spawn_heartbeat_monitor(system, node, plan->node_table);
                                 return plan->monitor;
                               },
                           .drain_timeout = seconds{1}});
  spec.children.push_back(
      {.name = "serving",
       .start =
           [node, plan](caf::actor_system& system) {
             return spawn_supervisor(system, node, serving_spec(node, plan)).root;
           },
       .drain_timeout = drain_timeout_of(*plan)});
  spec.children.push_back({.name = "cluster id", .start = [node](caf::actor_system& system) {
                             return spawn_cluster_id_actor(system, node);
                           }});
  return spec;
}

/// Throws if two services have the same name, because actor keys and directories derive from the
/// name.
void validate_unique_names(const std::vector<service>& services) {
  std::set<std::string> names;
  for (const auto& each : services)
    if (!names.insert(each.name()).second)
      throw std::invalid_argument{"two services or singletons are named " + each.name()};
}

group_limits limits_of(const log_config& log, const link_config& link) {
  group_limits limits;
  limits.frame_bytes = link.max_frame;
  limits.entry_bytes = link.max_frame / 4;
  limits.snapshot_bytes = log.snapshot_bytes;
  limits.snapshot_rate = log.snapshot_rate;
  limits.snapshot_transfers_max = log.snapshot_transfers_max;
  limits.retention = {log.retain_bytes, log.retain_for};
  limits.log.segment_bytes = log.segment_bytes;
  limits.loss_journal_bytes = log.loss_journal_bytes;
  return limits;
}

/// Returns one RocksDB engine for all services and nodes of the process, which thus share the block
/// cache. Returns null if no service uses RocksDB.
engine_ptr rocks_engine_if_used(const cluster_config& config) {
  const bool any = std::ranges::any_of(config.services, [](const service_config& each) {
    return each.state == state_kind::rocksdb;
  });
  return any ? rocks_engine() : nullptr;
}

rules::priority_map priorities_of(const cluster_config& config) {
  rules::priority_map priorities;
  for (const auto& node : config.nodes)
    if (node.priority != rules::default_priority) priorities[node_id_of(node.name)] = node.priority;
  return priorities;
}

std::map<node_id, std::string> addresses_of(const cluster_config& config) {
  std::map<node_id, std::string> addresses;
  for (const auto& node : config.nodes)
    if (node.address.port != 0) addresses[node_id_of(node.name)] = to_string(node.address);
  return addresses;
}

}  // namespace

void validate_services(const app& application) {
  for (const auto& each : callable_services(application)) {
    if (const auto error = each.validate(); !error.empty()) throw std::invalid_argument{error};
    // Validate the merge rules even if the configured pattern never merges.
    (void)merge_plans_of(each, nullptr);
  }
}

std::vector<service> callable_services(const app& application) {
  auto services = application.services;
  for (const auto& singleton : application.singletons) services.push_back(singleton.as_service());
  return services;
}

std::vector<service> reported_services(const app& application, const cluster_config& config) {
  auto services = callable_services(application);
  for (const auto& each : config.services)
    if (each.addresses) services.emplace_back(leader_address_name(each.name));
  return services;
}

node_program make_program(const app& application, const cluster_config& config,
                          const vip_manager_factory& make_vip_manager) {
  const auto reported = reported_services(application, config);
  validate_unique_names(reported);
  validate_services(application);
  if (reported.size() > callable_services(application).size() && !make_vip_manager)
    throw std::invalid_argument{
        "a service has virtual addresses, but this program has no vip_manager_factory"};
  std::vector<reported_service> names;
  for (const auto& each : reported) {
    const auto* settings = config.find_service(each.name());
    names.push_back({each.name(), settings == nullptr ? 1 : settings->partitions});
    const auto* unroutable = names.back().partitions > 1 ? each.first_unroutable() : nullptr;
    if (unroutable != nullptr)
      throw std::invalid_argument{
          each.name() +
          " cannot have partitions: the service does not declare which records the request " +
          unroutable->request.getShortDisplayName().cStr() + " accesses; call declare_keys()"};
  }
  std::map<std::string, std::map<std::string, endpoint>> frontends;
  for (const auto& node : config.nodes) frontends[node.name] = node.frontends;
  return [application, frontends, services = config.services, singletons = config.singletons,
          limits = limits_of(config.log, config.link), rocks = rocks_engine_if_used(config),
          make_vip_manager, names, priorities = priorities_of(config),
          addresses = addresses_of(config),
          existing = config.existing](caf::actor_system& system, const node_ptr& node) {
    auto it = frontends.find(node->name);
    auto plan = std::make_shared<understudy::node_plan>();
    plan->application = application;
    plan->services = services;
    plan->singletons = singletons;
    plan->priorities = priorities;
    plan->addresses = addresses;
    plan->existing = existing;
    plan->limits = limits;
    plan->rocks = rocks;
    plan->make_vip_manager = make_vip_manager;
    plan->reported = names;
    if (it != frontends.end()) plan->frontends = it->second;
    return spawn_supervisor(system, node, root_spec(node, plan)).root;
  };
}

app_factory single_service_app(std::function<service()> make_service) {
  return [make_service = std::move(make_service)] {
    auto service = make_service();
    auto name = service.name();
    return app{std::move(name), {std::move(service)}, {}};
  };
}

}  // namespace understudy
