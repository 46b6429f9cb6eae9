#include "runtime/core/records/key_hash.hpp"

#include <xxhash.h>

namespace understudy {

std::uint64_t key_hash(std::string_view key) {
  return XXH3_64bits(key.data(), key.size());
}

}  // namespace understudy
