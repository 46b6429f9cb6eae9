#pragma once
/// The set of records that a request may access, which the service declares before the request
/// runs.
///
/// The key set determines the partition that executes the request, so an access to any other record
/// is rejected, with any number of partitions.

#include "runtime/core/records/partition.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// The records that one request accesses. Set at most one field. An empty set routes the request to
/// partition 0.
struct key_set {
  /// The keys of the records, which must all be in one partition.
  std::vector<std::string> keys = {};
  /// If set, every partition executes the request, and this function combines the replies.
  request_route::merge_function merge_replies = nullptr;
  /// The index of the partition that must execute the request.
  std::optional<std::uint64_t> partition = {};
  /// True if the request needs all records atomically, which is possible only with one partition.
  bool all_records = false;

  /// Adds the records in `other` to this set, for a request that combines two operations. If
  /// `other` sets any field except `keys`, this set then needs all records of the service
  /// (`all_records`).
  void merge(key_set other);
};

/// Formats a key for text output, escaping spaces, backslashes and non-printable bytes as `\xNN`.
std::string escape_key(std::string_view key);
/// Formats a key for an error message: escaped, quoted, and shortened if the key is long.
std::string quote_key(std::string_view key);

/// Returns the substring of a record key that is hashed to select the partition. A null function
/// selects the whole key.
using partition_key_function = std::string_view (*)(std::string_view key);

/// Returns the route of a request that accesses `accessed` in a service with `partitions`
/// partitions. Sets request_route::error if the keys span partitions or the request needs
/// `all_records`.
request_route route_of(const key_set& accessed, std::uint32_t partitions,
                       partition_key_function partition_key = nullptr);

}  // namespace understudy
