#pragma once
/// Every key of the configuration file, with one row for each (setting.hpp). The readers, the
/// options of `run --join` and the rules for a change of the settings all follow these rows. A test
/// compares them with docs/reference/configuration.md.
///
/// The error about an unknown key lists the keys in the order of their rows.

#include <understudy/config.hpp>

#include "runtime/config_file/setting.hpp"

#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

const setting_rows<cluster_config>& cluster_keys();
const setting_rows<timing>& timing_keys();
const setting_rows<link_config>& link_keys();
const setting_rows<log_config>& log_keys();
const setting_rows<move_config>& move_keys();
const setting_rows<tracing_config>& tracing_keys();
const setting_rows<service_config>& service_keys();
/// The keys that the virtual addresses of a service share with a singleton.
const setting_rows<group_config>& group_keys();
/// The further keys of a service with virtual addresses.
const setting_rows<address_config>& address_keys();
const setting_rows<singleton_config>& singleton_keys();

/// Says which files accept a key of `[[node]]`.
enum class node_key_scope {
  common,     ///< All files, including those of a program with its own format, such as `guard`.
  cluster,    ///< The file of a cluster.
  addresses,  ///< The file of a cluster that has virtual addresses.
};

/// A key of `[[node]]`, apart from the endpoints that a program adds for its frontends.
struct node_key : setting<node_config> {
  node_key_scope scope;
  /// The position of the key's option in `run --help`, or 0 if `run --join` has no such option.
  int help_position = 0;
  std::string help = {};
  /// True if only the node itself uses the value, so that other nodes may lack its variables.
  bool is_private = false;
};

const std::vector<node_key>& node_keys();
/// The keys of `[[node]]` whose values are paths.
inline constexpr const char* node_path_keys[] = {"data", "tls", "audit_file"};
/// Returns the names of the keys of `[[node]]` that have one of `scopes`.
std::vector<std::string> node_key_names(std::initializer_list<node_key_scope> scopes);

/// A row with the name of its table, such as "log", or "service" for each `[service.NAME]`.
struct listed_setting {
  std::string table;
  const setting_info* row;
};

/// Returns the rows of all tables.
const std::vector<listed_setting>& all_settings();
/// Returns the row of a key such as "log.retain_bytes" or "service.kv.replicas". Returns null for
/// an unknown key, and for a key of the program's own tables.
const setting_info* find_setting(std::string_view key);

}  // namespace understudy
