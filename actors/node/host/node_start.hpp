#pragma once
/// One start of a node: chooses between the stored settings and those of the node's file
/// (runtime/node/settings/file_rules.hpp), records the start, and records why it has failed.

#include <understudy/app.hpp>

#include "actors/node/host/run_options.hpp"
#include "runtime/node/settings/received_config.hpp"
#include "runtime/node/settings/schema_catalog.hpp"
#include "runtime/node/settings/start_plan.hpp"

namespace understudy {

class node_start {
 public:
  /// `build` and app::version together identify the program.
  node_start(const app& application, const run_options& options, std::uint64_t build);

  /// Returns what a configuration file of the program may contain.
  const config_schema& language() const { return language_; }
  /// Fails if the program's stored types are incompatible with those that `view` lists.
  status check_stored_types(const cluster_view& view) const;

  /// What a node of an existing cluster has found before its start.
  struct sources {
    const cluster_view& view;
    bool is_view_stored;  ///< False if the view comes from another node.
    const own_settings& own;
    /// The node's file, read without app::read_config, or why it is invalid or missing.
    const result<cluster_config>& file;
    /// The data directory. Null if the node cannot use it, which the start will report.
    disk* storage;
  };

  /// Returns the configuration of the node, whose nodes are those of received_config(). Calls
  /// app::read_config, and so may throw or crash, but only after the start has been recorded.
  result<cluster_config> configure(const sources& found);
  /// Completes `seed`, the configuration of a node that knows no view.
  void configure_seed(cluster_config& seed) const;
  /// Keeps the client ports of a node that runs the stored settings where `view` has them, if its
  /// `file` opens them under stricter rules. Returns the keys of these ports.
  std::vector<std::string> withhold_new_ports(own_settings& own, const cluster_view& view,
                                              const result<cluster_config>& file) const;

  /// Returns the data directory in which the start is recorded, if it is.
  const std::optional<std::string>& directory() const { return directory_; }
  /// Returns true if the node runs the other source, because the previous start has failed.
  bool is_fallback() const { return plan_.failed_start.has_value(); }
  /// Records that the node has ended with `error`, unless its settings are proven. Returns true
  /// if the node should start again at once, with the other source.
  bool record_failure(disk& storage, const std::string& error) const;
  /// Records that the node has stopped on request. If its start was under way and had no problem so
  /// far, it counts neither as a success nor as a failure.
  void record_stop(disk& storage) const;

 private:
  result<cluster_config> configure_with(const sources& found);
  void describe_node(const sources& found);
  void choose(const sources& found);
  const std::string& chosen_settings(const cluster_view& view) const;
  bool has_other_good_settings(const cluster_view& view) const;
  std::optional<start_plan> fallback_after(const start_record& failed, const sources& found) const;
  void complete(cluster_config& config, const start_plan& plan) const;

  config_schema language_;
  program_schemas stored_types_;
  std::string accepted_schema_change_;
  std::uint64_t build_;
  start_plan plan_;
  std::optional<start_record> previous_;
  std::string last_good_settings_;
  std::optional<std::string> directory_;
};

}  // namespace understudy
