#pragma once
/// The subcommand `certs`, which `guard` has too.

#include <understudy/config.hpp>

#include "apps/cli/command_parser.hpp"

#include <functional>

namespace understudy {

/// Adds the subcommand `certs` with its handler, which calls `load_cluster` only if it needs the
/// cluster's name.
void add_certs_command(command_parser& parser,
                       const std::function<result<cluster_config>()>& load_cluster);

}  // namespace understudy
