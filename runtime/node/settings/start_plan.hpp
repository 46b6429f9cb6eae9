#pragma once
/// What a node has decided about its shared settings before its start, by the rules of
/// file_rules.hpp. The plan travels in the origin of the configuration (config_origin.hpp).

#include "runtime/node/settings/access_rules.hpp"
#include "runtime/node/settings/file_edits.hpp"
#include "runtime/node/settings/file_rules.hpp"
#include "runtime/node/settings/start_record.hpp"

#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

struct cluster_view;

/// The shared part of a node's own configuration file.
struct own_file {
  bool is_applied = false;  ///< The option `--apply-settings`.
  std::string origin = {};  ///< Names the settings in the log.
  std::string settings = {};
  std::string users = {};  ///< The content of the users file, or empty.
  std::string error = {};  ///< Why the file is invalid or missing, or empty.
  /// The result of hash_with_values() for `settings`, or 0. It never leaves the process.
  std::uint64_t hash_with_values = 0;
};

struct start_plan {
  own_file file = {};
  file_edit edit = {};  ///< How the node's files have changed since the cluster last followed them.
  settings_source source = settings_source::file;
  bool knows_cluster = false;  ///< False if the node knew no view, so that it had only its file.
  start_record record = {};    ///< As at the beginning of this start.
  /// The start with the other source, if the node has chosen `source` because that has failed.
  std::optional<start_record> failed_start = {};
  /// True if the node would take the other source after a failure of this start.
  bool has_other_source = false;
  /// True if the node has last started well with other settings, which makes these the suspects of
  /// a failing actor.
  bool has_new_settings = false;
  /// True if the node has replaced its data directory. It may be a new machine from an old image.
  bool has_empty_disk = true;
  bool has_stored_view = false;  ///< False if the node knew no view, or has it from another node.
  /// The rules of the file, if the node runs it. They hold beside the cluster's
  /// (node_settings.hpp).
  std::optional<access_rules> file_access = {};
  /// The keys of the ports that stay where the view has them, although the file moves them.
  std::vector<std::string> withheld_ports = {};
  /// Checks that each node of a view would accept these settings with its addresses. May be null.
  std::function<status(const cluster_view&, const std::string& settings)> check_nodes = {};
  /// The services that stay in RocksDB against the settings, because the node's records are there.
  std::vector<std::string> kept_in_rocksdb = {};
};

}  // namespace understudy
