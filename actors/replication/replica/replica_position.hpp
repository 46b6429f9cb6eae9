#pragma once
/// Describes which log entries a replica has applied, for any replication pattern.

#include "actors/replication/multi_writer/crdt/version_vector.hpp"
#include "messages/ids.hpp"
#include "runtime/core/bytes.hpp"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>

namespace understudy {

/// Every replica covers the default position.
struct replica_position {
  log_index index = {};              ///< Leader-follower only: the last applied entry.
  crdt::version_vector vector = {};  ///< Leader-leader and leaderless only: the applied entries.

  /// Returns true if a replica at this position has applied all entries of `other`.
  bool covers(const replica_position& other) const {
    return index >= other.index && vector.covers(other.vector);
  }

  /// Extends this position to cover `other`.
  void merge(const replica_position& other) {
    index = std::max(index, other.index);
    vector.merge(other.vector);
  }

  std::string encode() const {
    std::string bytes;
    put_u64(bytes, index.value);
    vector.encode(bytes);
    return bytes;
  }

  /// Decodes the result of encode(). Returns nullopt if `bytes` is malformed.
  static std::optional<replica_position> decode(std::string_view bytes) {
    if (bytes.size() < sizeof(std::uint64_t)) return std::nullopt;
    const log_index applied{get_u64(bytes.data())};
    bytes.remove_prefix(sizeof(std::uint64_t));
    auto decoded = crdt::version_vector::decode(bytes);
    if (!decoded) return std::nullopt;
    return replica_position{applied, std::move(*decoded)};
  }
};

}  // namespace understudy
