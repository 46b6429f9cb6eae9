#pragma once
/// The keys of a `[[node]]` table, apart from the endpoints that a program adds for its frontends.
/// The configuration file, the settings of a node that has joined, and the options of `run --join`
/// all follow this table. config.cpp reads the values.

#include <algorithm>
#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// Says which files accept a key.
enum class node_key_scope {
  common,     ///< All files, including those of a program with its own format, such as `guard`.
  cluster,    ///< The file of a cluster.
  addresses,  ///< The file of a cluster that has virtual addresses.
};

struct node_key {
  std::string_view name;
  node_key_scope scope;
  /// The position of the key's option in `run --help`, or 0 if `run --join` has no such option.
  int help_position = 0;
  std::string_view help = {};
};

/// The error about an unknown key lists the keys in this order.
inline constexpr node_key node_key_table[] = {
    {"name", node_key_scope::common},
    {"address", node_key_scope::common, 1,
     "The address at which the other nodes reach this node, HOST:PORT"},
    {"listen", node_key_scope::common, 4,
     "The local address for the other nodes, if it differs from --address"},
    {"admin", node_key_scope::common, 3, "The address of the HTTP API, HOST:PORT"},
    {"data", node_key_scope::common, 2, "The data directory"},
    {"tls", node_key_scope::common, 14,
     "The directory of the node's certificate (default with a token: DATA/tls)"},
    {"certificate_name", node_key_scope::common},
    {"audit_file", node_key_scope::common, 13,
     "The file for the audit lines (default: the standard output)"},
    {"priority", node_key_scope::cluster, 8,
     "The node's preference in elections, 1 to 100 (default: 1)"},
    {"memory_max", node_key_scope::cluster, 9, "The node's memory limit, such as 2GiB"},
    {"zone", node_key_scope::cluster, 5, "The node's failure domain, such as a rack"},
    {"host", node_key_scope::cluster, 6, "The name of a machine that several nodes share"},
    {"weight", node_key_scope::cluster, 7,
     "The node's relative share of the replicas (default: 1)"},
    {"interface", node_key_scope::addresses, 12, "The network interface for virtual addresses"},
    {"threads", node_key_scope::cluster, 10,
     "The number of threads for CAF actors (default: the cores)"},
    {"http_threads", node_key_scope::cluster, 11,
     "The number of threads that serve --admin (default: by the cores)"},
};

/// Returns the names of the keys that have one of `scopes`, in the order of the table.
inline std::vector<std::string> node_key_names(std::initializer_list<node_key_scope> scopes) {
  std::vector<std::string> names;
  for (const auto& key : node_key_table)
    if (std::ranges::count(scopes, key.scope) > 0) names.emplace_back(key.name);
  return names;
}

}  // namespace understudy
