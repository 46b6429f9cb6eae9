#pragma once
/// What a node keeps on its disk about its starts, so that the next start finds a way back.
///
/// A node records a start before the program sees any setting, and marks the record as proven once
/// its replicas are open and its actors have started. A crash in between therefore needs no handler
/// to be noticed. All functions block.

#include "runtime/node/settings/file_edits.hpp"
#include "runtime/ports/disk.hpp"

#include <cstdint>
#include <optional>
#include <string>

namespace understudy {

struct start_record {
  std::uint64_t settings_hash = 0;  ///< See shared_settings::hash().
  std::uint64_t build = 0;          ///< Identifies the program.
  /// True once this program has started with these settings on the node. A later failure then has
  /// another cause, such as a port in use or a `kill`, which other settings would not cure.
  bool is_proven = false;
  std::string error = {};  ///< Why the start has failed, if the node knows.
  /// True if the node has given up this start by itself, and so would do that again. After a crash
  /// or a hanging actor, it depends on somebody to restart it.
  bool is_abandoned = false;
  /// How often the node has come up on a fallback since it last did with its usual source.
  unsigned fallbacks = 0;

  friend bool operator==(const start_record&, const start_record&) = default;
};

/// Returns nullopt if the record is missing or damaged.
std::optional<start_record> load_start_record(disk& storage);
status store_start_record(disk& storage, const start_record& record);

/// Reads node_file::last_good, settled or pending. Returns nullopt if that is missing or damaged.
/// These files have the format of a view, for the sake of its checksum.
std::optional<access_texts> load_access_texts(disk& storage, const std::string& path);
/// Writes nothing unless the texts have changed.
status store_access_texts(disk& storage, const std::string& path, const access_texts& texts);
/// Returns the settings of the last start that has succeeded, which may be empty.
shared_settings load_last_good_settings(disk& storage);

}  // namespace understudy
