#pragma once
/// What a node has decided about its shared settings before its start. plan_start() makes the plan,
/// and node_settings keeps it while the node runs.

#include "runtime/node/settings/start_record.hpp"

namespace understudy {

enum class settings_source {
  stored,  ///< The settings in the cluster view.
  file,
  last_good  ///< Those of the node's last good start, after the stored settings have failed.
};

/// The shared part of a node's own configuration file.
struct own_file {
  bool is_applied = false;  ///< The option `--apply-settings`.
  std::string path = {};
  shared_settings settings = {};
  std::string users = {};  ///< The users file. Empty unless both files are valid.
  /// Like `users`, but also if one of the files is invalid, because it may still withdraw rights.
  parsed_users listed_users = {};
  std::string error = {};  ///< Why the file is invalid or missing, or empty.
  /// The result of hash_with_values() for `settings`, or 0. It never leaves the process.
  std::uint64_t hash_with_values = 0;
};

struct start_plan {
  own_file file = {};
  config_schema language = {};  ///< What the program's settings may contain. Has no `read_tables`.
  file_edit edit = {};  ///< How the node's files have changed since the cluster last followed them.
  shared_settings stored = {};  ///< The settings of the view, with_references().
  settings_source source = settings_source::file;
  shared_settings settings = {};  ///< Those of `source`, with all services of the cluster.
  bool knows_cluster = false;     ///< False if the node knew no view, so that it had only its file.
  start_record record = {};       ///< As at the beginning of this start.
  start_record previous = {};  ///< Of the previous start of the same build, or else of no settings.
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
  /// The rules of `settings`, unless those are the stored ones. They hold beside the cluster's
  /// (node_settings.hpp).
  std::optional<access_rules> file_access = {};
  std::map<std::string, std::string> node_keys = {};  ///< The `[[node]]` table that the node runs.
  /// The keys of the ports that stay where the view has them, although the file moves them.
  std::vector<std::string> withheld_ports = {};
  /// The services that stay in RocksDB against the settings, because the node's records are there.
  std::vector<std::string> kept_in_rocksdb = {};
};

}  // namespace understudy
