#pragma once
/// Computes a digest (a hash that serves as an etag) of a list of records, so that a client can
/// detect whether the records have changed. The same keys and values in the same order yield the
/// same digest on every node. The digest is never 0.
///
/// The digest is a truncated SHA-256. With a fast hash, a client could write another value with the
/// same digest, and a conditional write would then overwrite that value unnoticed.

#include "runtime/core/records/record_bytes.hpp"

#include <array>
#include <cstdint>
#include <string_view>

namespace understudy {

class records_digest {
 public:
  void add(std::string_view key, const record_bytes& bytes);
  std::uint64_t value() const { return hash_[0] | 1; }

 private:
  std::array<std::uint64_t, 4> hash_{};
};

}  // namespace understudy
