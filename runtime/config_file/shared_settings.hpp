#pragma once
/// The shared settings: a configuration file without its `[[node]]` tables. The cluster view holds
/// the only valid copy, as TOML text. All functions are pure, unless they say that they read the
/// environment.
///
/// A string in a program's own table stays as its file has it, with its references to environment
/// variables, because a value may be a secret. Release 0.1.0 has stored the values instead. A first
/// line of comment tells the two forms apart, and that release drops it when it writes a text.

#include <understudy/config.hpp>

#include "runtime/core/users/user_table.hpp"

namespace understudy {

/// The settings that decide who may use a node's client ports.
struct access_rules {
  user_role anonymous = user_role::none;  ///< The role of the clients that have not logged in.
  std::vector<std::string> http_hosts = {};
  std::vector<std::string> http_origins = {};
  bool allows_plain_text = false;  ///< The key `insecure`.
  bool has_users = false;          ///< True if the key `users` is set.

  friend bool operator==(const access_rules&, const access_rules&) = default;
};

/// Returns `x` with only the role, the hosts and the origins that `y` allows too.
access_rules stricter_of(access_rules x, const access_rules& y);

/// Returns the role of the clients that have not logged in.
user_role anonymous_role_of(const cluster_config& cluster);

/// One version of the settings, which need not be valid: a node also compares and merges those of
/// a later release. Immutable, and the copies share their content.
class shared_settings {
 public:
  struct content;

  shared_settings();
  explicit shared_settings(std::shared_ptr<const content> parsed) : content_(std::move(parsed)) {}

  const std::string& text() const;
  bool empty() const { return text().empty(); }
  /// Returns the root table, which is empty if the text is not valid TOML.
  toml_reader root() const;
  /// Returns the framework's tables without any node, or the first error. Accepts any service or
  /// singleton, and does not check the program's own tables.
  const result<cluster_config>& tables() const;
  /// Needs no other key to be valid. Returns the strictest rules if their own keys are invalid.
  const access_rules& access() const;
  /// Returns each value as one line of text, by its dotted key. A service counts as a key. The
  /// `command` of a health check does not, because each node takes it from its file (read_check()).
  const std::map<std::string, std::string>& values() const;
  /// Returns a hash of what compare_settings() compares, or 0 if there is no value. Clusters store
  /// the hash, so it must be the same in all releases.
  std::uint64_t hash() const;
  /// Returns false if the program's tables have the form of release 0.1.0.
  bool has_references() const;

  friend bool operator==(const shared_settings& x, const shared_settings& y) {
    return x.text() == y.text();
  }

 private:
  std::shared_ptr<const content> content_;
};

/// Parses the settings that an operator proposes, by the rules for a file.
shared_settings parse_settings(std::string text);

/// Parses settings that a cluster has stored or a node has sent. Drops, rewrites or clamps what
/// only builds before release 0.1.0 have accepted, and that release has kept. text() stays as it
/// is.
shared_settings upgrade_stored(std::string text);

/// Returns the shared settings of `file`, without the keys that matter only for the creation of the
/// cluster. Reads the environment: the framework's tables get the variables that are set.
shared_settings shared_settings_of(const toml_reader& file);

/// Returns the top-level keys that the framework reads. All others belong to the program.
const std::vector<std::string>& framework_tables();

/// Returns `stored` with the references of the settings `file` in place of the values that release
/// 0.1.0 has stored for them, or unchanged if there are none. The values need not be those of this
/// node's environment, because an operator may change a leaked secret together with the upgrade.
shared_settings with_references(const shared_settings& stored, const shared_settings& file);

/// Returns the hash that release 0.1.0 has recorded for the settings `file`. Reads the environment.
std::uint64_t hash_with_values(const shared_settings& file);

/// Returns true if there is a table other than `[cluster]`.
bool has_tables_besides_cluster(const shared_settings& settings);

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

/// Returns the differences in the order of their keys. The path in `cluster.users` is local to each
/// machine, so only its presence counts.
std::vector<settings_difference> compare_settings(const shared_settings& before,
                                                  const shared_settings& after);

/// Returns the values that take effect only at a start, as lines of text. Nodes that have the same
/// lines run with the same settings, whenever they have started.
///
/// With `node`, omits the values that this node does not use. The stored settings keep the table of
/// a removed service, whereas a file does not.
std::string start_values_of(const shared_settings& settings, const cluster_config* node = nullptr);

/// Returns the keys of `differences`.
std::vector<std::string> keys_of(const std::vector<settings_difference>& differences);

/// Adds the tables `[KIND.NAME]` of `source` that `settings` lack, for each of `names`.
shared_settings with_missing_tables(const shared_settings& settings, const shared_settings& source,
                                    const char* kind, const std::vector<std::string>& names);

/// Returns `next` with the services of `previous` that `next` lacks. A node can then start with the
/// version of the program from before or after the removal of a service.
shared_settings with_removed_services(const shared_settings& next, const shared_settings& previous);

/// Returns `settings` without the table of the service `name`, or unchanged if there is none.
shared_settings without_service(const shared_settings& settings, const std::string& name);

/// Returns true if the replicas of one service can use the same files under both settings.
bool has_same_layout(const service_config& x, const service_config& y);

/// Checks that the settings `next` are valid, and can follow `previous` without harm to the data.
/// The error is one sentence for the operator.
status check_settings_change(const shared_settings& previous, const shared_settings& next);

/// Checks that each table of `next` is in `schema` or in `previous`. A node ignores the tables of
/// other versions of its program, and would therefore also ignore a misspelled table.
status check_added_tables(const shared_settings& previous, const shared_settings& next,
                          const config_schema& schema);

}  // namespace understudy
