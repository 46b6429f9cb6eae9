#pragma once
/// The commands and actions of understudy::main(), each with the options that it uses.
/// tests/system/operator/options_test.py walks this table.

#include "actors/node/host/join_procedure.hpp"
#include "apps/cli/command_parser.hpp"
#include "apps/cli/commands/cluster/settings_command.hpp"
#include "apps/cli/commands/commands.hpp"
#include "apps/cli/commands/data/backup_commands.hpp"

namespace understudy {

/// The parsed command-line options of all subcommands.
struct cli_options {
  run_options run;
  bool applies_settings = false;  ///< The option `--apply-settings` of `run`.
  join_options join;
  std::vector<std::string> arguments;  ///< The whole command line.
  token_options token;
  status_options status;
  losses_options losses;
  nodes_options nodes;
  recover_options recover;
  certs_options certs;
  users_options users;
  settings_options settings;
  std::string data;  ///< The data directory of a stopped node, for `settings` and `users`.
  lead_options lead;
  dead_letters_options dead_letters;
  entities_options entities;
  entities_options pending{.action = "list"};
  backup_command_options backup;
  restore_command_options restore;
  call_options call;
  std::vector<std::string> call_args;
  std::string admin;  ///< The admin address of a node, which replaces the nodes of the file.
};

/// Adds all commands to `parser`, which stores their options in `cli`.
void add_commands(command_parser& parser, cli_options& cli, const app& application);

}  // namespace understudy
