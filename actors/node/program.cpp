// make_program() validates the application once, and returns the function that starts a node. For
// each node, that function calls start_node_actors(), which completes a node_plan, and spawns this
// tree:
//
//   root_spec()        the node's part in the cluster, and the replicas
//     serving_spec()   the actors that use the replicas: gateways, frontends, the program's own
//
// The file defines these from the leaves up: the `*_child()` functions each describe one child of a
// supervisor. The public validation functions and the lists of services come last.
//
// A child's *drain timeout* is the time that it gets to stop before it is killed.

#include "actors/node/program.hpp"

#include "actors/admin/dashboard/dashboard_actor.hpp"
#include "actors/admin/http/node_metrics.hpp"
#include "actors/admin/status/admin_actor.hpp"
#include "actors/admin/tracing/span_exporter.hpp"
#include "actors/application/calls/actor_proxy.hpp"
#include "actors/application/plain/actor_host.hpp"
#include "actors/application/plain/connection_host.hpp"
#include "actors/application/plain/job_runner.hpp"
#include "actors/application/plain/port_calls.hpp"
#include "actors/application/singleton/singleton.hpp"
#include "actors/client/gateway.hpp"
#include "actors/cluster/backup/backup_agent.hpp"
#include "actors/cluster/metadata/founder.hpp"
#include "actors/cluster/metadata/metadata_group.hpp"
#include "actors/cluster/metadata/node_announcer.hpp"
#include "actors/cluster/metadata/view_agent.hpp"
#include "actors/cluster/partitions/partition_manager.hpp"
#include "actors/cluster/settings/agent/settings_agent.hpp"
#include "actors/entity/delivery/relay.hpp"
#include "actors/entity/delivery/watch_hub.hpp"
#include "actors/entity/entity_host.hpp"
#include "actors/failover/active_passive/addresses/address_follows_leader.hpp"
#include "actors/heartbeat/heartbeat_monitor.hpp"
#include "actors/node/cluster_id_actor.hpp"
#include "actors/node/components.hpp"
#include "actors/node/data_directory_monitor.hpp"
#include "actors/node/entity_setup.hpp"
#include "actors/node/frontend.hpp"
#include "actors/node/validate_partitioning.hpp"
#include "actors/replication/replica/snapshots/transfer_budget.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/config/toml_reader.hpp"
#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/node/crashes/crash_reporter.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/node/crashes/passed_logins.hpp"
#include "runtime/node/limits/disk_limit.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "runtime/node/telemetry/tracer.hpp"
#include "runtime/storage/redo/redo_log.hpp"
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
  std::shared_ptr<const cluster_config> config;
  vip_manager_factory make_vip_manager;
  std::vector<reported_service> reported;  ///< The services that appear in the node's status.
  limits_adjuster adjust_limits;
  std::shared_ptr<const program_schemas> schemas;

  // The remaining members belong to one node, and start_node_actors() sets them.

  /// The versions of the program that the view's schema catalog must come to list.
  std::shared_ptr<const std::vector<program_schemas>> versions = {};
  std::shared_ptr<const cluster_config> complete_config = {};  ///< See with_all_groups().
  engine_ptr rocks = {};                                       ///< Null if no service uses RocksDB.
  std::shared_ptr<node_status_table> node_table = {};          ///< The failure detector's results.
  std::shared_ptr<child_registry> root_children = {};  ///< The children of the root supervisor.
};
using plan_ptr = std::shared_ptr<node_plan>;

/// Returns a start function that calls `spawn` with the actor system and with copies of `args`.
template <class Spawn, class... Args>
auto start_with(Spawn spawn, Args... args) {
  return [spawn, args...](caf::actor_system& system) { return spawn(system, args...); };
}

// -- The children of the supervisors

child_spec address_child(const node_ptr& node, const plan_ptr& plan,
                         const service_config& settings) {
  return {.name = leader_address_name(settings.name),
          .start = start_with(spawn_leader_address, node, settings.name, *settings.addresses,
                              plan->make_vip_manager(node, settings.name))};
}

child_spec gateway_child(const node_ptr& node, const service& definition,
                         const service_config& settings, const app& application) {
  // The gateway must have room for the pending calls of each port.
  const std::size_t ports = std::ranges::count_if(
      application.actors, [](const app_actor& each) { return each.connection.has_value(); });
  const auto& name = definition.name();
  return {.name = "gateway " + name,
          .start = start_with(spawn_gateway, node, name,
                              make_partitioning(definition, settings.partitions),
                              settings.replication, ports * detail::port_calls::pending_max)};
}

