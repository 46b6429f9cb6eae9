#include "runtime/simulation/trace_hash.hpp"

#include <xxhash.h>

namespace understudy::sim {

// Hash the bytes without a seed and mix in the result. Seeded XXH3 is slow for all but short
// inputs, and the streaming API would copy every input into a buffer.
void trace_hash::add(std::span<const std::byte> bytes) {
  add(std::uint64_t{XXH3_64bits(bytes.data(), bytes.size())});
}

}  // namespace understudy::sim
