#pragma once
/// Opens a change log whose older part may be damaged, and tells whether a log has lost its end.
/// All functions block. See also open_segmented_log() in change_log.hpp.

#include "runtime/ports/ports.hpp"
#include "runtime/storage/log/change_log.hpp"

namespace understudy {

struct opened_log {
  std::unique_ptr<change_log> log;
  /// The first damage that was skipped, if any. The log then begins after the last damage.
  std::optional<failure> damage;
};

/// Opens the log like open_segmented_log(), but treats all entries up to the last damaged record or
/// missing segment as compacted. The caller must check that a snapshot covers the entries before
/// first_index(), and must otherwise fail with `damage`. No damaged file changes before the first
/// call of compact().
result<opened_log> open_log_after_damage(const ports& node_ports, std::string directory,
                                         log_options options);

/// Returns the text of the event for skipped `damage` that a snapshot has turned out to cover.
inline std::string covered_damage_text(const failure& damage) {
  return "old log entries are damaged, but a snapshot covers them, so no write is lost; check this "
         "machine's disk: " +
         damage.text;
}

/// Returns a description of the loss if opening the log in `directory` has shown that the log lacks
/// its newest durable records (watermark.hpp), and otherwise nullopt. Such a log also counts as a
/// copy (is_log_copied()). The result stays until the log's next write.
result<std::optional<std::string>> describe_lost_end(disk& storage, const std::string& directory);

}  // namespace understudy
