#pragma once
/// The places where the subcommands `settings` and `users` find their text.

#include <understudy/app.hpp>

#include "apps/cli/command_parser.hpp"
#include "apps/cli/commands/discovery.hpp"

#include <string>

namespace understudy {

struct store_options {
  bool is_users = false;     ///< Selects the users instead of the settings.
  bool is_forced = false;    ///< See revise_users().
  bool only_checks = false;  ///< Makes text_store::save() check the settings, and store nothing.
  /// Makes text_store::save() fail unless all nodes have confirmed the change.
  bool withdraws_rights = false;
};

/// Returns the store of a running cluster. After a change,
/// the store names the nodes that have not confirmed it. `found` must outlive the store.
text_store cluster_store(const discovered_cluster& found, store_options options);

/// Returns the store of the stopped node with the data directory `directory`, which stays locked.
/// A change becomes an offline repair (runtime/node/settings/repair.hpp).
result<text_store> offline_store(const app& application, const std::string& directory,
                                 store_options options);

/// Adds `--data`, which selects offline_store(), to each action of `command`. They must have
/// `--admin`.
void add_data_option(CLI::App* command, std::string& directory);

}  // namespace understudy