/// Lists the plain actors that other nodes can call through the actor proxy.
std::vector<proxied_actor> proxied_actors(const node_plan& plan) {
  std::vector<proxied_actor> actors;
  for (const auto& each : plan.application.actors) {
    if (each.receiver)
      actors.push_back({.name = each.name, .idempotent_types = each.receiver->idempotent_types});
    // A singleton always has a receiver, so it is the last entry.
    if (each.is_singleton())
      actors.back().singleton = *plan.complete_config->find_singleton(each.name);
  }
  return actors;
}

/// Returns a service with the name and the request types of a plain actor, but without handlers.
service describe_as_service(const detail::receiver_info& actor) {
  service described{actor.name};
  for (const auto& each : actor.handlers)
    detail::service_access::requests(described).push_back({.id = each.type(),
                                                           .request = each.request,
                                                           .reply = each.reply,
                                                           .run = {},
                                                           .is_internal = !each.is_public});
  return described;
}

child_spec singleton_child(const node_ptr& node, const plan_ptr& plan,
                           const app_actor& definition) {
  const auto settings = *plan->complete_config->find_singleton(definition.name);
  return {.name = "singleton " + definition.name,
          .start = start_with(spawn_singleton, node, definition, settings),
          .drain_timeout = settings.drain_timeout + seconds{4},
          .stop_delay_max = node->timing.stop_timeout()};
}

child_spec frontend_child(const node_ptr& node, const plan_ptr& plan, const frontend& definition,
                          const endpoint& address) {
  const auto settings = settings_of(*plan->config, definition.service);
  return {.name = "frontend " + definition.config_key,
          .start =
              [node, definition, address, settings](caf::actor_system& system) {
                auto started = definition.start(system, node, address, settings);
                if (!started) throw std::runtime_error{started.error().text};
                return *started;
              },
          .restart = restart::isolated,
          .must_start = true};
}

/// Returns a listener for each port of on_each_connection() for which this node has an address.
std::vector<child_spec> listener_children(const node_ptr& node, const node_plan& plan) {
  std::vector<child_spec> children;
  const auto* local = plan.config->find_node(node->name);
  auto addresses = local != nullptr ? local->frontends : std::map<std::string, endpoint>{};
  for (const auto& each : plan.application.actors)
    // A simulated node listens without an address.
    if (each.connection && (addresses.contains(each.name) || node->ports.loop == nullptr))
      children.push_back(
          {.name = each.name,
           .start = start_with(detail::spawn_connection_listener, node, each, addresses[each.name]),
           .restart = restart::isolated,
           // A connection first waits for its pending calls, and then runs its stop().
           .drain_timeout = 2 * node->timing.stop_timeout(),
           .must_start = true,
           .stop_delay_max = duration{}});
  return children;
}

std::vector<std::string> each_node_actor_names(const app& application) {
  std::vector<std::string> names;
  for (const auto& each : each_node_services(application)) names.push_back(each.name());
  return names;
}

child_spec dashboard_child(const node_ptr& node, const plan_ptr& plan) {
  dashboard_settings settings{layout_of(*plan->config), plan->config->uses_tls()};
  settings.add_status = status_extension_of(plan->application);
  settings.node_table = plan->node_table;
  settings.root_supervisor = plan->root_children;
  return {.name = "dashboard", .start = start_with(spawn_dashboard, node, settings)};
}

// -- The supervision tree

