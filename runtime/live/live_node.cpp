#include "runtime/live/live_node.hpp"

#include "runtime/caf/call_on_loop.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/config/program_state.hpp"
#include "runtime/live/file_modes.hpp"
#include "runtime/live/live_executor.hpp"
#include "runtime/live/net/datagrams/live_busy_heartbeat.hpp"
#include "runtime/live/net/http/curl_transport.hpp"
#include "runtime/live/net/links/dialer.hpp"
#include "runtime/live/net/links/link_broker.hpp"
#include "runtime/live/net/live_sockets.hpp"
#include "runtime/live/net/tls/certificate_monitor.hpp"
#include "runtime/live/posix/live_clock.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/live/posix/live_random.hpp"
#include "runtime/live/posix/live_thread_clocks.hpp"
#include "runtime/live/users_file.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/cluster/node_contact.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "runtime/node/telemetry/telemetry.hpp"
#include "runtime/storage/state/keyed_hash.hpp"

#include <caf/actor_system.hpp>
#include <caf/io/middleman.hpp>
#include <caf/scoped_actor.hpp>
#include <caf/send.hpp>

#include <algorithm>
#include <condition_variable>

namespace understudy {

namespace {

/// Returns the nodes of the configuration file, sorted by name.
std::vector<peer> nodes_of(const cluster_config& cluster) {
  std::vector<peer> nodes;
  for (const auto& each : cluster.nodes) nodes.push_back(configured_peer(each));
  std::ranges::sort(nodes, {}, &peer::name);
  return nodes;
}

/// Starts a thread that calls `step` every `interval`.
std::jthread start_periodic_thread(duration interval, std::function<void()> step) {
  return std::jthread{[interval, step = std::move(step)](const std::stop_token& stop) {
    std::mutex mutex;
    std::unique_lock lock{mutex};
    std::condition_variable_any timer;
    // Nobody notifies the variable. It only provides a sleep that a stop request interrupts.
    const auto is_stopped = [&] { return stop.stop_requested(); };
    while (!timer.wait_for(lock, stop, interval, is_stopped)) step();
  }};
}

/// Tells `context` what the data directory knows: the two ids and the distrusted addresses.
void load_stored_identity(node_context& context, live_disk& disk, const cluster_config& cluster) {
  context.identity->set_id(load_cluster_id(disk));
  context.observed->distrusted =
      std::make_shared<distrusted_addresses>(disk, cluster, context.name);
  // A node with a full disk must still start. The view agent repeats a failed write.
  (void)context.observed->distrusted->follow(disk, *context.view());
  context.identity->set_directory_id(open_directory_id(disk, *context.ports.random));
}

}  // namespace

live_node::live_node(live_system& system) : system_(system) {}

live_node::~live_node() {
  stop();
}

void live_node::stop() {
  // Assigning an empty thread stops and joins the running one.
  users_reloader_ = {};
  watchdog_ = {};
  if (local_ && node_) local_->leave(node_->id);
  local_.reset();
  certificate_reloader_ = {};

  // The broker sends its last frames when it exits, and uses the I/O thread until then.
  if (links_) {
    caf::anon_send_exit(links_, caf::exit_reason::user_shutdown);
    caf::scoped_actor self{system_.actors()};
    self->wait_for(links_);
    links_ = nullptr;
  }
  if (heartbeat_) heartbeat_->stop();  // After the link broker, which calls the heartbeat.
  io_.reset();

  // Release the executor and the disk explicitly, because a pending timer may keep the node's
  // context alive for a while.
  if (executor_) executor_->finish();
  if (disk_) disk_->release();
}

/// Runs the stall detector on a node whose busy heartbeat has no thread that would do so.
void live_node::start_watchdog() {
  watchdog_ = start_periodic_thread(stall_detector::check_interval,
                                    [this] { heartbeat_->check_stalls(*node_); });
}

/// Binds the node's address, and starts the busy heartbeat and the link broker on it.
status live_node::start_links(const cluster_config& cluster, const node_config& self_config) {
  auto bound = listen_endpoint(self_config);
  auto listeners = listen_on_all(bound, self_config.listen.port != 0 ? "listen" : "address");
  if (!listeners) return listeners.error();
  bound.port = bound_port(listeners->front());

  // The busy heartbeat uses the same port with UDP. The node can work without it.
  auto network = std::dynamic_pointer_cast<link_network>(node_->ports.network);
  const auto heartbeat_started =
      heartbeat_->start(node_, bound,
                        {[items = executor_] { return items->is_running_inline(); },
                         [network](node_id to) {
                           const auto* out = network->find(to);
                           return out == nullptr ? std::size_t{0} : out->inflight_bytes();
                         }});
  if (!heartbeat_started) {
    node_->ports.log->write(severity::warning, "busy_heartbeat_disabled",
                            {{"reason", heartbeat_started.error().text}});
    start_watchdog();
  }

  auto setup = std::make_shared<link_setup>();
  setup->node = node_;
  setup->cluster = cluster;
  setup->network = network;
  setup->listeners = std::move(*listeners);
  setup->address = self_config.address;
  setup->heartbeat = heartbeat_;
  setup->dialing.local = local_addresses_of(setup->listeners);
  io_ = std::make_unique<io_thread>();
  setup->io = io_.get();

  // Spawn the broker on the event loop, which polls its sockets.
  auto& backend = system_.actors().middleman().backend();
  caf::actor_config config{&backend};
  links_ = system_.actors().spawn_class<link_broker, caf::no_spawn_options>(config, setup);
  return done{};
}

/// Gives `context` its users and shared settings.
status live_node::follow_settings(node_context& context, const cluster_config& cluster,
                                  const start_plan& plan) {
  context.access.users =
      std::make_shared<user_directory>(context.ports.clock, context.ports.log, context.metrics);

  // With shared settings, the users come from the cluster view.
  if (!origin_of(cluster).settings.empty()) {
    context.access.settings = std::make_shared<node_settings>(
        cluster, plan, load_repair(*disk_), context.access.users, context.ports.log);
    if (context.view()->generation() > 0) context.access.settings->follow(*context.view());
    return done{};
  }

  // Otherwise, they come from the users file, if there is one.
  context.access.users->replace(user_table{anonymous_role_of(cluster)});
  const auto file = std::make_shared<users_file>(cluster, context);
  if (cluster.users.empty()) return done{};
  if (auto loaded = file->load(); !loaded) return loaded;
  // On a thread of its own, so that a slow file system delays no actor.
  users_reloader_ = start_periodic_thread(std::chrono::seconds{1}, [file] { file->reload(); });
  return done{};
}

/// Gives `context` the network that `options` select.
status live_node::connect(node_context& context, const cluster_config& cluster,
                          const node_config& self_config, const live_node_options& options) {
  if (options.network && !options.local) {
    context.ports.network = options.network;
    return done{};
  }

  const auto recorder = std::make_shared<live_crash_recorder>(
      context.id, context.incarnation, disk_->real_path(crash_file_name), options.records_crashes);
  context.ports.crash_recorder = recorder;
  heartbeat_ =
      std::make_shared<live_busy_heartbeat>(recorder, options.on_stall, options.process_memory);
  context.ports.busy_heartbeat = heartbeat_;
  if (!options.local) {
    context.ports.network = std::make_shared<link_network>(context, cluster.link);
    return start_links(cluster, self_config);
  }

  // Nodes in one process send no datagrams, but a stalled event loop must still be detected.
  local_ = options.local;
  context.ports.network = local_;
  start_watchdog();
  local_->join(node_);
  return done{};
}

result<std::unique_ptr<live_node>> make_live_node(live_system& system,
                                                  const cluster_config& cluster,
                                                  const node_config& self_config,
                                                  live_node_options options) {
  // Check the certificates first, so that a mistake there leaves the data directory untouched.
  std::shared_ptr<certificate_store> certificates;
  if (!self_config.tls.empty()) {
    auto opened =
        certificate_store::open(self_config.tls, node_certificate_name(cluster, self_config));
    if (!opened) return opened.error();
    certificates = *opened;
  }
  auto disk = live_disk::open_directory(self_config.data);
  if (!disk) return disk.error();
  if (auto claimed = claim_directory(**disk, cluster.name, self_config.name); !claimed)
    return claimed.error();
  if (options.style.node.empty()) options.style.node = self_config.name;

  // A generator of its own, because clients see numbers from the node's generator.
  live_random secrets;
  seed_keyed_hash(secrets);

  // Create the ports. From here on, the destructor of `live` cleans up after a failure.
  std::unique_ptr<live_node> live{new live_node{system}};
  const auto context = live->starting_node_;
  context->ports.clock = std::make_shared<live_clock>(system.actors());
  context->ports.random = std::make_shared<live_random>();
  context->ports.http = std::make_shared<curl_transport>();
  live->executor_ = std::make_shared<live_executor>();
  live->executor_->set_threads(options.threads);
  context->ports.executor = live->executor_;
  context->ports.log = options.log ? options.log
                                   : std::make_shared<live_log_sink>(
                                         options.style, self_config.audit_file, context->metrics);
  live->disk_ = *disk;
  context->ports.disk = live->disk_;

  // Describe the node and its cluster.
  context->cluster = cluster.name;
  context->name = self_config.name;
  if (const char* machine = find_variable("UNDERSTUDY_MACHINE")) context->machine = machine;
  context->id = node_id_of(self_config.name);
  // A random, nonzero id for this start of the node.
  context->incarnation = context->ports.random->next() | 1;
  context->views->publish({.nodes = nodes_of(cluster)});
  // The first Hello must already follow the stored view. The program reports a damaged file.
  if (auto stored = load_view(**disk); stored) context->views->publish(std::move(*stored));
  context->timing = cluster.timing;

  // From here on, the telemetry also records the log.
  context->telemetry = std::make_shared<telemetry>(context->ports.clock, context->metrics);
  context->ports.log = make_recording_sink(context->ports.log, context->telemetry);
  check_secret_files(*context->ports.log, cluster, self_config);
  live->disk_->measure_syncs(*context->metrics);
  load_stored_identity(*context, **disk, cluster);

  context->ports.loop = system.loop();
  context->ports.sockets = std::make_shared<live_sockets>(context);
  context->ports.threads = std::make_shared<live_thread_clocks>();
  call_on_loop(*context->ports.loop,
               [all = context->ports.threads] { all->add_this_thread("event_loop"); });
  if (options.memory) context->memory = options.memory;
  context->access.certificates = certificates;

  // Connect last, because a peer's handshake may arrive at once, and reads the whole context.
  if (auto followed = live->follow_settings(*context, cluster, options.plan); !followed)
    return followed.error();
  if (auto connected = live->connect(*context, cluster, self_config, options); !connected)
    return connected.error();
  if (!certificates) return live;
  const auto monitor = std::make_shared<certificate_monitor>(context, certificates);
  live->certificate_reloader_ =
      start_periodic_thread(std::chrono::seconds{1}, [monitor] { monitor->check(); });
  return live;
}

}  // namespace understudy
