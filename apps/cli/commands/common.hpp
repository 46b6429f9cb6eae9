#pragma once
/// The exit codes and the options of `run` and `certs`, which all server programs share. This
/// header does not include CAF, so that command_parser.hpp stays cheap to compile.

#include <understudy/error.hpp>

#include "apps/cli/output.hpp"
#include "runtime/ports/log_sink.hpp"

#include <chrono>
#include <cstdio>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

constexpr int exit_ok = 0;
constexpr int exit_failed = 1;
constexpr int exit_usage = 2;
/// Returned by run_nodes() if the program must start again. Never the exit code of a process.
constexpr int start_again_code = -1;

/// Prints `text` to stderr as one line, with control characters escaped, and returns `code`.
inline int report_failure(const std::string& text, int code = exit_failed) {
  print_text(stderr, text);
  return code;
}
/// Prints an error in the command line or configuration file to stderr and returns exit_usage.
inline int usage_error(const std::string& text) {
  return report_failure(text, exit_usage);
}

struct logging_options {
  bool json = false;
  severity level = severity::info;
  std::function<void(severity, const std::string&)> on_line = {};  ///< See log_style::on_line.
};

/// Receives a remark that does not end a command.
using warning_sink = std::function<void(const std::string&)>;
inline void print_warning(const std::string& text) {
  report_failure(text);
}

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
  std::string accepted_schema_change = {};  ///< See cluster_config::accepted_schema_change.
  std::optional<embedding_options> embedding = {};
};

struct certs_options {
  std::string action;  ///< One of init, node and user.
  std::string name;
  std::string directory = "certs";
  std::optional<int> days;  ///< nullopt selects 3650 for an authority, and otherwise 365.
  std::vector<std::string> hosts;
  std::vector<std::string> permitted;  ///< For `init`: the name constraints.
};

struct users_options {
  std::string action = "list";  ///< One of list, export, add, set, remove, rotate and retire.
  std::string name;
  std::string role;                   ///< For `add` and `set`: read, write or operate.
  std::vector<std::string> prefixes;  ///< Empty allows all keys.
  std::string file;                   ///< The users file to use instead of the cluster's users.
  bool force = false;               ///< Allows a change after which no user has the role `operate`.
  std::vector<std::string> groups;  ///< For `add` and `set`: see user::groups.
  bool may_impersonate = false;     ///< For `add` and `set`: see user::may_impersonate.
};

struct cluster_config;

/// Creates a certificate authority, or issues a certificate. Calls `load_cluster` only if the
/// cluster's name is needed. Returns the exit code.
int run_certs_command(const certs_options& options,
                      const std::function<result<cluster_config>()>& load_cluster);

/// Returns the wall-clock time of the command's machine, for a change that no cluster takes part
/// in.
inline std::int64_t command_time_ms() {
  return std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds{1};
}

/// The place where a command reads and replaces the settings or the users.
struct text_store {
  std::function<result<std::string>()> load;
  /// Replaces the text that load() has returned. `errc::conflict` means that the text has changed
  /// meanwhile, and that the caller should load it again.
  std::function<status(const std::string&)> save;
};

/// Lists or changes the users in `store`, and prints a new secret alone on the last line. Returns
/// the exit code.
int run_users_command(const users_options& options, const text_store& store);

/// Like run_users_command(), for the file `options.file`.
int run_users_command(const users_options& options);

}  // namespace understudy
