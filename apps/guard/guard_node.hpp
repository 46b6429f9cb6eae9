#pragma once
/// One running node of `guard`, the virtual IP failover daemon.
///
/// A guard_node owns the resources that the actors use: the node's runtime, the UDP sockets, the
/// manager that adds and removes the virtual IPs, the executor for the user's hook commands, and
/// the HTTP server. The actors run on the node's event loop until shutdown or until the root
/// supervisor fails.

#include "actors/node/admin/admin_api.hpp"
#include "apps/guard/guard_config.hpp"
#include "runtime/live/addresses/live_vip_manager.hpp"
#include "runtime/live/live_executor.hpp"
#include "runtime/live/live_node.hpp"
#include "runtime/live/live_system.hpp"
#include "runtime/net/datagrams/datagram_network.hpp"
#include "runtime/net/http/http_server.hpp"
#include "runtime/node/program.hpp"
#include "runtime/ports/log_sink.hpp"
#include "runtime/ports/prober.hpp"

#include <memory>
#include <string>

namespace guard {

class guard_node {
 public:
  /// Opens the resources of the node `name`. Returns a one-line error if a capability, interface or
  /// address is missing.
  static understudy::result<std::unique_ptr<guard_node>> open(understudy::live_system& system,
                                                              const config& settings,
                                                              const std::string& name,
                                                              understudy::log_style style);
  ~guard_node();

  const understudy::node_ptr& node() const { return live_->node(); }
  /// Starts the actors and the HTTP server. Returns the root supervisor.
  caf::actor start();
  /// Releases all resources. Call after the root supervisor has exited.
  void stop();

 private:
  guard_node(understudy::live_system& system, const config& settings, std::string name)
      : system_(system), settings_(settings), name_(std::move(name)) {}
  understudy::status prepare(understudy::log_style style);
  understudy::status open_network();
  understudy::status open_vip_manager();
  void handle_http(understudy::http_request request, const understudy::http_reply& reply) const;
  /// Handles the POST requests for handover and maintenance.
  understudy::http_response handle_post(const std::string& path) const;

  understudy::live_system& system_;
  const config& settings_;
  std::string name_;
  std::unique_ptr<understudy::http_server> admin_;
  std::shared_ptr<understudy::datagram_network> network_;
  std::shared_ptr<understudy::live_vip_manager> vip_;
  std::shared_ptr<understudy::live_executor> hook_executor_ =
      std::make_shared<understudy::live_executor>();
  std::unique_ptr<understudy::live_node> live_;
  std::unique_ptr<understudy::admin_api> api_;
};

/// The external dependencies of a guard node's actors.
struct node_dependencies {
  /// Adds and removes the virtual IPs. Null on a witness, which never becomes active.
  std::shared_ptr<understudy::vip_manager> vip;
  std::shared_ptr<understudy::executor> hook_executor;
  std::shared_ptr<understudy::prober> prober;
};

/// Returns the set of actors that a guard node runs. One supervisor owns the actors that run the
/// user's hook commands, check health, change the failover role, keep the cluster id and serve the
/// admin API.
understudy::node_program make_program(const config& settings, const std::string& name,
                                      node_dependencies dependencies);

}  // namespace guard
