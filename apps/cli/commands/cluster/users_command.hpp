#pragma once
/// The parts of the subcommand `users` that `guard` uses too.

#include "apps/cli/command_parser.hpp"

#include <string>
#include <vector>

namespace understudy {

struct users_options {
  std::string action = "list";  ///< One of list, export, add, set, remove, rotate and retire.
  std::string name;
  std::string role;                   ///< For `add` and `set`: read, write or operate.
  std::vector<std::string> prefixes;  ///< Empty allows all keys.
  std::string file;                   ///< The users file to use instead of the cluster's users.
  bool force = false;               ///< Allows a change after which no user has the role `operate`.
  std::vector<std::string> groups;  ///< For `add` and `set`: see user::groups.
  bool may_impersonate = false;     ///< For `add` and `set`: see user::may_impersonate.
};

/// Adds and returns the subcommand `users`, whose options are stored in `options`.
CLI::App* add_users_command(command_parser& parser, users_options& options);

/// Lists or changes the users in `store`, and prints a new secret alone on the last line. Returns
/// the exit code.
int run_users_command(const users_options& options, const text_store& store);

/// Like run_users_command(), for the file `options.file`.
int run_users_command(const users_options& options);

}  // namespace understudy
