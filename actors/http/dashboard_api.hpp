#pragma once
/// The HTTP handlers of the dashboard: the embedded files of the page, and GET /api/v1/cluster.

#include "actors/status/dashboard/cluster_json.hpp"
#include "runtime/net/http/http_server.hpp"

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace understudy {

inline constexpr std::string_view cluster_path = "/api/v1/cluster";

/// Returns the file of the dashboard at `path`, or nullopt if there is no such file. The page is at
/// "/", and the other files are below "/api/dashboard/", which no page of a program may use.
std::optional<http_response> dashboard_file(std::string_view path);

/// Serves GET /api/v1/cluster. Renders each snapshot once in each form.
class cluster_api {
 public:
  /// Responds through `reply`. This object must outlive the HTTP server.
  void handle(const node_context& node, document_form form, const http_reply& reply);

 private:
  struct rendering {
    std::shared_ptr<const cluster_snapshot> snapshot;
    std::string json;
  };
  /// The last response in each document_form. Accessed only on the worker thread.
  std::array<rendering, 3> cache_;
};

/// Responds to GET /api/v1/nodes with a message::NodeList as JSON.
void send_node_list(const node_context& node, const http_reply& reply);

}  // namespace understudy
