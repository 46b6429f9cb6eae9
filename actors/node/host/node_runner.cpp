// run_owned_nodes(), at the end of the file, takes the nodes of this process through three phases:
//
// 1. node_runner::prepare() opens the resources of each node: host names, ports and the data
//    directory. An error here ends the start with its reason, before any actor runs.
// 2. node_runner::run() starts the actors, and blocks until they have exited.
// 3. run() then releases the resources.
//
// The *owner* is whoever runs the nodes: the command line, or an embedding program. An *assembly*
// supplies the parts of a node that depend on the program, and app_assembly is the one for an
// `app`. A node *needs a new start* if the cluster has other settings than those with which it was
// configured. The result is then `start_again_code`.

#include "actors/node/host/node_runner.hpp"

#include "actors/admin/http/admin_api.hpp"
#include "actors/admin/status/admin_actor.hpp"
#include "actors/cluster/metadata/metadata_group.hpp"
#include "actors/node/components.hpp"
#include "actors/node/host/name_waiter.hpp"
#include "actors/node/host/node_configuration.hpp"
#include "actors/node/host/shutdown_manager.hpp"
#include "actors/node/program.hpp"
#include "actors/node/vip_setup.hpp"
#include "actors/service_api/openapi.hpp"
#include "runtime/config_file/command_line.hpp"
#include "runtime/config_file/node_validator.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/transport/socket.hpp"
#include "runtime/live/cores.hpp"
#include "runtime/live/live_node.hpp"
#include "runtime/live/memory/live_memory_probe.hpp"
#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/live/net/http/http_server.hpp"
#include "runtime/live/net/join/join_client.hpp"
#include "runtime/live/posix/live_crash_recorder.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/node/settings/node_settings.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <cmath>
#include <deque>
#include <filesystem>
#include <map>
#include <unistd.h>
#include <utility>

namespace understudy {

namespace {

/// The parts of a node that runs an `app`.
class app_assembly final : public node_assembly {
 public:
  app_assembly(app application, const cluster_config& config, const node_config& local,
               const start_plan& plan, const run_options& options)
      : application_(std::move(application)),
        config_(config),
        local_(local),
        plan_(plan),
        options_(options) {}

  /// Sets the node's limits, and checks that the frontend ports are available before any actor
  /// starts. A frontend actor binds its own port, so the supervisor would otherwise keep retrying
  /// an error that only the operator can fix.
  status open_sockets(live_node_options& options) override {
    if (auto supported = validate_components(config_); !supported) return supported;
    if (auto limited = apply_limits(options); !limited) return limited;
    options.threads = own_threads();
    options.plan = plan_;
    for (const auto& [key, address] : local_.frontends) {
      if (key == http_key) continue;  // node_runner::prepare() has bound this port already.
      if (auto available = listen_on_all(address, key); !available) return available.error();
    }
    return done{};
  }

  status prepare(const node_ptr& node) override {
    // Refuse a directory that contradicts the configuration before any actor opens it.
    if (auto valid = validate_data_directory(config_, *node->ports.disk); !valid) return valid;
    if (auto published = metadata::publish_first_view(*node, config_); !published) return published;
    if (const auto& settings = node->access.settings)
      prepare_changes(*settings, application_, options_);
    if (!application_.pages.empty() && !local_.frontends.contains(http_key) && !local_.is_witness)
      node->ports.log->write(severity::warning, "pages_not_served",
                             {{"reason",
                               "this program has pages, which only the port http serves; add http "
                               "= \"HOST:PORT\" to [[node]] " +
                                   local_.name}});

    // Open the interfaces now, so that a missing capability ends the start with its reason.
    for (const auto& service : config_.services) {
      if (!service.addresses) continue;
      auto vip = open_vip_manager(*node, {local_.interface, service.addresses->addresses,
                                          service.addresses->kernel_lifetime_s});
      if (!vip) return vip.error();
      vip_managers_[service.name] = *vip;
    }
    return done{};
  }

