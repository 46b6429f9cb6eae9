#pragma once
/// The subcommand `settings`, and the places where `settings` and `users` find their text.

#include "apps/cli/commands/common.hpp"
#include "apps/cli/commands/discovery.hpp"

#include <string>

namespace understudy {

struct settings_options {
  std::string action = "show";  ///< One of show and apply.
  bool dry_run = false;
};

/// Returns the store of a running cluster. `path` is settings_path or users_path. After a change,
/// the store names the nodes that have not confirmed it. `found` must outlive the store.
text_store cluster_store(const discovered_cluster& found, std::string_view path);

/// Returns the store of the stopped node with the data directory `directory`, which stays locked.
/// A change becomes an offline repair (runtime/cluster/repair.hpp).
result<text_store> offline_store(const std::string& directory, std::string_view path);

/// Prints the settings in `store`, or replaces them with the shared settings of `file`. Checks that
/// each node of `view` could start with the new settings. Returns the exit code.
int run_settings_command(const settings_options& options, const cluster_config& file,
                         const cluster_view& view, const config_schema& schema,
                         const text_store& store);

}  // namespace understudy
