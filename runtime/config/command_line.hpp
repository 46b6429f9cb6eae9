#pragma once
/// Startup helpers that all command-line programs share: securing the standard file descriptors,
/// locating the configuration file, and reporting unknown names. A command that is given an unknown
/// node or service name must fail, and must never report success.

#include <understudy/config.hpp>

#include <string>
#include <string_view>

namespace understudy {

/// Opens /dev/null for each of stdin, stdout and stderr that is closed. Call this function first in
/// main(). If a program is started with a closed descriptor (`kv run >&-`), the next opened file
/// would get that descriptor, and log output could then overwrite the change log.
void reserve_standard_descriptors();

/// Returns the configuration file to use without --config: the value of UNDERSTUDY_CONFIG if set,
/// otherwise PROGRAM.toml in the working directory.
std::string default_config_file(const std::string& program);

/// Returns the error message for an unknown node name. The message lists the configured nodes.
std::string unknown_node_message(const cluster_config& config, std::string_view name);
/// Returns the error message for an unknown service name. The message lists the configured
/// services.
std::string unknown_service_message(const cluster_config& config, std::string_view name);

}  // namespace understudy
