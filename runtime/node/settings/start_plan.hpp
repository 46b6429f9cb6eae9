#pragma once
/// What a node has decided about its shared settings before its start, by the rules of
/// file_rules.hpp. The plan travels in the origin of the configuration (config_origin.hpp).

#include "runtime/node/settings/access_rules.hpp"
#include "runtime/node/settings/file_rules.hpp"
#include "runtime/node/settings/start_record.hpp"

#include <optional>
#include <string>
#include <vector>

namespace understudy {

/// The shared part of a node's own configuration file.
struct own_file {
  bool is_applied = false;  ///< The option `--apply-settings`.
  std::string settings = {};
  std::string users = {};  ///< The content of the users file, or empty.
  std::string error = {};  ///< Why the file is invalid or missing, or empty.
};

struct start_plan {
  own_file file = {};
  settings_source source = settings_source::file;
  /// The record of this start. Unset if the node knew no view, so that it had only its file.
  std::optional<start_record> record = {};
  /// The start with the other source, if the node has chosen `source` because that has failed.
  std::optional<start_record> failed_start = {};
  /// True if the node would take the other source after a failure of this start.
  bool has_other_source = false;
  /// True if the node had no view on its disk. It may be a new machine from an old image.
  bool has_empty_disk = true;
  /// The rules of the file, if they hold beside the cluster's (node_settings.hpp).
  std::optional<access_rules> file_access = {};
  /// The services that stay in RocksDB against the settings, because the node's records are there.
  std::vector<std::string> kept_in_rocksdb = {};
};

}  // namespace understudy
