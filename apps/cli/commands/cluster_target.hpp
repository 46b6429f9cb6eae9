#pragma once
/// How a command reaches a running cluster: through the nodes of the configuration file, or through
/// the one node that `--admin` names.

#include "apps/cli/command.hpp"
#include "apps/cli/commands/discovery.hpp"

#include <functional>
#include <memory>
#include <string>

namespace understudy {

/// Reads the file of `--config` for a command that runs none of its nodes.
result<cluster_config> load_command_file(const cli_context& context, file_purpose purpose);

/// Each function that takes an action returns the action's exit code. If it cannot get as far as
/// the action, it prints the reason, and returns the exit code for that.
class cluster_target {
 public:
  using file_action = std::function<int(const cluster_config& file)>;
  using cluster_action = std::function<int(const discovered_cluster& found)>;

  /// Adds `--admin` to `command`, or to each of its actions. The parser stores the value in this
  /// object, so the command's handler must keep it.
  cluster_target(const cli_context& context, CLI::App* command);

  /// Returns true if `--admin` is given.
  bool has_admin_address() const { return !admin_.empty(); }

  /// Finds the current nodes and settings of the cluster, and calls `action` with them.
  int with_cluster(const cluster_action& action) const;

  /// The first half of with_cluster(): reads the file, and prepares the credentials. `--admin`
  /// needs no file, so `action` then gets an empty one unless the operator has named a file or
  /// `needs_file` is true.
  int with_file(const file_action& action, bool needs_file = false) const;
  /// The second half of with_cluster(). Call it from the action of with_file().
  int with_cluster_of(const cluster_config& file, const cluster_action& action) const;

 private:
  const cli_context& context_;
  std::string admin_;
};

/// Adds `--admin` to `command`, and sets a handler that passes `action` to with_cluster().
void set_cluster_action(const cli_context& context, CLI::App* command,
                        const cluster_target::cluster_action& action);

}  // namespace understudy