/// Returns the supervisor of the actors that use the node's replicas.
supervisor_spec serving_spec(const node_ptr& node, const plan_ptr& plan) {
  supervisor_spec spec;
  spec.name = "serving";
  const auto& application = plan->application;
  const auto& config = *plan->config;

  // The virtual addresses that follow the leader of a service.
  for (const auto& service : config.services)
    if (service.addresses) spec.children.push_back(address_child(node, plan, service));

  // The gateways and relays, through which all later actors reach the services.
  for (const auto& service : application.services) {
    const auto settings = settings_of(config, service.name());
    spec.children.push_back(gateway_child(node, service, settings, application));
  }
  for (const auto& service : node->entity_host->services())
    if (service.has_entities())
      spec.children.push_back({.name = "relay " + service.name(),
                               .start = start_with(entities::spawn_relay, node, service.name()),
                               .drain_timeout = entities::effects_drain_timeout + seconds{1}});
  spec.children.push_back(
      {.name = "backup agent",
       .start = start_with(backup::spawn_agent, node, plan->config, plan->versions)});

  // The program's own actors.
  for (const auto& singleton : singletons_of(application))
    spec.children.push_back(singleton_child(node, plan, singleton));
  if (const auto* local = config.find_node(node->name))
    for (const auto& frontend : application.frontends)
      if (auto it = local->frontends.find(frontend->config_key); it != local->frontends.end())
        spec.children.push_back(frontend_child(node, plan, *frontend, it->second));
  for (const auto& actor : application.actors)
    if (actor.start)
      spec.children.push_back({.name = actor.name,
                               .start = start_with(actor.start, node),
                               .restart = restart::isolated,
                               .drain_timeout = node->timing.stop_timeout(),
                               .stop_delay_max = node->timing.stop_timeout()});

  // The connections stop before the actors that they call.
  for (auto& each : listener_children(node, *plan)) spec.children.push_back(std::move(each));
  spec.children.push_back(
      {.name = "node announcer",
       .start = start_with(metadata::spawn_node_announcer, node, plan->complete_config)});
  if (node->access.settings)
    spec.children.push_back(
        {.name = "settings agent",
         .start = start_with(spawn_settings_agent, node, each_node_actor_names(application))});
  return spec;
}

/// Returns the supervisor of the actors that answer the probes and the command `status`.
supervisor_spec status_spec(const node_ptr& node, const plan_ptr& plan) {
  supervisor_spec spec;
  spec.name = "status";
  // A simulated node has no HTTP server that could serve the dashboard.
  if (node->ports.loop != nullptr) spec.children.push_back(dashboard_child(node, plan));
  // Starts last, because a registered admin actor signals that the node is up.
  spec.children.push_back(
      {.name = "admin", .start = start_with(spawn_admin, node, plan->reported, plan->node_table)});
  return spec;
}

/// Returns the time that the program's actors may need to stop, however many they are.
///
/// They stop one after another, so that an actor's open requests can still call the actors that are
/// listed before it. After one stop_timeout(), the usual callers of those requests have given up,
/// so all remaining actors then stop side by side, each with its whole time.
duration actors_drain_timeout_of(const node_plan& plan, const timing& times) {
  if (plan.application.actors.empty()) return {};
  duration longest = times.stop_timeout();
  for (const auto& each : plan.complete_config->singletons)
    longest = std::max<duration>(longest, each.drain_timeout);
  return times.stop_timeout() + longest;
}

/// Returns the environment of the replicas of the application's services and of the metadata group.
replica_environment replicas_of_plan(const node_context& node, const node_plan& plan) {
  const auto move_rate = move_rate_of(node.access.settings.get(), *plan.config);
  replica_environment environment{.services = plan.application.services,
                                  .config = plan.config,
                                  .redo = make_redo_log(node.ports, plan.config->log.segment_bytes),
                                  .move_budget = std::make_shared<transfer_budget>(move_rate),
                                  .rocks = plan.rocks,
                                  .on_commit = plan.application.on_commit,
                                  .adjust_limits = plan.adjust_limits};
  // The metadata replica starts last.
  environment.services.push_back(metadata::make_service());
  return environment;
}

/// Returns `config` with default settings for the services and singletons that it does not list, so
/// that each of them gets a placement. Only the configuration of a simulation can lack them.
cluster_config with_all_groups(cluster_config config, const app& application,
                               const node_context& node) {
  for (const auto& each : application.services)
    if (!config.find_service(each.name())) config.services.push_back({.name = each.name()});
  for (const auto& each : singletons_of(application))
    if (!config.find_singleton(each.name))
      config.singletons.push_back(default_singleton(each.name, node.timing));
  return config;
}

