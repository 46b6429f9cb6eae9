#pragma once
/// The HTTP handlers of the dashboard: the embedded files of the page, and GET /api/v1/cluster.

#include "actors/admin/dashboard/cluster_json.hpp"
#include "actors/service_api/route.hpp"

#include <array>
#include <memory>
#include <string>
#include <string_view>

namespace understudy {

inline constexpr std::string_view cluster_path = "/api/v1/cluster";

/// Adds a row for each file of the dashboard. The page is at
/// "/", and the other files are below "/api/dashboard/", which no page of a program may use.
void add_dashboard_routes(std::vector<route>& routes);

/// Serves GET /api/v1/cluster. Renders each snapshot once in each form.
class cluster_api {
 public:
  /// This object must outlive the HTTP server.
  void handle(const routed_request& call);

 private:
  struct rendering {
    std::shared_ptr<const cluster_snapshot> snapshot;
    std::string json;
  };
  /// The last response in each document_form. Accessed only on the worker thread.
  std::array<rendering, 3> cache_;
};

/// Responds to GET /api/v1/nodes with a message::NodeList as JSON.
void send_node_list(const routed_request& call);

}  // namespace understudy
