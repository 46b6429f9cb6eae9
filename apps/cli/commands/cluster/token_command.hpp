#pragma once
/// The action `nodes token`, which creates, lists and revokes join tokens.

#include <understudy/config.hpp>

#include "apps/cli/command_parser.hpp"

#include <string>
#include <vector>

namespace understudy {

struct token_options {
  std::string authority;  ///< The directory of `certs init`, or empty.
  std::string replaces;   ///< The node whose name the holder may take, or empty.
  int valid_seconds = 86'400;
  unsigned uses = 1;
  std::vector<std::string> hosts;
  bool lists = false;
  std::string revoked_id;  ///< The token to revoke, or empty.
  bool revokes_all = false;
};

/// Adds the options to `action`, which stores them in `token`.
void add_token_options(CLI::App* action, token_options& token);

/// Lists or revokes join tokens, or creates one and prints it alone on the last line. `cluster` has
/// the running nodes. Returns the exit code.
int run_token_command(const cluster_config& cluster, const token_options& options);

}  // namespace understudy
