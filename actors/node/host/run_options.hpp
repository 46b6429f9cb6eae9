#pragma once
/// The options with which a process runs its nodes, and the codes with which the run ends. This
/// header does not include CAF, so that the parser of the command line stays cheap to compile.

#include <understudy/error.hpp>

#include "runtime/ports/log_sink.hpp"

#include <cstddef>
#include <functional>
#include <optional>
#include <string>

namespace understudy {

constexpr int exit_ok = 0;
constexpr int exit_failed = 1;
constexpr int exit_usage = 2;
/// Returned by run_owned_nodes() if the program must start again. Never the exit code of a process.
constexpr int start_again_code = -1;

struct logging_options {
  bool json = false;
  severity level = severity::info;
  std::function<void(severity, const std::string&)> on_line = {};  ///< See log_style::on_line.
};

/// Receives a remark that does not end the start of a node.
using warning_sink = std::function<void(const std::string&)>;

/// The settings of a node that shares its process with another program. See embedded_node_options.
struct embedding_options {
  std::size_t descriptors_max = 0;
  bool records_crashes = false;
  std::function<void(const std::string&)> on_stall;
};

struct run_options {
  std::string node;  ///< The node to run. Empty selects all configured nodes.
  logging_options log;
  /// If not -1, the process writes one byte to this descriptor once all nodes are up.
  int ready_fd = -1;
  unsigned processes = 1;  ///< The number of node processes that share the node's memory limit.
  int process = -1;        ///< The index of this process among `processes`, or -1 in the launcher.
  unsigned stop_wait_seconds = 0;           ///< See node_owner::stop_wait().
  std::string accepted_schema_change = {};  ///< The option `--accept-schema-change`.
  std::optional<embedding_options> embedding = {};
  bool applies_settings = false;  ///< The option `--apply-settings`.
  /// Receives the reason if the nodes cannot start, or fail permanently. May be null.
  std::function<void(const std::string&)> on_failure = {};
};

}  // namespace understudy
