#pragma once
/// The error reports, and the options of `certs` and `users`, which all server programs share. This
/// header does not include CAF, so that command_parser.hpp stays cheap to compile.

#include <understudy/error.hpp>

#include "actors/node/host/run_options.hpp"
#include "apps/cli/output.hpp"

#include <chrono>
#include <cstdio>
#include <functional>
#include <optional>
#include <string>
#include <vector>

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