/// Returns the root of the supervision tree, which docs/architecture.md draws. The children start
/// in this order and stop in reverse, so frontends and gateways stop before the replicas.
supervisor_spec root_spec(const node_ptr& node, const plan_ptr& plan) {
  supervisor_spec spec;
  spec.name = "node " + node->name;
  spec.strategy = strategy::rest_for_one;
  // A nested supervisor can use up its whole restart window before failing. The root's window
  // must be longer. Otherwise a slow node with a failed disk would restart forever instead of
  // exiting with the error.
  spec.policy.window = std::chrono::minutes{2};

  const auto& application = plan->application;
  const auto& complete = plan->complete_config;
  const auto add = [&spec](child_spec child) { spec.children.push_back(std::move(child)); };

  // Refuses the directory of a former member before any other actor uses it.
  add({.name = "data directory",
       .start = start_with(spawn_data_directory_monitor, node),
       .drain_timeout = seconds{1}});

  // Stops after all actors that report spans.
  if (const auto& url = plan->config->tracing.endpoint; !url.empty())
    add({.name = "span exporter",
         .start = start_with(spawn_span_exporter, node,
                             exporter_settings{url, application.name, application.version}),
         .drain_timeout = 2 * span_drain_timeout});

  // These two start before the heartbeat monitor, so they run once a peer sees this node alive.
  if (!application.actors.empty())
    add({.name = "job runner",
         .start = start_with(detail::spawn_job_runner, node, entities::effects_drain_timeout),
         .drain_timeout = entities::effects_drain_timeout + seconds{1}});
  if (std::ranges::any_of(node->entity_host->services(), &entities::hosted_service::has_entities))
    add({.name = "watch hub", .start = start_with(entities::spawn_watch_hub, node)});

  // The node's part in the cluster: failure detection, the replicas, and the view.
  add({.name = "heartbeat monitor",
       .start = start_with(spawn_heartbeat_monitor, node, plan->node_table),
       .drain_timeout = seconds{1}});
  add({.name = "crash reporter", .start = start_with(spawn_crash_reporter, node)});
  add({.name = "partitions",
       .start = start_with(spawn_partition_manager, node, replicas_of_plan(*node, *plan)),
       .drain_timeout = seconds{8}});
  add({.name = "view agent",
       .start = start_with(metadata::spawn_view_agent, node, complete, plan->node_table,
                           plan->versions)});
  add({.name = "founder", .start = start_with(metadata::spawn_founder, node, complete->auto_init)});

  // Starts after the heartbeat monitor, which it watches, and stops after the actors in "serving".
  const auto actors = proxied_actors(*plan);
  if (!actors.empty())
    add({.name = "actor proxy",
         .start = start_with(spawn_actor_proxy, node, actors, std::make_shared<ending_notices>()),
         .drain_timeout = node->timing.stop_timeout() + seconds{1}});

  const auto start_serving = [node, plan](caf::actor_system& system) {
    return spawn_supervisor(system, node, serving_spec(node, plan)).root;
  };
  constexpr seconds services_drain_timeout{8};
  add({.name = "serving",
       .start = start_serving,
       .drain_timeout = services_drain_timeout + actors_drain_timeout_of(*plan, node->timing)});

  // The node reports for as long as it drains, or it would look dead to its probes.
  const auto start_status = [node, plan](caf::actor_system& system) {
    return spawn_supervisor(system, node, status_spec(node, plan)).root;
  };
  add({.name = "status",
       .start = start_status,
       .outlives = actors.empty() ? "serving" : "actor proxy"});
  add({.name = "cluster id", .start = start_with(spawn_cluster_id_actor, node)});
  return spec;
}

// -- The start of a node

/// Returns a hook that runs the program's `hook` under its name, unless it is parked after a crash.
span_hook name_span_hook(const node_context& node, span_hook hook) {
  return [&node, hook = std::move(hook)](const span& finished) {
    static constexpr running_work work{"on_span"};
    if (check_parked(node, work)) return;
    const handler_scope running{node.ports, work};
    hook(finished);
  };
}

/// Returns the node's tracer, which passes spans to the exporter and to the program's `hook`.
/// Returns null if there is neither.
///
/// The setting `sample` is then useless, but causes only a log line. Refusing to start would be a
/// trap, because only a running cluster can change its settings.
std::shared_ptr<tracer> make_tracer(const node_context& node, const tracing_config& settings,
                                    span_hook hook) {
  if (hook) hook = name_span_hook(node, std::move(hook));
  if (!settings.endpoint.empty())
    hook = [exporter = make_export_hook(node), own = std::move(hook)](const span& finished) {
      exporter(finished);
      if (own) own(finished);
    };
  if (hook) return std::make_shared<tracer>(node, settings.sample.value_or(1), std::move(hook));
  if (settings.sample)
    node.ports.log->write(severity::event,
                          "tracing.sample has no effect, because the program has no on_span hook; "
                          "set tracing.endpoint");
  return nullptr;
}

