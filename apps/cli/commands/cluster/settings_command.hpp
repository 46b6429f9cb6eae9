#pragma once
/// The subcommand `settings`, and the places where `settings` and `users` find their text.

#include <understudy/app.hpp>

#include "apps/cli/commands/common.hpp"
#include "apps/cli/commands/discovery.hpp"

#include <string>

namespace understudy {

struct settings_options {
  std::string action = "show";  ///< One of show and apply.
  bool dry_run = false;
};

struct store_options {
  bool is_users = false;     ///< Selects the users instead of the settings.
  bool is_forced = false;    ///< See revise_users().
  bool only_checks = false;  ///< Makes text_store::save() check the settings, and store nothing.
};

/// Returns the store of a running cluster. After a change,
/// the store names the nodes that have not confirmed it. `found` must outlive the store.
text_store cluster_store(const discovered_cluster& found, store_options options);

/// Returns the store of the stopped node with the data directory `directory`, which stays locked.
/// A change becomes an offline repair (runtime/node/settings/repair.hpp).
result<text_store> offline_store(const app& application, const std::string& directory,
                                 store_options options);

/// Prints the settings in `store`, or replaces them with the shared settings of `file`. Returns the
/// exit code.
int run_settings_command(const settings_options& options, const cluster_config& file,
                         const text_store& store);

}  // namespace understudy
