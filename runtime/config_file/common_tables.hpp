#pragma once
/// Reads the `[cluster]` table and the common keys of `[[node]]`, for load_config() and for a
/// program with its own file format, such as `guard`. The functions throw config_error for invalid
/// input, and are defined in config.cpp.

#include <understudy/config.hpp>

#include "runtime/config_file/command_line.hpp"
#include "runtime/core/config/toml_reader.hpp"

#include <map>
#include <string>
#include <vector>

namespace understudy {

/// Returns "local" if the `address` of every node in `file` is loopback, and otherwise "lan".
/// Leaves the errors in the nodes' tables to read_node_table().
std::string default_profile_of(const toml_reader& file);

/// Reads the `[cluster]` table of `file` into `out`. Accepts only the given keys and timing
/// profiles.
void read_cluster_table(const toml_reader& file, const std::vector<std::string>& keys,
                        const std::vector<std::string>& profiles, cluster_config& out);

/// Reads the common keys of a `[[node]]` table, and `interface`. The values of `endpoint_keys` are
/// stored in node_config::frontends. The table may also contain `other_keys`.
///
/// Only the node itself uses `data`, `tls`, `listen`, `interface` and `audit_file`. Unless the node
/// is one of `local`, these keys may refer to unset variables, which then stay in the value.
node_config read_node_table(const toml_reader& from, const std::vector<std::string>& endpoint_keys,
                            const std::vector<std::string>& other_keys, const local_nodes& local);

/// Checks that anonymous access beyond loopback is an explicit choice. `public_keys` lists the keys
/// of the endpoints that take no login. Requires that the nodes have been read.
void check_anonymous_access(const toml_reader& file, const cluster_config& config,
                            const std::vector<std::string>& public_keys);

/// Checks `[timing]` and the `[service.NAME]` tables of `file` by the rules for a file, which are
/// stricter than those for stored settings. Returns the errors, by "KEY=VALUE" for a timeout, and
/// by "service.NAME" for a service.
std::map<std::string, std::string> find_retired_values(const toml_reader& file,
                                                       const timing& timing);

/// Reads a whole configuration whose only `[[node]]` table belongs to a node that takes its
/// settings from the cluster. `other_nodes` are the remaining nodes of the cluster view.
cluster_config read_received_file(const toml_reader& root, const std::string& file,
                                  const config_schema& schema,
                                  const std::vector<node_config>& other_nodes);

}  // namespace understudy
