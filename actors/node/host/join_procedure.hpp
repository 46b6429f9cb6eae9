#pragma once
/// Makes a new node a member of a running cluster, for `run --join` and for an embedded node.
/// docs/operate/scaling.md describes the procedure.

#include <understudy/config.hpp>

#include "actors/node/host/run_options.hpp"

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
  int timeout_seconds = 30;  ///< How long to repeat a join that may still succeed.
};

class node_start;
struct own_settings;
/// Returns the settings of the node `name`, from the command line and from `options.file`.
result<own_settings> own_settings_of(const std::string& name, const join_options& options,
                                     const config_schema& schema);

/// Makes the node `name` a member of a cluster, unless its data directory already holds a cluster
/// view. Blocks, and tells `warn` why the join takes longer.
/// @returns the node's configuration, or one sentence for the operator. The code is invalid_config
///   if the operator must change the command or the cluster.
result<cluster_config> join_cluster(const std::string& name, const join_options& options,
                                    node_start& start, const warning_sink& warn);

}  // namespace understudy
