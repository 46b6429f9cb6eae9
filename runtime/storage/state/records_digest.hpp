#pragma once
/// Computes a digest (a hash that serves as an etag) of a list of records, so that a client can
/// detect whether the records have changed. The same keys and values in the same order yield the
/// same digest. The digest is never 0.

#include "runtime/storage/state/record_bytes.hpp"

#include <xxhash.h>

#include <cstdint>
#include <string_view>

namespace understudy {

class records_digest {
 public:
  void add(std::string_view key, const record_bytes& bytes) {
    hash_ = XXH3_64bits_withSeed(key.data(), key.size(), hash_);
    if (bytes) hash_ = XXH3_64bits_withSeed(bytes->data(), bytes->size(), hash_);
  }
  std::uint64_t value() const { return hash_ | 1; }

 private:
  std::uint64_t hash_ = 0;
};

}  // namespace understudy
