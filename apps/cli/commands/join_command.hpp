#pragma once
/// The option `--join` of the subcommand `run`, and the subcommand `nodes token`.
/// docs/operate/scaling.md describes both.

#include <understudy/config.hpp>

#include "apps/cli/commands/common.hpp"

#include <map>
#include <string>
#include <vector>

namespace understudy {

struct join_options {
  std::vector<std::string> seeds;  ///< Empty if the option `--join` is absent.
  /// The keys of the node's `[[node]]` table that the command line sets.
  std::map<std::string, std::string> node_keys;
  std::string file;  ///< The configuration file with further local settings, or empty.
  std::string cluster;
  std::string settings_file;  ///< Like `file`, but only for the tables of new services.
  std::string token_file;
  bool replaces = false;
  bool is_witness = false;
  int timeout_seconds = 30;           ///< How long to repeat a join that may still succeed.
  warning_sink warn = print_warning;  ///< Learns why the join takes longer.
};

struct own_settings;
/// Returns the settings of the node `name`, from the command line and from `options.file`.
result<own_settings> own_settings_of(const std::string& name, const join_options& options);

/// Makes the node `name` a member of a cluster, unless its data directory already holds a cluster
/// view. Blocks.
/// @returns the node's configuration, or one sentence for the operator. The code is invalid_config
///   if the operator must change the command or the cluster.
result<cluster_config> join_cluster(const std::string& name, const join_options& options,
                                    const config_schema& schema);

struct token_options {
  std::string authority;  ///< The directory of `certs init`, or empty.
  std::string replaces;   ///< The node whose name the holder may take, or empty.
  int valid_seconds = 86'400;
  unsigned uses = 1;
  std::vector<std::string> hosts;
  bool lists = false;
  std::string revoked_id;  ///< The token to revoke, or empty.
  bool revokes_all = false;
};

/// Lists or revokes join tokens, or creates one and prints it alone on the last line. `cluster` has
/// the running nodes. Returns the exit code.
int run_token_command(const cluster_config& cluster, const token_options& options);

}  // namespace understudy
