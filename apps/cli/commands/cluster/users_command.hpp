#pragma once
/// The parts of the subcommand `users` that `guard` uses too.

#include "apps/cli/command_parser.hpp"

#include <string>
#include <vector>

namespace understudy {

struct users_options {
  std::string action = "list";  ///< One of list, export, add, set, remove, rotate and retire.
  std::string name;
  std::string file;    ///< The users file to use instead of the cluster's users.
  std::string data;    ///< The data directory of a stopped node, or empty.
  bool force = false;  ///< Allows a change after which no user has the role `operate`.

  // The rights for `add` and `set`. An empty value or false changes nothing.
  std::string role;
  std::vector<std::string> prefixes;
  bool allows_all_keys = false;
  std::vector<std::string> groups;
  bool drops_groups = false;
  bool grants_impersonation = false;
  bool withdraws_impersonation = false;
};

/// Adds and returns the subcommand `users`, whose options are stored in `options`.
CLI::App* add_users_command(command_parser& parser, users_options& options);

/// Lists or changes the users in `store`, and prints a new secret alone on the last line. Returns
/// the exit code.
int run_users_command(const users_options& options, const text_store& store);

/// Like run_users_command(), for the file `options.file`.
int run_users_command(const users_options& options);

}  // namespace understudy