  caf::actor start(caf::actor_system& system, const starting_node_ptr& node) override {
    node->accepted_schema_change = options_.accepted_schema_change;
    const auto make_vip_manager = [managers = vip_managers_](const node_ptr&,
                                                             const std::string& service) {
      return managers.at(service);
    };
    return make_program(application_, config_, make_vip_manager)(system, node);
  }

  std::shared_ptr<admin_api> make_api(const node_ptr& node) override {
    auto api = std::make_shared<admin_api>(node, reported_services(application_, config_),
                                           config_.services, status_extension_of(application_),
                                           each_node_services(application_));

    // Beside the API, the node serves its OpenAPI document and the program's pages.
    api->add_page(
        std::string{openapi_path},
        {200, openapi_document(application_.name, application_.version,
                               callable_services(application_), each_node_services(application_))});
    for (const auto& [path, file] : application_.pages)
      api->add_page(path, {200,
                           file.body,
                           file.content_type,
                           {{"Cache-Control", "no-cache"}, {"X-Content-Type-Options", "nosniff"}}});
    return api;
  }

  unsigned http_threads() const override { return http_threads_of(local_); }

  /// Only the program's own CAF actors need worker threads. A program without any gets threads only
  /// if the configuration asks for them.
  unsigned threads() const override {
    const auto needs_workers = [](const app_actor& each) {
      return each.receiver && each.receiver->is_caf_actor;
    };
    return std::ranges::any_of(application_.actors, needs_workers) ? own_threads() : local_.threads;
  }

 private:
  unsigned own_threads() const {
    if (local_.threads != 0) return local_.threads;
    // By default, the nodes and processes of one machine share its cores evenly.
    return static_cast<unsigned>(
        std::ceil(cores_ / static_cast<double>(sharing_nodes() * options_.processes)));
  }

  /// Returns the number of nodes that share the cgroup of this process, apart from `--processes`.
  std::size_t sharing_nodes() const {
    // The command `cluster`, which passes `ready_fd`, starts all nodes in its own cgroup.
    const bool is_in_cluster_command = options_.ready_fd >= 0 && options_.process < 0;
    return is_in_cluster_command || options_.node.empty() ? config_.nodes.size() : 1;
  }

  unsigned http_threads_of(const node_config& node) const {
    if (node.http_threads != 0) return node.http_threads;
    return !serves_http(node) ? 1
                              : default_http_threads(cores_, sharing_nodes() * options_.processes);
  }

  /// Plans the process's file descriptors, and gives the node its memory limit.
  status apply_limits(live_node_options& options) const {
    // The limit on descriptors is one for the whole process, so the demand covers all its nodes.
    const auto process_nodes = options_.node.empty() ? config_.nodes.size() : 1;
    descriptor_demand demand{.process_nodes = process_nodes,
                             .cluster_nodes = config_.nodes.size(),
                             .rocks_partitions = rocks_partition_count(config_),
                             .frontends = 0,
                             .uses_tls = config_.uses_tls(),
                             .may_grow = !options_.node.empty()};
    for (const auto& each : config_.nodes) {
      demand.frontends =
          std::max(demand.frontends, each.frontends.size() - each.frontends.count(http_key));
      if (options_.node.empty() || each.name == local_.name)
        demand.http_threads = std::max<std::size_t>(demand.http_threads, http_threads_of(each));
    }
    for (const auto& each : application_.services) {
      const auto* settings = config_.find_service(each.name());
      demand.partitions += settings != nullptr ? settings->partitions : 1;
    }
    const auto& embedding = options_.embedding;
    const auto budget =
        plan_descriptors(embedding ? embedding->descriptors_max : descriptor_limit(), demand);
    if (!budget && embedding)
      return failure{errc::invalid_config, "descriptors_max is too small: " + budget.error().text};
    if (!budget) return budget.error();
    set_process_descriptor_budget(*budget);

    // The nodes and processes that share the memory get equal parts.
    const auto limit = node_memory_limit(local_.memory_max, available_memory(), sharing_nodes()) /
                       options_.processes;
    if (options_.processes > 1 && limit < memory_max_bytes_min)
      return failure{
          errc::invalid_config,
          fmt::format("each of the {} processes would get {} of memory, but needs {}; raise "
                      "memory_max or the container's limit, or use fewer processes",
                      options_.processes, mebibytes_text(limit),
                      mebibytes_text(memory_max_bytes_min))};
    if (auto fits = check_replicas_fit(limit); !fits) return fits;
    options.memory = std::make_shared<memory_limit>(
        local_.name,
        embedding ? make_record_memory_probe(limit) : make_live_memory_probe(limit, process_nodes));
    // The limit of an embedded node says nothing about the rest of its process.
    const auto process_limit = embedding ? available_memory() : limit * process_nodes;
    options.process_memory = make_memory_gauge(process_limit);
    live_crash_recorder::set_memory_limit(process_limit);
    return done{};
  }

