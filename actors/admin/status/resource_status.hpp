#pragma once
/// Reports a node's use of memory, file descriptors and disk space: in the status, in the metrics
/// and in the response of /readyz. A simulated node has neither descriptors nor a file system, and
/// reports only its memory.

#include "runtime/node/context.hpp"

#include <optional>
#include <string>

#include "messages/status.capnp.h"

namespace understudy {

/// Sets the fields `memory`, `descriptors` and `disk`. The field `services` must be complete.
void add_resource_status(const node_context& node, message::NodeStatus::Builder status);

/// Sets the gauges for memory and disk space to the current values. Call before a scrape.
void update_resource_metrics(const node_context& node);

/// Returns the warning of a ready node, or an empty string. A node warns while it rejects writes
/// for lack of memory, or because the disks of `full_services` (a comma-separated list) are full,
/// and while the metadata group lacks its majority. Appends `lease_warning` (readiness.hpp).
std::string readiness_warning(const node_context& node, const std::string& full_services,
                              const std::optional<std::string>& metadata_problem,
                              const std::optional<std::string>& lease_warning);

}  // namespace understudy
