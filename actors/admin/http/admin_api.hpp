#pragma once
/// The route table of a node's HTTP API: the operator's routes, and those of service_api.
/// A test compares it with docs/reference/commands.md.
///
/// The handlers never block. A handler sends a message to an actor and responds when the actor
/// replies. Service requests and probes are handled on the HTTP server's socket threads, so that
/// a busy worker delays neither. These handlers run in parallel. All other handlers run on the one
/// worker thread. Errors are JSON objects of the form {"error": "..."}.

#include <understudy/config.hpp>
#include <understudy/options.hpp>
#include <understudy/service.hpp>

#include "actors/admin/http/dashboard_api.hpp"
#include "actors/admin/status/node_status.hpp"
#include "actors/service_api/service_api.hpp"
#include "runtime/live/net/http/http_server.hpp"
#include "runtime/node/context.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

namespace understudy {

class admin_api {
 public:
  /// Creates the API for `services`. A service that has no entry in `service_configs`, such as a
  /// singleton or a virtual IP group, counts as unreplicated with one partition. The
  /// `each_node_actors` can be called like services, but have no status.
  admin_api(node_ptr node, std::vector<service> services,
            std::vector<service_config> service_configs = {}, status_extension extension = {},
            const std::vector<service>& each_node_actors = {});
  admin_api(const admin_api&) = delete;
  admin_api& operator=(const admin_api&) = delete;

  /// Makes a POST request for `path` call `action` on an HTTP thread. The response is 202, or 503
  /// if `action` returns false because the node is not serving. Call before the first request.
  void add_action(const std::string& path, std::function<bool()> action);

  /// Makes a GET request for `path` return `response` to any client with the role `read`. Call
  /// before the first request. Unless `response` has a Content-Security-Policy, no other page may
  /// frame the page, which prevents clickjacking. Only the port `http` serves the page, unless it
  /// is the OpenAPI document.
  void add_page(const std::string& path, http_response response);

  /// Removes all paths except those of the services' clients and the OpenAPI document. Call before
  /// the first request.
  void keep_only_public_paths();

  const std::vector<route>& routes() const { return routes_; }

  /// Handles one request of the http_server. This object must outlive the server.
  void handle(http_request&& request, const http_reply& reply) const;

 private:
  using snapshot_ptr = std::shared_ptr<const node_snapshot>;

  /// Returns the rows that describe the node and the cluster.
  std::vector<route> status_routes() const;
  /// Returns the rows that change the cluster.
  std::vector<route> cluster_routes() const;

  void send_health(const routed_request& call) const;
  void send_readiness(const routed_request& call) const;
  http_response judge_readiness(const node_snapshot& snapshot) const;
  void send_status(const routed_request& call) const;
  /// Transfers the leadership of the service's partitions that this node leads to another node.
  void transfer_leaders(const routed_request& call) const;
  /// Collects the node's status from the admin actor and runs `callback` on the worker thread.
  void with_node_snapshot(const http_reply& reply,
                          std::function<void(const snapshot_ptr&)> callback,
                          const std::string& cause_of_silence = {}) const;

  node_ptr node_;
  std::vector<std::string> awaited_by_removal_;  ///< See remove_node().
  service_api services_;
  std::vector<reported_service> reported_;
  status_extension extension_;
  std::vector<route> routes_;
  mutable cluster_api cluster_;
  /// The response to /readyz for the latest snapshot. Only the worker thread accesses it.
  mutable struct {
    std::weak_ptr<const node_snapshot> of;
    http_response response;
  } readiness_;
};

}  // namespace understudy