  /// Fails if the replicas that the configuration gives this node need more than `limit` bytes.
  status check_replicas_fit(std::uint64_t limit) const {
    const auto nodes = config_.nodes.size();

    // A service on all nodes always counts. One with a replication factor counts only at the first
    // start. Later, the planner gives the node only what fits, and may have moved replicas to nodes
    // that the configuration does not list.
    std::error_code ignored;
    const bool is_founding =
        !std::filesystem::exists(std::filesystem::path{local_.data} / view_file, ignored);
    std::size_t count = 0;
    for (const auto& each : application_.services) {
      const auto* settings = config_.find_service(each.name());
      if (settings == nullptr) continue;
      if (settings->replicas != 0 && !is_founding) continue;
      // Assume that the replicas are spread evenly. A factor of 0 means a replica on each node.
      const auto copies =
          settings->replicas == 0 ? nodes : std::min<std::size_t>(settings->replicas, nodes);
      count += settings->partitions * copies / nodes;
    }

    // A further thread keeps about 1 MiB for its stack and the pages of its allocator. Only half of
    // a small limit is outside the headroom, so the limit must grow by twice that.
    constexpr std::uint64_t limit_bytes_per_thread = 2u << 20;
    const std::uint64_t further_threads = http_threads() - 1;
    const auto needed = rules::memory_limit_min(count) + further_threads * limit_bytes_per_thread;
    if (count == 0 || local_.is_witness || limit >= needed) return done{};
    return failure{
        errc::invalid_config,
        fmt::format(
            "the {} partitions of node {} need {} of memory before any record, and the "
            "node has {}; raise memory_max or the container's limit, or use fewer partitions{}",
            count, local_.name, mebibytes_text(needed), mebibytes_text(limit),
            further_threads > 0 ? " or http_threads" : "")};
  }

  const app application_;
  const cluster_config& config_;
  const node_config& local_;
  const start_plan& plan_;
  const run_options& options_;
  const double cores_ = available_cores();
  std::map<std::string, std::shared_ptr<vip_manager>> vip_managers_;  ///< Keyed by service name.
};

/// The objects of one node of this process.
struct running_node {
  std::unique_ptr<http_server> http;
  std::unique_ptr<live_node> live;
  std::unique_ptr<node_assembly> assembly;
  bool up = false;  ///< True once all_up() has logged that the node is up.

