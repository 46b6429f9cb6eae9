#pragma once
/// Reads the standard `process_*` metrics of the Prometheus client libraries from Linux.

#include "runtime/node/telemetry/metrics.hpp"

namespace understudy {

/// Adds the current values to `registry`, which must not contain these metrics yet. Omits a value
/// that cannot be read.
void add_process_metrics(metrics& registry);

}  // namespace understudy
