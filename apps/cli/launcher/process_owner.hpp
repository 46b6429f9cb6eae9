#pragma once
/// Runs nodes that own their process, with its signals and its exit code, as the subcommand `run`
/// does.

#include "actors/node/host/node_runner.hpp"

namespace understudy {

/// Prints `error`, passes it to run_options::on_failure, and returns `exit_code`.
int fail_start(const run_options& options, const std::string& error, int exit_code);

/// Runs nodes in this process until a shutdown signal arrives or a node fails permanently.
/// @returns the exit code of the process.
int run_assembled_nodes(const assembly_factory& assemble, const cluster_config& config,
                        const run_options& options);

}  // namespace understudy