  const node_context& node() const { return *live->node(); }
  bool needs_new_start() const {
    return node().access.settings && node().access.settings->current()->needs_new_start;
  }
};

/// Prepares a stopped node for a start with the cluster's settings.
///
/// The node has run with the settings of its file, and may have created directories for another
/// pattern or partition count than the cluster has. Their replicas never found a group. The
/// directories would block the next start, so they are renamed.
void prepare_new_start(const node_context& node, const cluster_config& started) {
  const auto cluster = node.access.settings->current();
  node.ports.log->write(
      severity::event,
      fmt::format("{} starts again with the cluster's settings, from which {} differs in {}",
                  node.name, started.file, fmt::join(cluster->restart_keys, ", ")));
  for (const auto& each : started.services) {
    if (!needs_new_files(each, cluster->parsed)) continue;
    const auto path = node.ports.disk->real_path(traits_of(each.replication).directory(each.name));
    std::error_code ignored;  // The next start reports a directory that is still there.
    std::filesystem::rename(path, fmt::format("{}.unused-{}", path, node.ports.clock->wall_ms()),
                            ignored);
  }
}

/// Starts the nodes of this process and runs until all nodes have exited.
class node_runner {
 public:
  node_runner(node_owner& owner, const cluster_config& config, const run_options& options,
              unsigned threads)
      : config_(config),
        options_(options),
        shutdown_(owner),
        system_(!options.embedding, threads,
                [this](std::size_t count) { report_abandoned(count); }) {}

  /// Opens the resources of `node`. Returns false if the owner has cancelled the start.
  result<bool> prepare(const node_config& node, std::unique_ptr<node_assembly> assembly);
  int run();

 private:
  void start(running_node& n);
  bool all_up();
  bool awaits_auto_init(const node_context& node) const;
  void report_abandoned(std::size_t actor_count) const;

