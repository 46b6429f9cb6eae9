#pragma once
/// The subcommands `backup` and `restore`. Each function returns the process exit code.

#include <understudy/app.hpp>

#include <string>

namespace understudy {

struct backup_command_options {
  std::string to;    ///< The file to create or replace, or "-" for the standard output.
  std::string node;  ///< The preferred source of the records. Empty selects the first node.
  bool best_effort = false;
  bool freeze = false;
  bool unfreeze = false;  ///< If true, the command takes no backup.
};

struct restore_command_options {
  std::string from;
  bool verify_only = false;
  std::string accepted_schema_change;
};

int run_backup_command(const cluster_config& config, const backup_command_options& options);

/// `config` is null if and only if `options.verify_only` is set.
int run_restore_command(const app& application, const cluster_config* config,
                        const restore_command_options& options);

}  // namespace understudy
