#pragma once
/// Evaluates /readyz of a simulated node.

#include <understudy/testing.hpp>

#include "tests/support/simulated_console.hpp"

namespace understudy {

/// Returns the error of /readyz on `node`, or an empty string if the node is ready. Advances the
/// time until the node has answered.
inline std::string unready_reason(simulated_cluster& cluster, const std::string& node,
                                  const reported_service& service) {
  const auto snapshot = snapshot_of(cluster.node(node));
  if (!snapshot) return "the node does not respond";
  const auto found = find_unready_partition(*snapshot, {service});
  return found ? found->reason : "";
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