  const cluster_config& config_;
  const run_options& options_;
  shutdown_manager shutdown_;
  std::shared_ptr<log_sink> log_;  ///< Of the last started node. Outlives the system.
  live_system system_;
  std::shared_ptr<local_network> local_ = std::make_shared<local_network>();
  std::deque<running_node> nodes_;
  const std::chrono::steady_clock::time_point started_at_ = std::chrono::steady_clock::now();
};

result<bool> node_runner::prepare(const node_config& node,
                                  std::unique_ptr<node_assembly> assembly) {
  running_node n;
  n.assembly = std::move(assembly);
  live_node_options options;
  options.style = {options_.log.json, options_.log.level, node.name, options_.log.on_line};
  if (options_.embedding) {
    options.on_stall = options_.embedding->on_stall;
    options.records_crashes = options_.embedding->records_crashes;
  }
  // Nodes of one process talk to each other without sockets.
  if (options_.node.empty()) options.local = local_;

  // Wait until the host names resolve, which the owner may cancel.
  auto resolved = name_waiter{config_, node, options.style, system_, shutdown_}.wait(
      !options.local, n.assembly->required_peers());
  if (!resolved || !*resolved) return resolved;

  // A single node with `auto_init` must not found a second cluster beside one that has grown.
  if (!options.local && config_.auto_init && config_.nodes.size() == 1) {
    const auto found = find_grown_cluster(config_, node, shutdown_.owner().request_descriptor());
    if (!found) return found.error();
    if (shutdown_.is_cancelled_within({})) return false;
  }

  // Bind all ports before any actor starts, so that a port in use is an error of the start.
  if (serves_http(node)) {
    auto bound = bind_http_ports(config_, node);
    if (!bound) return bound.error();
    n.http = std::move(*bound);
  }
  if (auto opened = n.assembly->open_sockets(options); !opened) return opened.error();
  auto live = make_live_node(system_, config_, node, options);
  if (!live) return live.error();
  n.live = std::move(*live);
  n.node().departure->gives_notice = options_.stop_wait_seconds > 0;
  if (const auto& settings = n.node().access.settings)
    settings->start_again = shutdown_.restart_trigger();
  // A node whose stored settings require a new start will not run with this configuration.
  if (!n.needs_new_start())
    if (auto prepared = n.assembly->prepare(n.live->node()); !prepared) return prepared.error();
  nodes_.push_back(std::move(n));
  return true;
}

void node_runner::start(running_node& n) {
  log_ = n.node().ports.log;
  shutdown_.add(n.live->node(), n.assembly->start(system_.actors(), n.live->starting_node()));
  shutdown_.owner().on_actors_started(*n.assembly, n.live->node());
  if (!n.http) return;
  auto api = n.assembly->make_api(n.live->node());
  n.http->serve([api](http_request&& request,
                      const http_reply& reply) { api->handle(std::move(request), reply); },
                {}, n.live->node(), n.assembly->http_threads());
}

int node_runner::run() {
  // If a node needs a new start already, no actor starts, and the caller tries again.
  auto code = start_again_code;
  if (std::ranges::none_of(nodes_, &running_node::needs_new_start)) {
    for (auto& n : nodes_) start(n);

    // Once the node has waited for the others, it closes its idle connections. A client that
    // returned to one of them would meet a stopped node.
    const auto is_starting = [this] { return !all_up(); };
    const auto close_idle_connections = [&http = nodes_.front().http] {
      if (http) http->close_idle();
    };
    code = shutdown_.wait(is_starting, close_idle_connections);
    shutdown_.owner().on_actors_exited();
  }

  // Stop the HTTP threads first, because they use the node.
  for (auto& n : nodes_) {
    n.http.reset();
    n.assembly.reset();
    n.live->stop();
    if (n.needs_new_start()) prepare_new_start(n.node(), config_);
  }
  return code;
}

void node_runner::report_abandoned(std::size_t actor_count) const {
  if (!log_) return;
  log_->write(severity::event,
              fmt::format("the node has stopped, and leaves behind the CAF actors that still run: "
                          "{}; spawn the children of an actor with caf::linked",
                          actor_count));
}

/// Returns true once every node is up, and then tells the owner. Logs each node as it comes up. A
/// node is up when the admin actor, which starts last, is registered.
bool node_runner::all_up() {
  bool all = true;
  for (auto& n : nodes_) {
    if (!n.up && n.node().registry->find(admin_key())) {
      n.up = true;
      n.node().ports.log->write(severity::event,
                                n.node().name + " is up, process " + std::to_string(getpid()));
    }
    all = all && n.up && !awaits_auto_init(n.node());
  }
  if (all) shutdown_.owner().on_up();
  return all;
}

/// Returns true while the report that `node` is up should wait for the node's first view.
///
/// Scripts send their requests as soon as the command `cluster` reports that every node is up, and
/// a node refuses requests until it has a view. The wait is short, in case no view ever comes.
bool node_runner::awaits_auto_init(const node_context& node) const {
  return options_.ready_fd >= 0 && config_.auto_init && node.view()->is_provisional &&
         std::chrono::steady_clock::now() - started_at_ < node.timing.request_timeout;
}

}  // namespace

result<int> run_owned_nodes(node_owner& owner, const assembly_factory& assemble,
                            const cluster_config& config, const run_options& options) {
  // The nodes share one actor system, which gets the threads of all of them.
  std::vector<std::pair<const node_config&, std::unique_ptr<node_assembly>>> own;
  unsigned threads = 0;
  for (const auto& node : config.nodes) {
    if (!options.node.empty() && node.name != options.node) continue;
    auto assembly = assemble(node);
    threads += assembly->threads();
    own.emplace_back(node, std::move(assembly));
  }

  // Prepare all nodes before the first one starts.
  node_runner runner{owner, config, options, threads};
  for (auto& [node, assembly] : own) {
    const auto prepared = runner.prepare(node, std::move(assembly));
    if (!prepared)
      return failure{prepared.error().code, "node " + node.name + ": " + prepared.error().text};
    if (!*prepared) return exit_ok;
  }
  return runner.run();
}

assembly_factory assemble_app(const app_factory& make_app, const cluster_config& config,
                              const start_plan& plan, const run_options& options) {
  return [&](const node_config& node) {
    return std::make_unique<app_assembly>(make_app(), config, node, plan, options);
  };
}

}  // namespace understudy
