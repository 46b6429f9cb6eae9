#pragma once
/// Builds the configuration of a node of an existing cluster. The shared settings
/// come from the cluster view, and the node's own settings from the command line or from a file.
/// Each error is one sentence that names the option or the key.

#include <understudy/config.hpp>

#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/node/settings/file_rules.hpp"

#include <functional>
#include <map>
#include <string>

namespace understudy {

/// The settings that a node brings along.
struct own_settings {
  std::string name;
  /// The keys of the node's `[[node]]` table, with the values as text.
  std::map<std::string, std::string> keys = {};
  std::string cluster = {};  ///< The expected name of the cluster, or empty.
  std::vector<endpoint> seeds = {};
  bool is_witness = false;
  std::string file = {};           ///< The path of the node's file, or empty.
  std::string file_settings = {};  ///< The shared settings of that file.
};

/// Completes `own` from the configuration file `file`: with the node's `[[node]]` table, the
/// cluster's name and the shared settings, which are not validated. Values in `own` take
/// precedence.
result<own_settings> complete_from_file(own_settings own, const std::string& file);

/// Validates `own` as far as possible without the cluster's settings.
result<node_config> read_own_node(const own_settings& own, const config_schema& schema);

/// Returns the configuration of the node `own` in the cluster that `view` describes. The local node
/// is the first of `nodes`. Ignores the tables that `schema` lacks, and takes a new service or
/// singleton from the node's file. `source` says where an error should send the operator.
result<cluster_config> received_config(const cluster_view& view, const own_settings& own,
                                       const config_schema& schema,
                                       settings_source source = settings_source::stored);

/// Like received_config(), for a command that runs no node. The result has one stand-in node.
result<cluster_config> config_for_command(const cluster_view& view, const config_schema& schema);

/// Checks that each node of `view` would accept `settings`, and that `check_node` accepts the
/// node's configuration. Some rules depend on a node's addresses, such as the need for `users`.
status check_nodes_could_start(cluster_view view, const std::string& settings, bool uses_tls,
                               const config_schema& schema,
                               const std::function<status(const cluster_config&)>& check_node);

}  // namespace understudy