/// Throws if two services have the same name, because actor keys and directories derive from the
/// name.
void validate_unique_names(const std::vector<service>& services) {
  std::set<std::string> names;
  for (const auto& each : services) {
    if (each.name() == metadata_group_name)
      throw std::invalid_argument{"the name " + each.name() + " is reserved; rename the service"};
    const bool is_new = names.insert(each.name()).second;
    if (!is_new)
      throw std::invalid_argument{"two services or plain actors are named " + each.name()};
  }
}

/// Returns one RocksDB engine for all services of the node, which thus share the block cache. The
/// memory limit bounds the cache and the sum of the memtables. Returns null if no service uses
/// RocksDB.
engine_ptr rocks_engine_if_used(const cluster_config& config, const node_context& node) {
  constexpr std::size_t memtable_bytes_min = 128u << 10;
  const auto partitions = rocks_partition_count(config);
  if (partitions == 0) return nullptr;
  const auto* rocks = linked_rocks();
  if (rocks == nullptr) throw std::invalid_argument{validate_components(config).error().text};

  rocks_limits limits{.open_files = process_descriptor_budget().rocks_files};
  limits.cache_bytes = node.memory->buffer_bytes(limits.cache_bytes);
  const auto memtables = node.memory->buffer_bytes(partitions * limits.memtable_bytes);
  limits.memtable_bytes = std::max(memtables / partitions, memtable_bytes_min);
  return rocks->make_engine(limits);
}

/// Returns true if browsers request `path` unchanged, without escaping or removing anything.
bool is_plain_path(std::string_view path) {
  constexpr std::string_view allowed =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./";
  constexpr auto none = std::string_view::npos;
  if (path == "/") return true;
  return path.starts_with('/') && !path.ends_with('/') && path.find_first_not_of(allowed) == none &&
         path.find("//") == none && path.find("/.") == none;
}

/// Starts the actors of one node, and returns their root supervisor. `shared` is the part of the
/// plan that all nodes of the program have in common.
caf::actor start_node_actors(const node_plan& shared, caf::actor_system& system,
                             const starting_node_ptr& node) {
  auto key_checks = validate_partitioning(shared.application, *shared.config, *node);
  if (!key_checks) throw config_error{key_checks.error().text};
  *node->key_checks = std::move(*key_checks);

  // Load what the actors need from the disk. The view shows whether this version may start.
  const auto complete = with_all_groups(*shared.config, shared.application, *node);
  auto versions = metadata::load_first_view(*node, complete, *shared.schemas);
  if (!versions && versions.error().code == errc::invalid_config)
    throw config_error{versions.error().text};
  if (!versions) throw std::runtime_error{versions.error().text};
  node->key_checks->follow(*node->view());
  node->disk_space = std::make_shared<disk_limit>(node->id, node->ports.disk,
                                                  disk_limit::log_reserve_of(complete));
  node->access.authenticate = shared.application.authenticate;
  if (node->access.authenticate)
    node->access.passed = std::make_shared<passed_logins>(node->ports.disk, node->ports.executor);
  load_crashes(*node, shared.application.version,
               start_values_of(origin_of(*shared.config).settings, shared.config.get()));

  // Complete the plan with the objects that belong to this node, and outlast its actors' restarts.
  auto plan = std::make_shared<node_plan>(shared);
  plan->complete_config = std::make_shared<const cluster_config>(complete);
  plan->versions = std::make_shared<const std::vector<program_schemas>>(std::move(*versions));
  const auto spans = make_tracer(*node, shared.config->tracing, shared.application.on_span);
  plan->application = attach_entities(shared.application, *shared.config, *node, spans);
  describe_program(*node, plan->application.name, plan->application.version,
                   callable_services(plan->application));
  // The actor proxy waits for this node's calls to other nodes, after all instances have stopped.
  if (!plan->application.actors.empty())
    node->departure->actors_drain_timeout =
        actors_drain_timeout_of(*plan, node->timing) + node->timing.stop_timeout();
  plan->rocks = rocks_engine_if_used(*shared.config, *node);
  plan->node_table = std::make_shared<node_status_table>();
  plan->root_children = std::make_shared<child_registry>();
  return spawn_supervisor(system, node, root_spec(node, plan), plan->root_children).root;
}

}  // namespace

// -- The public functions

