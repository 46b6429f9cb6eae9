#pragma once
/// Ordered keys: the stored keys that can be read in byte order.
///
/// Records live in hash slots, which have no useful order. A record whose key starts with
/// `ordered_key_prefix` is in its slot like any other record, and its key is also in an ordered
/// index. The index is derived from the records, so logs, snapshots and backups do not contain it.

#include "runtime/core/records/record_bytes.hpp"

#include <functional>
#include <string>
#include <string_view>
#include <utility>

namespace understudy {

/// @internal The prefix of all ordered keys. Only the framework may write such keys.
inline constexpr std::string_view ordered_key_prefix{"\0.ordered\0", 10};

/// @internal Returns true if the stored key `key` belongs into the ordered index.
constexpr bool is_ordered_key(std::string_view key) {
  return !key.empty() && key.front() == '\0' && key.starts_with(ordered_key_prefix);
}

/// @internal The stored keys k with `from` <= k < `to` in byte order, and a direction of reading.
struct key_range {
  std::string from;         ///< The inclusive lower bound.
  std::string to;           ///< The exclusive upper bound. The range is empty if `to` <= `from`.
  bool is_reverse = false;  ///< True to read in descending order, from the end of the range.
};

/// @internal Returns the value of the record that is being visited, with the lifetime of a result
///   of `get()`. The value is loaded on demand, because on disk it costs a lookup of its own.
using value_loader = std::function<record_bytes()>;

/// @internal Visits one record of a range, and returns true to continue with the next. The
///   arguments are valid only during the call, which must not use the records in any other way.
using range_visitor = std::function<bool(std::string_view key, const value_loader& load_value)>;

/// @internal Returns the ascending range of the ordered keys that start with `prefix`.
inline key_range range_of_prefix(std::string prefix) {
  std::string to = prefix;
  while (!to.empty() && to.back() == '\xff') to.pop_back();
  if (to.empty()) return {std::move(prefix), "\xff"};  // Greater than every ordered key.
  to.back() = static_cast<char>(static_cast<unsigned char>(to.back()) + 1);
  return {std::move(prefix), std::move(to)};
}

}  // namespace understudy
