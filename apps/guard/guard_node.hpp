#pragma once
/// One running guard: its node, sockets, address owner and HTTP, from start to orderly end.
///
/// Owns the machinery under the actors; they run on the node's loop. Ends when asked, or when the
/// node gives up.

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
  /// Errors are one line for a person: a missing capability, interface or address.
  static understudy::result<std::unique_ptr<guard_node>> open(understudy::live_system& system,
                                                              const config& settings,
                                                              const std::string& name,
                                                              understudy::log_style style);
  ~guard_node();

  const understudy::node_ptr& node() const { return live_->node(); }
  /// Starts the actors and the HTTP interface; returns their root.
  caf::actor start();
  /// Once the root has ended.
  void stop();

 private:
  guard_node(understudy::live_system& system, const config& settings, std::string name)
      : system_(system), settings_(settings), name_(std::move(name)) {}
  understudy::status prepare(understudy::log_style style);
  understudy::status open_network();
  understudy::status open_vip_manager();
  void handle_http(understudy::http_request request, const understudy::http_reply& reply) const;
  /// `path`: POST.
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

/// What a node is made from, beside its configuration.
struct node_dependencies {
  std::shared_ptr<understudy::vip_manager> vip;  ///< null: witness
  std::shared_ptr<understudy::executor> hook_executor;
  std::shared_ptr<understudy::prober> prober;
};

/// What the node runs: checker, guardian, seat and status, under one supervisor.
understudy::node_program make_program(const config& settings, const std::string& name,
                                      node_dependencies dependencies);

}  // namespace guard
