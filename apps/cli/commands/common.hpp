#pragma once
/// The reports and exit codes that the commands of all server programs share.

#include <understudy/error.hpp>

#include "actors/node/host/run_options.hpp"
#include "apps/cli/output.hpp"
#include "runtime/core/transport/message.hpp"

#include <chrono>
#include <cstdio>
#include <functional>
#include <string>

namespace understudy {

/// Prints `text` to stderr as one line, with control characters escaped, and returns `code`.
inline int report_failure(const std::string& text, int code = exit_failed) {
  print_text(stderr, text);
  return code;
}
/// Prints an error in the command line or configuration file to stderr and returns exit_usage.
inline int usage_error(const std::string& text) {
  return report_failure(text, exit_usage);
}

/// The warning_sink of all commands.
inline void print_warning(const std::string& text) {
  report_failure(text);
}

/// Prints the body of a node's HTTP response, to stdout for status 200 and to stderr otherwise.
/// Returns the exit code that corresponds to the status.
inline int print_response(const http_response& response) {
  print_document(response.body, response.status == 200 ? stdout : stderr);
  if (response.status == 200) return exit_ok;
  return response.status == 400 || response.status == 404 ? exit_usage : exit_failed;
}

/// The place where a command reads and replaces the settings or the users.
struct text_store {
  std::function<result<std::string>()> load;
  /// Replaces the text that load() has returned. `errc::conflict` means that the text has changed
  /// meanwhile, and that the caller should load it again.
  std::function<status(const std::string&)> save;
  /// Fails if, at the time of load(), a node had not confirmed the last change of access.
  std::function<status()> confirm = [] { return done{}; };
};

}  // namespace understudy
