#pragma once
/// A number for what some records are: the same for the same keys with the same bytes, in the same
/// order. Never 0. Tells whoever has seen them before whether they were written since.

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
