#pragma once
/// Startup helpers that all command-line programs share: securing the standard file descriptors,
/// locating the configuration file, and reporting unknown names. A command that is given an unknown
/// node or service name must fail, and must never report success.

#include <understudy/config.hpp>

#include <string>
#include <string_view>

namespace understudy {

class toml_document;

/// The nodes whose data directories and sockets a command uses. The default is all nodes.
struct local_nodes {
  /// The name of the only local node. An empty name means that no node is local.
  std::optional<std::string> only = {};

  bool contains(const std::string& node) const { return !only || *only == node; }
};

/// What a file must contain besides valid tables.
enum class file_purpose {
  founding,  ///< Enough nodes, hosts and zones for a new cluster.
  running,   ///< At least one node. The cluster may have further nodes.
  member,    ///< The table of one node, beside the settings that it takes from its cluster.
  settings,  ///< Nothing.
};

/// Like load_config(), but does not require the environment variables that only other nodes use.
/// Defined in config.cpp.
result<cluster_config> load_config(const toml_document& file, const config_schema& schema,
                                   const local_nodes& local,
                                   file_purpose purpose = file_purpose::founding);

/// Undoes what a parent can leave to a program by accident. Call this function first in main().
/// - Opens /dev/null for each of stdin, stdout and stderr that is closed (`kv run >&-`). The next
///   file would otherwise get that descriptor, and log output could overwrite the change log.
/// - Stops ignoring SIGCHLD, with which the kernel discards the exit status of each child process.
void reset_inherited_state();

/// Returns the configuration file to use without --config: the value of UNDERSTUDY_CONFIG if set,
/// otherwise PROGRAM.toml in the working directory.
std::string default_config_file(const std::string& program);

/// Returns the error message for an unknown node name. The message lists the configured nodes.
std::string unknown_node_message(const cluster_config& config, std::string_view name);
/// Returns the error message for an unknown service name. The message lists the configured
/// services.
std::string unknown_service_message(const cluster_config& config, std::string_view name);

}  // namespace understudy
