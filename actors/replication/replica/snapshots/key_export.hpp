#pragma once
/// Exports the idempotency keys of a replica for a backup, in one format for all patterns.

#include "actors/replication/replica/requests/idempotency_table.hpp"

#include <string>

namespace understudy {

/// The keys of one replica, and how its pattern stores them.
struct exported_keys {
  const idempotency_table* table = nullptr;
  /// Where the fingerprint starts in the result of a key. The reply follows it.
  std::size_t fingerprint_offset = 0;
  bool lacks_top_bit = false;  ///< See message::SavedKey.
};

/// Returns the next keys at `position` as a serialized message::SavedKeys, or an empty string if
/// this part has none. Advances `position`, which becomes nullopt at the end.
std::string export_keys(const exported_keys& keys,
                        std::optional<idempotency_table::cursor>& position);

}  // namespace understudy
