#pragma once
/// The metrics that no single actor owns: the description of the program, and the values that a
/// node computes for each scrape of /metrics. docs/reference/metrics.md lists all metrics.

#include <understudy/service.hpp>

#include "actors/admin/status/admin_actor.hpp"
#include "runtime/live/net/http/http_server.hpp"

#include <string>
#include <vector>

namespace understudy {

/// Exports the program's name and version, and names the request types of `services` in the node's
/// telemetry. Call before the node's first request.
void describe_program(const node_context& node, const std::string& name,
                      const std::string& application_version, const std::vector<service>& services);

/// Responds with all metrics of the node. If the event loop does not report the state of the
/// replicas within two seconds, the response shows the services as not ready, and has no
/// replication lag. Reads files in /proc, so call this function on a worker thread.
void send_metrics(const node_context& node, const std::vector<reported_service>& services,
                  const http_reply& reply);

}  // namespace understudy
