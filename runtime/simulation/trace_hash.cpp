#include "runtime/simulation/trace_hash.hpp"

#include <xxhash.h>

namespace understudy::sim {

// With what came before as its seed, XXH3 is slow for all but short pieces; a stream would buffer
// every one of them.
void trace_hash::add(std::span<const std::byte> bytes) {
  add(std::uint64_t{XXH3_64bits(bytes.data(), bytes.size())});
}

}  // namespace understudy::sim
