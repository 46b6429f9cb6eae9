#pragma once
/// The option `--processes` of the subcommand `run`, which runs several node processes on one
/// machine. docs/operate/scaling.md describes the option.
///
/// The launcher starts each process with the original command line and the process's index. Process
/// 0 is the node that the command line describes. Process i is the node NAME-i, which joins the
/// cluster, and whose settings derive from the settings of process 0.

#include <understudy/config.hpp>

#include "actors/node/host/join_procedure.hpp"
#include "apps/cli/commands/common.hpp"

#include <string>
#include <vector>

namespace understudy {

/// The command line of one process, as far as the command line describes the node.
struct process_settings {
  std::string name;
  join_options join;
};

/// Returns the settings of the process `index`, which is at least 1. `first` is process 0, whose
/// `join.file` names the configuration file if there is one.
/// @returns invalid_config if `first` is invalid, or if a port would be out of range.
result<process_settings> further_process(const process_settings& first, unsigned index,
                                         const config_schema& schema);

/// Runs `options.processes` processes with the command line `arguments`, until a signal stops them.
/// Returns the exit code.
int run_processes(const process_settings& first, const run_options& options,
                  const config_schema& schema, const std::vector<std::string>& arguments);

}  // namespace understudy
