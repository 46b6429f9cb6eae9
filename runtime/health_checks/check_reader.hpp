#pragma once
/// Reads the definition of a health check from a TOML table, for example:
///
///   check = { type = "http", path = "/healthz", interval_ms = 100, timeout_ms = 50, rise = 2 }
///
/// The `type` is "tcp" (the default), "http" or "command". An HTTP check also accepts `path`,
/// `host`, `status_min` and `status_max`. A command check requires `command = ["/path",
/// "argument"]`.

#include "runtime/core/config/toml_reader.hpp"
#include "runtime/health_checks/health_check.hpp"

namespace understudy {

/// Reads a health check from `from`. Missing keys, and the endpoint to probe, are copied from
/// `fallback`. Throws config_error for an unknown key or an invalid value.
///
/// `cluster` is the configuration to which `from` belongs. If the node has received it from the
/// cluster, the key `command` is ignored, because whoever may change the settings could otherwise
/// run any program on every node. Take the command from `cluster.file_settings()` instead. A
/// command check without a command always fails.
check_config read_check(const toml_reader& from, const check_config& fallback,
                        const cluster_config& cluster);

}  // namespace understudy
