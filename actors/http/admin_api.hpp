#pragma once
/// The request handlers of a node's HTTP API. docs/reference/commands.md lists the paths.
///
/// The handlers never block. A handler sends a message to an actor and responds when the actor
/// replies. Service requests and /healthz are handled on the HTTP server's socket thread, so that a
/// busy worker delays neither. All other handlers run on the worker thread. Errors are JSON objects
/// of the form {"error": "..."}.

#include <understudy/config.hpp>
#include <understudy/options.hpp>
#include <understudy/service.hpp>

#include "actors/http/call_batcher.hpp"
#include "actors/http/dashboard_api.hpp"
#include "actors/status/node_status.hpp"
#include "runtime/net/http/http_server.hpp"
#include "runtime/node/context.hpp"

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

namespace understudy {

class admin_api {
 public:
  /// Creates the API for `services`. A service that has no entry in `service_configs`, such as a
  /// singleton or a virtual IP group, counts as unreplicated with one partition.
  admin_api(node_ptr node, std::vector<service> services,
            std::vector<service_config> service_configs = {}, status_extension extension = {});

  /// Makes a POST request for `path` call `action` on an HTTP thread. The response is 202, or 503
  /// if `action` returns false because the node is not serving. Call before the first request.
  void add_action(const std::string& path, std::function<bool()> action) {
    actions_[path] = std::move(action);
  }

  /// Makes a GET request for `path` return `response` to any client with the role `read`. Call
  /// before the first request. Unless `response` has a Content-Security-Policy, no other page may
  /// frame the page, which prevents clickjacking.
  void add_page(const std::string& path, http_response response) {
    response.headers.emplace("Content-Security-Policy", "frame-ancestors 'none'");
    pages_[path] = std::move(response);
  }

  /// Handles one request of the http_server. This object must outlive the server.
  void handle(http_request request, const http_reply& reply) const;

 private:
  using snapshot_ptr = std::shared_ptr<const node_snapshot>;

  void handle_get(const http_request& request, const http_reply& reply) const;
  void handle_post(const http_request& request, const http_reply& reply) const;
  void handle_health(const http_reply& reply) const;
  /// Handles a request whose path ends with SERVICE/TYPE or SERVICE/ENTITY/KEY[/REQUEST].
  void handle_call(http_request request, const http_access& access, const http_reply& reply) const;
  /// Applies the request's options and the client's role, and submits the call to the service
  /// `name`.
  void execute_call(const std::string& name, const call_target& target, http_request request,
                    const http_access& access, const http_reply& reply) const;
  /// Starts the handover of a singleton that runs on this node. `target` is the path suffix
  /// NAME/handover.
  http_response handle_singleton_handover(std::string_view target) const;
  /// Transfers the leadership of the service's partitions that this node leads to another node.
  void handle_leader_transfer(const std::string& service, const http_request& request,
                              const http_reply& reply) const;
  /// Collects the node's status from the admin actor and runs `callback` on the worker thread.
  void with_node_snapshot(const http_reply& reply,
                          std::function<void(const node_snapshot&)> callback) const;
  const service* find_service(std::string_view name) const;
  const service_config* find_config(std::string_view service) const;
  /// Returns true if the service is configured with replication. Uses the configuration, because
  /// the status of the replicas is incomplete during a leader change.
  bool is_replicated(std::string_view service) const;
  std::uint32_t partitions_of(std::string_view service) const;
  /// Parses the `partition` query parameter. Returns nullopt if the parameter is absent, and an
  /// error for the HTTP client if the value is invalid.
  result<std::optional<std::uint32_t>> parse_partition(const std::string& service,
                                                       const http_request& request) const;

  node_ptr node_;
  std::vector<service> services_;
  std::vector<service_config> service_configs_;
  std::vector<reported_service> reported_;
  status_extension extension_;
  std::map<std::string, std::function<bool()>> actions_;  ///< Keyed by path.
  std::map<std::string, http_response> pages_;            ///< Keyed by path.
  mutable call_batcher calls_;                            ///< Accessed only on the socket thread.
  mutable cluster_api cluster_;
};

/// Returns the version of Understudy.
std::string_view version();

}  // namespace understudy
