#pragma once
/// The parts of the subcommand `certs` that `guard` uses too.

#include <understudy/config.hpp>

#include "apps/cli/command_parser.hpp"

#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

struct certs_options {
  std::string action;  ///< One of init, node and user.
  std::string name;
  std::string directory = "certs";
  std::optional<int> days;  ///< nullopt selects 3650 for an authority, and otherwise 365.
  std::vector<std::string> hosts;
  std::vector<std::string> permitted;  ///< For `init`: the name constraints.
};

/// Adds and returns the subcommand `certs`, whose options are stored in `options`.
CLI::App* add_certs_command(command_parser& parser, certs_options& options);

/// Creates a certificate authority, or issues a certificate. Calls `load_cluster` only if the
/// cluster's name is needed. Returns the exit code.
int run_certs_command(const certs_options& options,
                      const std::function<result<cluster_config>()>& load_cluster);

}  // namespace understudy
