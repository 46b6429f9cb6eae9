#pragma once
/// Reads the framework's tables, for load_config() and for the shared settings. A program with its
/// own file format, such as `guard`, reads only `[cluster]` and the common keys of `[[node]]`. The
/// functions throw config_error for invalid input, and are defined in config.cpp.

#include <understudy/config.hpp>

#include "runtime/config_file/command_line.hpp"
#include "runtime/core/config/toml_reader.hpp"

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

/// Reads all tables of `from` apart from the program's own. The result has no origin.
cluster_config read_framework_tables(const toml_reader& from, const config_schema& schema,
                                     file_purpose purpose, const local_nodes& local = {});

}  // namespace understudy
