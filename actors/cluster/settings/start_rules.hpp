#pragma once
/// Decides with which shared settings, ports and access rules a node starts. Pure.
///
/// A start has a *usual* source of settings, and at most one *other* source, which it takes if the
/// previous start has failed with the usual one. The first row that applies gives both:
///
/// | the node has                                | usual  | other                                 |
/// |---------------------------------------------|--------|---------------------------------------|
/// | no view                                     | file   | none                                  |
/// | a new file that it may run (file_rules.hpp) | file   | stored                                |
/// | last good settings                          | stored | last_good, if they differ and may run |
/// | none of these                               | stored | file, if it differs and may run       |

#include "actors/cluster/settings/received_config.hpp"

namespace understudy::metadata {

/// What a node has found before its start.
struct start_facts {
  own_settings own = {};
  config_schema language = {};
  std::uint64_t build = 0;             ///< Identifies the program.
  const cluster_view* view = nullptr;  ///< Null if the node knows no cluster.
  shared_settings stored = {};         ///< The settings of `view`.
  bool is_view_stored = false;         ///< False if the view comes from another node.

  // The rest comes from the data directory (start_record.hpp).
  access_texts pending_files = {};
  std::optional<access_texts> settled_files = {};
  bool is_directory_replaced = false;
  shared_settings last_good = {};
  std::optional<start_record> previous = {};
};

/// Leaves start_plan::kept_in_rocksdb to the caller, who can read the snapshots.
start_plan plan_start(const start_facts& facts);

}  // namespace understudy::metadata
