#include "apps/guard/guard_node.hpp"

#include "actors/active_passive/roles.hpp"
#include "actors/client/service_client.hpp"
#include "actors/node/admin/admin_client.hpp"
#include "actors/node/admin/admin_responses.hpp"
#include "actors/node/vip_setup.hpp"
#include "apps/guard/hook_runner.hpp"
#include "runtime/live/probes/live_prober.hpp"

#include <utility>

namespace guard {

understudy::result<std::unique_ptr<guard_node>> guard_node::open(understudy::live_system& system,
                                                                 const config& settings,
                                                                 const std::string& name,
                                                                 understudy::log_style style) {
  std::unique_ptr<guard_node> result{new guard_node{system, settings, name}};
  if (auto prepared = result->prepare(std::move(style)); !prepared) return prepared.error();
  return result;
}

understudy::status guard_node::prepare(understudy::log_style style) {
  const auto& local = *settings_.cluster.find_node(name_);
  if (local.admin.port != 0) {
    auto bound = understudy::http_server::bind(local.admin, {local.address.host});
    if (!bound) return bound.error();
    admin_ = std::move(*bound);
  }
  if (auto opened = open_network(); !opened) return opened;
  understudy::live_node_options options;
  options.style = std::move(style);
  options.network = network_;
  auto live = understudy::make_live_node(system_, settings_.cluster, local, options);
  if (!live) return live.error();
  live_ = std::move(*live);
  return open_vip_manager();
}

understudy::status guard_node::open_network() {
  const auto& local = settings_.nodes.at(name_);
  std::vector<understudy::datagram_path> paths;
  for (std::size_t i = 0; i < local.paths.size(); ++i) {
    understudy::datagram_path path{local.paths[i], {}};
    for (const auto& [other, peer_settings] : settings_.nodes)
      if (other != name_ && i < peer_settings.paths.size())
        path.peers[understudy::node_id_of(other)] = peer_settings.paths[i];
    paths.push_back(std::move(path));
  }
  auto opened = understudy::datagram_network::open(paths);
  if (!opened) return opened.error();
  network_ = *opened;
  return understudy::done{};
}

understudy::status guard_node::open_vip_manager() {
  const auto& local = settings_.nodes.at(name_);
  if (local.witness) return understudy::done{};
  auto opened = understudy::open_vip_manager(
      *node(), {local.interface, settings_.addresses, settings_.kernel_lifetime_s});
  if (!opened) return opened.error();
  vip_ = *opened;
  return understudy::done{};
}

guard_node::~guard_node() {
  stop();
}

caf::actor guard_node::start() {
  network_->start(node(), [node = node()](understudy::node_id peer) {
    if (auto group_supervisor = node->registry->find(understudy::replica_key(group_name)))
      understudy::post(group_supervisor, understudy::active_passive::peer_connection_refused{peer});
  });
  auto root = make_program(settings_, name_,
                           {vip_, hook_executor_, std::make_shared<understudy::live_prober>()})(
      system_.actors(), node());
  api_ =
      std::make_unique<understudy::admin_api>(node(), std::vector{understudy::service{group_name}});
  if (admin_)
    admin_->serve([this](understudy::http_request request, const understudy::http_reply& reply) {
      handle_http(std::move(request), reply);
    });
  return root;
}

void guard_node::stop() {
  admin_.reset();
  if (network_) network_->stop();
  vip_.reset();
  if (hook_executor_) hook_executor_->finish();
  hook_executor_.reset();
  if (live_) live_->stop();
}

void guard_node::handle_http(understudy::http_request request,
                             const understudy::http_reply& reply) const {
  if (request.method != "POST") return api_->handle(std::move(request), reply);
  const auto rejection = understudy::reject_if_misdirected(*node(), request);
  reply.send(rejection ? *rejection : handle_post(request.path));
}

understudy::http_response guard_node::handle_post(const std::string& path) const {
  namespace ap = understudy::active_passive;
  const auto group_supervisor = node()->registry->find(understudy::replica_key(group_name));
  if (!group_supervisor) return understudy::error_response(503, "the node is not serving");
  if (path == "/api/v1/handover")
    understudy::post(group_supervisor, ap::handover_command{});
  else if (path == "/api/v1/maintenance/on")
    understudy::post(group_supervisor, ap::maintenance_changed{true});
  else if (path == "/api/v1/maintenance/off")
    understudy::post(group_supervisor, ap::maintenance_changed{false});
  else
    return understudy::error_response(404, "no such path");
  return {202, "{\"status\":\"accepted\"}"};
}

}  // namespace guard
