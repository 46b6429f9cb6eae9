#pragma once
/// Finds the current nodes of a running cluster for the commands. The nodes of the configuration
/// file are only seeds: the commands use the nodes and the settings of the cluster view that the
/// majority has, or else of the newest view.

#include <understudy/config.hpp>

#include "runtime/node/cluster/cluster_view.hpp"

namespace understudy {

struct discovered_cluster {
  /// The configuration, in which `view` has replaced the nodes and the shared settings of the file.
  /// The nodes that are linked to a majority come first, and those that have not responded last.
  cluster_config config;
  /// Has no nodes if no seed has returned a view. `config` then has the nodes of the file.
  view_ptr view = std::make_shared<const cluster_view>();
  /// The node that has returned `view`, or an empty string.
  std::string contact = {};
  /// The nodes of the file that have responded, but are not members: they belong to another
  /// cluster or to a copy of this one, or they have no data and are not in `view`.
  std::vector<node_config> outsiders = {};
  /// The names of the nodes that have responded, but are cut off from a majority that exists.
  std::vector<std::string> minority = {};
};

/// Asks all nodes of `config` for their views in parallel, which blocks for at most 2 s. If none
/// of them has a majority, also asks the other nodes of the view. Ignores the views of another
/// cluster with the same name, and of a copy.
discovered_cluster discover_cluster(cluster_config config, const config_schema& schema);

/// Has only the seed with the admin address `admin` (HOST:PORT). If `config` is empty, the result
/// has the cluster's own settings, which `schema` describes. Errors: invalid_config for a malformed
/// address or a node of another cluster or program, and unreachable.
result<discovered_cluster> discover_cluster_at(const std::string& admin, cluster_config config,
                                               const config_schema& schema);

}  // namespace understudy
