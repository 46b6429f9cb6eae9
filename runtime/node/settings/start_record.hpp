#pragma once
/// The record of a node's latest start, from which the next start learns that it has failed.
///
/// A node writes the record before the program sees any setting, and finishes it once its replicas
/// are open and its actors have started. A crash in between needs no handler to be noticed.

#include "runtime/ports/disk.hpp"

#include <cstdint>
#include <optional>
#include <string>

namespace understudy {

struct start_record {
  std::uint64_t settings_hash = 0;  ///< The result of hash_settings().
  std::uint64_t build = 0;          ///< Identifies the program.
  /// True once a start of this program with these settings has succeeded on the node.
  bool is_proven = false;
  bool is_finished = false;  ///< True once this start has succeeded.
  std::string error = {};    ///< Why this start has failed, if the node knows.

  /// Returns true if the settings are under suspicion. An unexplained end counts only against
  /// settings that have never worked, because it may also be a power failure or a `kill`.
  bool has_failed() const { return !is_finished && (!is_proven || !error.empty()); }

  friend bool operator==(const start_record&, const start_record&) = default;
};

/// Returns nullopt if the record is missing or damaged. Blocks.
std::optional<start_record> load_start_record(disk& storage);
/// Replaces the record. Blocks.
status store_start_record(disk& storage, const start_record& record);

}  // namespace understudy
