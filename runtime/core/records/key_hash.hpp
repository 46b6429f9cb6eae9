#pragma once
/// The hash function that assigns each record key to a slot, one of a fixed number of buckets in a
/// partition. A scan visits the records slot by slot, and a key never changes its slot.

#include <cstdint>
#include <string_view>

namespace understudy {

/// The number of hash slots (fixed buckets of keys) in each partition. A scan of the records uses a
/// slot number below this count as its position.
inline constexpr std::uint32_t slots_per_partition = 16384;

/// Returns the 64-bit hash of a record key, which is the same on every node. The low bits select
/// the key's slot (one of the fixed key groups of a partition). `partition_of()` uses an
/// independent hash. A client can construct any number of keys with the same hash.
std::uint64_t key_hash(std::string_view key);

}  // namespace understudy
