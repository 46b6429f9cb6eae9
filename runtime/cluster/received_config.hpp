#pragma once
/// Builds the configuration of a node that has joined a cluster (`run --join`). The shared settings
/// come from the cluster view, and the node's own settings from the command line or from a file.
/// Each error is one sentence that names the option or the key.

#include <understudy/config.hpp>

#include "runtime/cluster/cluster_view.hpp"

#include <map>
#include <string>

namespace understudy {

/// The settings that a joining node brings along.
struct own_settings {
  std::string name;
  /// The keys of the node's `[[node]]` table, with the values as text.
  std::map<std::string, std::string> keys = {};
  std::string cluster = {};  ///< The expected name of the cluster, or empty.
  std::string users = {};    ///< The path of the users file. Empty uses the users of the view.
  std::vector<endpoint> seeds = {};
  bool is_witness = false;
};

/// Completes `own` from the configuration file `file`: with the node's `[[node]]` table, the
/// cluster's name and the users file. Ignores all other settings. Values in `own` take precedence.
result<own_settings> complete_from_file(own_settings own, const std::string& file);

/// Validates `own` as far as possible without the cluster's settings.
result<node_config> read_own_node(const own_settings& own, const config_schema& schema);

/// Returns the configuration of the node `own` in the cluster that `view` describes. The local node
/// is the first of `nodes`. Ignores the services and singletons that `schema` lacks.
result<cluster_config> received_config(const cluster_view& view, const own_settings& own,
                                       const config_schema& schema);

/// Returns the shared settings `next`, with the services of `previous` that `next` lacks. A node
/// can then start with the version of the program from before or after the removal of a service.
std::string with_removed_services(const std::string& next, const std::string& previous);

}  // namespace understudy
