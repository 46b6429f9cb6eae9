#pragma once
/// The shared settings: a configuration file without its `[[node]]` tables, as TOML text. The
/// cluster view holds the only valid copy. All functions are pure, and treat a text that is not
/// valid TOML as empty. A function that reads the environment says so.
///
/// A string in a program's own table stays as its file has it, with its references to environment
/// variables, because a value may be a secret. Release 0.1.0 has stored the values instead. A first
/// line of comment tells the two forms apart, and that release drops it when it writes a text.

#include <understudy/config.hpp>

#include <string>
#include <vector>

namespace understudy {

/// Returns the shared settings of the file `root`. Omits the key `witnesses`, which describes
/// nodes. If `root` replaces variables, the framework's tables get those that are set.
std::string shared_settings_of(const toml_reader& root);

/// Returns the top-level keys that the framework reads. All others belong to the program.
const std::vector<std::string>& framework_tables();

/// Returns false if the program's tables in `text` have the form of release 0.1.0.
bool has_references(const std::string& text);

/// Returns `stored` with the references of the settings `file` in place of the values that release
/// 0.1.0 has stored for them, or unchanged if there are none. The values need not be those of this
/// node's environment, because an operator may change a leaked secret together with the upgrade.
std::string with_references(const std::string& stored, const std::string& file);

/// Returns the hash that release 0.1.0 has recorded for the settings `file`. Reads the environment.
std::uint64_t hash_with_values(const std::string& file);

/// Parses and validates `text` without knowing the program. Any service or singleton is accepted,
/// and the program's own tables are not checked. The result has one stand-in node.
result<cluster_config> parse_shared_settings(const std::string& text);

/// Like parse_shared_settings(), but reads only the keys that decide who may use the cluster.
result<cluster_config> parse_access_settings(const std::string& text);

/// Returns true if `text` has a table other than `[cluster]`.
bool has_tables_besides_cluster(const std::string& text);

/// A key that has different values in two versions of the settings.
struct settings_difference {
  std::string key;     ///< The dotted name, such as "service.kv.replicas".
  std::string before;  ///< The value as TOML text. Empty if the key is not set.
  std::string after;

  /// Returns true if a running node follows a change of the key.
  bool is_live() const;
  /// Returns false for the keys of a service or singleton that `node` does not run.
  bool is_used_by(const cluster_config& node) const;
  /// Returns "KEY: BEFORE -> AFTER".
  std::string describe() const;
};

/// Returns the differences in the order of their keys. A table without keys counts as a key. The
/// path in `cluster.users` is local to each machine, so only its presence counts. The `command`
/// of a health check does not count, because each node takes it from its own file (read_check()).
std::vector<settings_difference> compare_settings(const std::string& before,
                                                  const std::string& after);

/// Returns a hash of the values that compare_settings() compares, or 0 if `text` has none. Clusters
/// store the hash, so it must be the same in all releases.
std::uint64_t hash_settings(const std::string& text);

/// Returns the values of `text` that take effect only at a start, as lines of text. Nodes that have
/// the same lines run with the same settings, whenever they have started.
///
/// With `node`, omits the values that this node does not use. The stored settings keep the table of
/// a removed service, whereas a file does not.
std::string start_values_of(const std::string& text, const cluster_config* node = nullptr);

/// Returns the keys of `differences`.
std::vector<std::string> keys_of(const std::vector<settings_difference>& differences);

/// Returns `text` with the tables `[KIND.NAME]` of `source` that `text` lacks, for each of `names`.
std::string with_missing_tables(const std::string& text, const std::string& source,
                                const char* kind, const std::vector<std::string>& names);

/// Returns `next` with the services of `previous` that `next` lacks. A node can then start with the
/// version of the program from before or after the removal of a service.
std::string with_removed_services(const std::string& next, const std::string& previous);

/// Returns `text` without the table of the service `name`, or unchanged if it has no such table.
std::string without_service(const std::string& text, const std::string& name);

/// Returns true if the replicas of one service can use the same files under both settings.
bool has_same_layout(const service_config& x, const service_config& y);

/// Validates the settings `next`, and checks that they can follow `previous` without harm to the
/// data. Returns the parsed settings, or one sentence for the operator.
result<cluster_config> check_settings_change(const std::string& previous, const std::string& next);

/// Checks that each table of `next` is in `schema` or in `previous`. A node ignores the tables of
/// other versions of its program, and would therefore also ignore a misspelled table.
status check_added_tables(const std::string& previous, const std::string& next,
                          const config_schema& schema);

}  // namespace understudy
