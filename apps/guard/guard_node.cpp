// One node of `guard`. The framework's `run` subcommand starts and stops the node.
#include "actors/admin/dashboard/dashboard_actor.hpp"
#include "actors/admin/status/admin_actor.hpp"
#include "actors/client/service_client.hpp"
#include "actors/failover/active_passive/role_supervisor.hpp"
#include "actors/failover/active_passive/roles.hpp"
#include "actors/node/cluster_id_actor.hpp"
#include "actors/node/vip_setup.hpp"
#include "apps/cli/launcher/process_owner.hpp"
#include "apps/guard/commands.hpp"
#include "apps/guard/datagram_network.hpp"
#include "apps/guard/hook_commands.hpp"
#include "apps/guard/key_exchange.hpp"
#include "apps/guard/no_addresses.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/live/file_modes.hpp"
#include "runtime/live/probes/live_prober.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <caf/actor_system.hpp>

#include <mutex>
#include <utility>

namespace guard {

namespace {

namespace ap = understudy::active_passive;
using understudy::node_ptr;

/// Sends `command` to the node's role supervisor. Returns false if that actor is not running.
template <class Command>
bool post_to_group(const node_ptr& node, Command command) {
  const auto supervisor = node->registry->find(understudy::replica_key(group_name));
  if (supervisor) understudy::post(supervisor, std::move(command));
  return static_cast<bool>(supervisor);
}

/// Owns the resources of guard's actors: the UDP sockets, the manager that adds and removes the
/// virtual IPs, and the executor for the user's hook commands.
class guard_node final : public understudy::node_assembly {
 public:
  guard_node(const config& settings, const std::string& name)
      : settings_(settings),
        name_(name),
        local_(settings.nodes.at(name)),
        listeners_(local_.paths),
        hooks_(std::make_shared<hook_commands>(settings, name)) {
    listeners_.front() = understudy::listen_endpoint(*settings.cluster.find_node(name));
    // A witness never holds the virtual IPs and therefore needs no health checks.
    if (local_.witness) settings_.checks.clear();
  }

  ~guard_node() override {
    if (keys_) keys_->stop();
    if (network_) network_->stop();
    vip_.reset();
    hooks_->finish();
  }

  // A node that cannot resolve a running peer would not hear the peer, and both would be active.
  std::vector<understudy::endpoint> required_peers() const override {
    std::vector<understudy::endpoint> peers;
    for (const auto& [other, peer_settings] : settings_.nodes)
      if (other != name_)
        peers.insert(peers.end(), peer_settings.paths.begin(), peer_settings.paths.end());
    return peers;
  }

  understudy::status open_sockets(understudy::live_node_options& options) override {
    std::vector<understudy::datagram_path> paths;
    for (std::size_t i = 0; i < local_.paths.size(); ++i) {
      understudy::datagram_path path{listeners_[i], {}};
      for (const auto& [other, peer_settings] : settings_.nodes)
        if (other != name_ && i < peer_settings.paths.size())
          path.peers[understudy::node_id_of(other)] = peer_settings.paths[i];
      paths.push_back(std::move(path));
    }
    if (settings_.cluster.uses_tls())
      if (auto listening = open_key_exchange(); !listening) return listening;
    auto opened = understudy::datagram_network::open(paths, keys_);
    if (!opened) return opened.error();
    options.network = network_ = *opened;
    return understudy::done{};
  }

  understudy::status prepare(const node_ptr& node) override {
    for (const auto& file : program_files_of(settings_))
      understudy::check_program_file(*node->ports.log, file);
    if (local_.witness) return understudy::done{};
    if (local_.interface.empty()) {
      vip_ = std::make_shared<no_addresses>();
      return understudy::done{};
    }
    auto opened = understudy::open_vip_manager(
        *node, {local_.interface, settings_.addresses, settings_.kernel_lifetime_s});
    if (!opened) return opened.error();
    vip_ = *opened;
    return understudy::done{};
  }

  caf::actor start(caf::actor_system& system, const understudy::starting_node_ptr& node) override {
    // Anybody can forge "port unreachable". Only a lease keeps such a forgery from making two nodes
    // active, so with TLS and without a lease, a takeover waits for the heartbeat timeout.
    const bool trusts_icmp = !keys_ || settings_.safety == ap::safety::lease;
    network_->start(node, [node, trusts_icmp](understudy::node_id peer) {
      if (trusts_icmp) post_to_group(node, ap::peer_connection_refused{peer});
    });
    if (keys_)
      keys_->start(node, settings_.timing.heartbeat_timeout(),
                   [this, node](const auto& state) { on_startup_changed(*node, state); });
    return understudy::spawn_supervisor(system, node, root_spec(node), root_children_).root;
  }

  std::shared_ptr<understudy::admin_api> make_api(const node_ptr& node) override {
    auto api =
        std::make_shared<understudy::admin_api>(node, std::vector{understudy::service{group_name}});
    api->add_action("/api/v1/handover",
                    [node] { return post_to_group(node, ap::handover_command{}); });
    api->add_action("/api/v1/takeover",
                    [node] { return post_to_group(node, ap::takeover_command{}); });
    api->add_action("/api/v1/takeover/without-fence",
                    [node] { return post_to_group(node, ap::takeover_command{true}); });
    api->add_action("/api/v1/maintenance/on",
                    [node] { return post_to_group(node, ap::maintenance_changed{true}); });
    api->add_action("/api/v1/maintenance/off",
                    [node] { return post_to_group(node, ap::maintenance_changed{false}); });
    return api;
  }

