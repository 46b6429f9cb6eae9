#pragma once
/// What guard's command line can be told to do. Each returns the process's exit code, as the
/// commands of other programs do.

#include "apps/cli/commands/commands.hpp"
#include "apps/guard/guard_config.hpp"
#include "runtime/live/output/live_log_sink.hpp"

#include <string>

namespace guard {

using understudy::exit_failed;
using understudy::exit_ok;
using understudy::exit_usage;

/// Runs a node until a signal, or until it gives up.
int run(const config& settings, const std::string& node, understudy::log_style style);
/// Prints what each node says of itself; exit_failed when nobody is active.
int show_status(const config& settings, bool json);
/// Has the active hand over to the best passive.
int hand_over(const config& settings);
/// Asks one node; exit_usage when the file has none of that name, or no way to ask it. `path`: of
/// the HTTP interface.
int post_to_node(const config& settings, const std::string& node, const std::string& path);
/// Says what a file has in which nothing is wrong.
int print_config_summary(const config& settings);

}  // namespace guard
