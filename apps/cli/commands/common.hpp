#pragma once
/// The exit codes and the options of `run`, which all server programs share. This header does not
/// include CAF, so that command_parser.hpp stays cheap to compile.

#include "runtime/ports/log_sink.hpp"

#include <cstdio>
#include <string>

namespace understudy {

constexpr int exit_ok = 0;
constexpr int exit_failed = 1;
constexpr int exit_usage = 2;

/// Prints `text` to stderr and returns `code`.
inline int report_failure(const std::string& text, int code = exit_failed) {
  std::fprintf(stderr, "%s\n", text.c_str());
  return code;
}
/// Prints an error in the command line or configuration file to stderr and returns exit_usage.
inline int usage_error(const std::string& text) {
  return report_failure(text, exit_usage);
}

struct logging_options {
  bool json = false;
  severity level = severity::info;
};

struct run_options {
  std::string node;  ///< The node to run. Empty selects all configured nodes.
  logging_options log;
  /// If not -1, the process writes one byte to this descriptor once all nodes are up.
  int ready_fd = -1;
};

}  // namespace understudy
