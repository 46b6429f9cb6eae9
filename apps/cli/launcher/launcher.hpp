#pragma once
/// Runs one child process per node, and restarts children that exit. The subcommand `cluster` and
/// the option `run --processes` use the launcher.
///
/// The launcher prints each child's output, prefixed with the node name. Restarts use exponential
/// backoff from 200 ms to 5 s. The backoff resets after a child has been up for 10 s. If a child
/// exits before ever becoming ready, the launcher stops the whole cluster, because a restart cannot
/// fix causes such as a TCP port in use.
///
/// On SIGINT or SIGTERM, each child gets SIGTERM, and SIGKILL if it is still running 12 s after its
/// `--stop-wait`. A repeated shutdown signal ends that wait, or else kills all children.

#include <understudy/config.hpp>

#include "actors/node/host/run_options.hpp"

#include <chrono>
#include <string>
#include <vector>

namespace understudy {

/// The processes that a launcher runs.
struct launch_plan {
  struct node {
    std::string name;
    std::vector<std::string> arguments;  ///< The command line, including the program's name.
    std::string data;                    ///< The node's data directory.
    bool waits_for_first = false;        ///< If true, starts only after the first node is up.
  };
  std::vector<node> nodes = {};
  std::vector<std::string> banner = {};  ///< The lines to print at the start.
  std::string dashboard_url = {};        ///< Printed once all nodes are up, unless empty.
  bool prefixes_output = true;           ///< If true, each line starts with the node's name.
  std::chrono::seconds stop_wait{};      ///< The children's `--stop-wait`.
};

/// Runs the processes until all have exited, and returns the process exit code. Call before any
/// thread starts, because the launcher blocks the process's signals.
int launch(const launch_plan& plan);

/// Runs one child process per node and restarts children that exit, until a shutdown signal
/// arrives.
int run_cluster(const cluster_config& config, const run_options& options);

}  // namespace understudy
