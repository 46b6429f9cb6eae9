#pragma once
/// Builds the configuration of a node of an existing cluster. The shared settings
/// come from the cluster view, and the node's own settings from the command line or from a file.
/// Each error is one sentence that names the option or the key.

#include <understudy/config.hpp>

#include "runtime/config_file/command_line.hpp"
#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/node/settings/start_plan.hpp"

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
  own_file file = {.error = "the node has no file"};
};

/// Completes `own` from its configuration `file`, which need not be valid by `schema`: with the
/// node's `[[node]]` table, the cluster's name, the shared settings and the users. Values in `own`
/// take precedence. Does not call app::read_config.
result<own_settings> complete_from_file(own_settings own, const toml_document& file,
                                        config_schema schema);

/// Validates `own` as far as possible without the cluster's settings.
result<node_config> read_own_node(const own_settings& own, const config_schema& schema);

/// Returns the configuration of the node `own` with `settings`, in the cluster of `view`. The local
/// node is the first of `nodes`. Ignores the tables that `schema` lacks, and takes a new service or
/// singleton from the node's file. `source` says where an error should send the operator.
result<cluster_config> received_config(const shared_settings& settings, const cluster_view& view,
                                       const own_settings& own, const config_schema& schema,
                                       settings_source source = settings_source::stored);

/// Like received_config(), for a command that runs no node. The result has one stand-in node.
result<cluster_config> config_for_command(const cluster_view& view, const config_schema& schema);

/// Checks that each node of `view` would accept `settings`, and that any `check_node` accepts the
/// node's configuration. Some rules depend on a node's addresses, such as the need for `users`.
status check_nodes_could_start(const cluster_view& view, const shared_settings& settings,
                               bool uses_tls, const config_schema& schema,
                               const std::function<status(const cluster_config&)>& check_node = {});

}  // namespace understudy
