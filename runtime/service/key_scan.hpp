#pragma once
/// Lists the keys of a partition page by page, like Redis's SCAN.
///
/// The order is (slot, key). A position in this order does not depend on the replica, the storage
/// engine or other records, so each page may be read by another request on another node. A record
/// that exists throughout is returned exactly once. The exception is a slot into which a client has
/// deliberately put thousands of keys: there, a record can be missed while a write to it is
/// uncommitted.

#include <understudy/record.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// A position in the order (slot, key). Everything up to and including `key` in `slot` has been
/// visited.
struct key_position {
  std::uint32_t slot = 0;  ///< The hash slot, below `slots_per_partition`.
  std::string key = {};    ///< The last visited key. Empty at the start of the slot.
};

/// The result of scan_keys().
struct key_page {
  std::vector<std::string> keys;  ///< Stored keys, with their prefix.
  /// Where the next page starts, or nullopt after the last page.
  std::optional<key_position> next;
};

/// Returns at most `count_max` keys that start with `prefix` and follow `after`. The work is
/// bounded, so a page may be short or empty although further pages follow. A position beyond the
/// last slot gives an empty last page.
key_page scan_keys(record_view& records, std::string_view prefix, const key_position& after,
                   std::size_t count_max);

}  // namespace understudy
