#pragma once
/// The subcommands of `guard`, the virtual IP failover daemon. Each function returns a process exit
/// code, as defined in actors/node/host/run_options.hpp.

#include <understudy/app.hpp>

#include "apps/cli/commands/common.hpp"
#include "apps/cli/commands/discovery.hpp"
#include "apps/guard/guard_config.hpp"

#include <string>

namespace guard {

using understudy::exit_failed;
using understudy::exit_ok;

/// Runs a node until a shutdown signal arrives or the node fails permanently.
int run(const config& settings, const understudy::run_options& options);
/// Prints the status of every node and the verdict. Returns exit_failed unless exactly one node is
/// active.
int show_status(const config& settings, bool json);
/// Moves the virtual IPs from the active node to the highest-ranked passive node. Returns
/// exit_failed if no other node becomes active within 3 s, or if its hook `active` does not
/// succeed.
int hand_over(const config& settings);
/// Lets `node` take over although it has not heard its peers since its start. If `without_fence` is
/// true, the node regards its silent peers as fenced. Returns exit_failed if another node is
/// active, or if `node` does not become active.
int take_over(const config& settings, const std::string& node, bool without_fence);
/// Turns the maintenance mode of `node` on or off. Warns if that leaves no node active.
int set_maintenance(const config& settings, const std::string& node, bool enabled);
/// Sends a POST request for `path` to the admin API of `node`. Returns exit_usage if the node is
/// not configured or has no admin address.
int post_to_node(const config& settings, const std::string& node, const std::string& path);
/// Prints the addresses and nodes of a valid configuration, and warns of hooks without a program.
int print_config_summary(const config& settings);

}  // namespace guard