void validate_pages(const app& application) {
  for (const auto& [path, file] : application.pages) {
    const auto subject = "page \"" + path + "\": ";
    if (!is_plain_path(path))
      throw std::invalid_argument{
          subject +
          "invalid path; use a path such as /, /shop or /shop/logo.png, whose segments consist of "
          "letters, digits, '-', '_' and '.', and do not start with '.'"};
    const auto top = path.substr(0, path.find('/', 1));
    if (top == "/api" || top == "/healthz" || top == "/readyz" || top == "/metrics")
      throw std::invalid_argument{subject + top +
                                  " belongs to the built-in HTTP API; choose another path"};
    const auto is_printable = [](char c) { return c >= ' ' && c <= '~'; };
    if (file.content_type.empty() || !std::ranges::all_of(file.content_type, is_printable))
      throw std::invalid_argument{subject + "invalid content type; use a type such as text/html"};
  }
}

void validate_services(const app& application) {
  for (const auto& each : application.actors)
    if (each.connection && (each.name == http_key || each.name == "admin"))
      throw std::invalid_argument{"on_each_connection(): the key " + each.name +
                                  " belongs to the built-in HTTP server; choose another key"};
  for (const auto& each : callable_services(application)) {
    if (const auto valid = each.validate(); !valid) throw std::invalid_argument{valid.error().text};
    // Validate the merge rules even if the configured pattern never merges.
    (void)merge_plans_of(each, conflict_policy::newest);
  }
}

std::size_t rocks_partition_count(const cluster_config& config) {
  std::size_t count = 0;
  for (const auto& each : config.services)
    if (each.state == state_kind::rocksdb) count += each.partitions;
  return count;
}

status_extension status_extension_of(const app& application) {
  return [frontends = application.frontends, version = application.version](
             const node_context& node, message::NodeStatus::Builder status) {
    if (!version.empty()) status.setApplicationVersion(version);
    for (const auto& each : frontends)
      if (each->add_status) each->add_status(node, status);
  };
}

std::vector<app_actor> singletons_of(const app& application) {
  auto found = application.actors;
  std::erase_if(found, [](const app_actor& each) { return !each.is_singleton(); });
  return found;
}

std::vector<service> each_node_services(const app& application) {
  std::vector<service> services;
  for (const auto& each : application.actors)
    if (each.receiver && !each.is_singleton())
      services.push_back(describe_as_service(*each.receiver));
  return services;
}

std::vector<service> callable_services(const app& application) {
  auto services = application.services;
  for (const auto& each : application.actors)
    if (each.receiver) services.push_back(describe_as_service(*each.receiver));
  return services;
}

std::vector<service> reported_services(const app& application, const cluster_config& config) {
  auto services = application.services;
  for (const auto& each : singletons_of(application))
    services.push_back(describe_as_service(*each.receiver));
  for (const auto& each : config.services)
    if (each.addresses) services.emplace_back(leader_address_name(each.name));
  return services;
}

node_program make_program(const app& application, const cluster_config& config,
                          const vip_manager_factory& make_vip_manager,
                          const limits_adjuster& adjust_limits) {
  // Find the mistakes in the program here, before any node starts.
  const auto reported = reported_services(application, config);
  validate_unique_names(reported);
  validate_unique_names(callable_services(application));
  validate_services(application);
  validate_pages(application);
  validate_entities(application, config);
  const bool has_addresses = reported.size() > reported_services(application, {}).size();
  if (has_addresses && !make_vip_manager)
    throw std::invalid_argument{
        "a service has virtual addresses, but this program has no vip_manager_factory"};

  // A service with several partitions must be able to route each of its requests.
  std::vector<reported_service> names;
  for (const auto& each : reported) {
    names.push_back({each.name(), settings_of(config, each.name()).partitions});
    const auto* unroutable = names.back().partitions > 1 ? each.first_unroutable() : nullptr;
    if (unroutable != nullptr)
      throw std::invalid_argument{
          each.name() +
          " cannot have partitions: the service does not declare which records the request " +
          unroutable->request.getShortDisplayName().cStr() + " accesses; call declare_keys()"};
  }

  // Each node of the program starts from a copy of this plan.
  const node_plan shared{.application = application,
                         .config = std::make_shared<const cluster_config>(config),
                         .make_vip_manager = make_vip_manager,
                         .reported = std::move(names),
                         .adjust_limits = adjust_limits,
                         .schemas = std::make_shared<const program_schemas>(
                             describe_stored_types(application.services, application.version))};
  return [shared](caf::actor_system& system, const starting_node_ptr& node) {
    return start_node_actors(shared, system, node);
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
