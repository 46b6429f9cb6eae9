#pragma once
/// A random configuration file. The generator knows small and large values of each key, but not
/// which keys go together: it keeps every value that the real parser accepts.

#include <understudy/config.hpp>

#include "tests/swarm/choices.hpp"

#include <map>

namespace understudy::swarm {

struct cluster_file {
  /// Keys and their values as TOML text.
  using table = std::map<std::string, std::string>;

  std::map<std::string, table> shared;  ///< By the table's name, such as "service.kv".
  std::map<std::string, table> nodes;

  /// Adds a `[[node]]` table with only the required keys.
  void add_node(const std::string& name);
  bool has_auto_init() const { return !shared.at("cluster").contains("auto_init"); }
  std::string text() const;
  /// Parses the file for a program that has exactly the file's services and singletons.
  result<cluster_config> parse() const;
};

/// Makes `file` that of the first or the second version of the program. The second version adds a
/// service with a leader.
void set_version(cluster_file& file, bool is_second);

/// Draws the file of a new cluster. Its services are some of those in application.hpp.
cluster_file draw_cluster_file(choices& draw);
/// Changes each key that `settings apply` may change with the probability `share`.
void draw_settings(cluster_file& file, choices& draw, double share);
/// Changes the priority, weight, zone or host of the node `name`.
void draw_node(cluster_file& file, choices& draw, const std::string& name);

}  // namespace understudy::swarm