 private:
  understudy::status open_key_exchange() {
    std::vector<understudy::key_exchange_peer> peers;
    for (const auto& other : settings_.cluster.nodes)
      if (other.name != name_)
        peers.push_back({other.name, understudy::node_certificate_name(settings_.cluster, other),
                         settings_.nodes.at(other.name).paths});
    auto opened = understudy::key_exchange::open(understudy::node_id_of(name_), listeners_, peers);
    if (!opened) return opened.error();
    keys_ = *opened;
    selection_ = {false, std::string{understudy::key_exchange::waiting_for_keys}};
    return understudy::done{};
  }

  /// Keeps the node from taking the addresses until the node can verify every running peer.
  void on_startup_changed(const understudy::node_context& node,
                          const understudy::key_exchange::startup_state& state) {
    using phase = understudy::key_exchange::startup_phase;
    if (state.phase == phase::failing)
      node.ports.log->write(understudy::severity::event, std::string{group_name} + ": " + name_ +
                                                             " takes no address: " + state.reason);
    std::lock_guard lock{selection_mutex_};
    selection_ = {state.phase == phase::complete, state.reason};
    understudy::post(role_supervisor_, ap::selection_changed{selection_});
  }

  caf::actor start_role_supervisor(caf::actor_system& system, const node_ptr& node,
                                   ap::group group) {
    std::lock_guard lock{selection_mutex_};
    group.vip = vip_;
    group.initial_selection = selection_;
    return role_supervisor_ = ap::spawn_role_supervisor(system, node, std::move(group));
  }

  ap::group make_group() const {
    ap::group result;
    result.name = group_name;
    result.safety = settings_.safety;
    result.timing = settings_.timing;
    result.priority = local_.priority;
    result.preempt = settings_.preempt;
    result.witness = local_.witness;
    for (const auto& [name, other] : settings_.nodes)
      if (other.witness) result.witnesses.push_back(understudy::node_id_of(name));
    result.node_table = node_table_;
    return result;
  }

  understudy::dashboard_settings make_dashboard() const {
    understudy::dashboard_settings result{layout_of(settings_), settings_.cluster.uses_tls()};
    result.node_table = node_table_;
    result.root_supervisor = root_children_;
    return result;
  }

  /// Describes the supervisor of the actors that run the user's hook commands, check health, change
  /// the failover role, keep the cluster id and serve the admin API.
  understudy::supervisor_spec root_spec(const node_ptr& node) {
    understudy::supervisor_spec spec;
    spec.name = "node " + name_;
    spec.strategy = understudy::strategy::rest_for_one;
    spec.children = ap::guarded_group_children(
        node, make_group(),
        {settings_.checks, prober_, hooks_->configured(), settings_.hooks.timeout, hooks_},
        [this, node](caf::actor_system& system, ap::group group) {
          return start_role_supervisor(system, node, std::move(group));
        });
    spec.children.push_back({.name = "cluster id", .start = [node](caf::actor_system& system) {
                               return understudy::spawn_cluster_id_actor(system, node);
                             }});
    spec.children.push_back({.name = "dashboard", .start = [this, node](caf::actor_system& system) {
                               return understudy::spawn_dashboard(system, node, make_dashboard());
                             }});
    spec.children.push_back({.name = "admin", .start = [this, node](caf::actor_system& system) {
                               return understudy::spawn_admin(
                                   system, node, {understudy::reported_service{group_name}},
                                   node_table_);
                             }});
    return spec;
  }

  config settings_;
  const std::string name_;
  const node_settings local_;
  std::vector<understudy::endpoint> listeners_;  ///< The local endpoint of each path.
  std::shared_ptr<understudy::datagram_network> network_;
  std::shared_ptr<understudy::key_exchange> keys_;  ///< Null without TLS.
  std::mutex selection_mutex_;
  /// Whether the key exchange lets this node take over. Guarded by `selection_mutex_`.
  ap::selection selection_;
  caf::actor role_supervisor_;  ///< Guarded by `selection_mutex_`.
  /// Adds and removes the virtual IPs. Null on a witness, which never becomes active.
  std::shared_ptr<understudy::vip_manager> vip_;
  std::shared_ptr<hook_commands> hooks_;
  std::shared_ptr<understudy::prober> prober_ = std::make_shared<understudy::live_prober>();
  std::shared_ptr<understudy::node_status_table> node_table_ =
      std::make_shared<understudy::node_status_table>();
  std::shared_ptr<understudy::child_registry> root_children_ =
      std::make_shared<understudy::child_registry>();
};

}  // namespace

int run(const config& settings, const understudy::run_options& options) {
  const auto assemble = [&](const understudy::node_config& node) {
    return std::make_unique<guard_node>(settings, node.name);
  };
  return understudy::run_assembled_nodes(assemble, settings.cluster, options);
}

}  // namespace guard
