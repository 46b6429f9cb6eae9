#pragma once
/// One start of a node: reads the facts for plan_start(), carries out the plan, records the start,
/// and records why it has failed.

#include <understudy/app.hpp>

#include "actors/cluster/schemas/schema_catalog.hpp"
#include "actors/cluster/settings/received_config.hpp"
#include "actors/node/host/run_options.hpp"

namespace understudy {

class node_start {
 public:
  /// `build` and app::version together identify the program.
  node_start(const app& application, const run_options& options, std::uint64_t build);

  /// Returns what a configuration file of the program may contain.
  const config_schema& language() const { return language_; }
  /// Fails if the program's stored types are incompatible with those that `view` lists.
  status check_stored_types(const cluster_view& view) const;

  /// Plans the start of `own` in the cluster of `view`, and returns its received_config(). Calls
  /// app::read_config, and so may throw or crash, but only after the start has been recorded.
  /// `storage` is the data directory, or null if the node does not use it.
  result<cluster_config> configure(own_settings own, const cluster_view& view, bool is_view_stored,
                                   disk* storage);
  /// Plans the start of a node that knows no view, and so has only its file `seed`.
  void plan_seed(const cluster_config& seed);

  const start_plan& plan() const { return plan_; }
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
  config_schema language_;
  program_schemas stored_types_;
  std::string accepted_schema_change_;
  std::uint64_t build_;
  bool applies_settings_;
  start_plan plan_;
  std::optional<std::string> directory_;
};

}  // namespace understudy
