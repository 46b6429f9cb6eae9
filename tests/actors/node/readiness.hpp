#pragma once
/// Evaluates /readyz of a simulated node.

#include <understudy/testing.hpp>

#include "actors/status/node_status.hpp"
#include "actors/status/readiness.hpp"

namespace understudy {

/// Returns the error of /readyz on `node`, or an empty string if the node is ready. Advances the
/// time until the node has answered.
inline std::string unready_reason(simulated_cluster& cluster, const std::string& node,
                                  const reported_service& service) {
  const auto context = cluster.node(node).context();
  const auto admin = context ? context->registry->find(admin_key()) : caf::actor{};
  if (!admin) return "the node is not serving";
  const auto reason = std::make_shared<std::optional<std::string>>();
  cluster.node(node).call([&] {
    post(admin, node_snapshot_query{[reason, service](const auto& view) {
           *reason = node_unready_reason(*view, {service});
         }});
  });
  (void)cluster.advance_until([&] { return reason->has_value(); }, std::chrono::seconds{1});
  return reason->value_or("the node does not respond");
}

/// Polls /readyz on `node` as a rolling update does. Returns the last error, or an empty string
/// once the node is ready.
inline std::string await_ready(simulated_cluster& cluster, const std::string& node,
                               const reported_service& service,
                               duration limit = std::chrono::seconds{60}) {
  const auto deadline = cluster.now() + limit;
  while (true) {
    cluster.advance(std::chrono::milliseconds{50});
    auto reason = unready_reason(cluster, node, service);
    if (reason.empty() || cluster.now() >= deadline) return reason;
  }
}

}  // namespace understudy
