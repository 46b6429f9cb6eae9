#pragma once
/// The hash function that assigns record keys to slots. A scan visits the records slot by slot, and
/// a key never changes its slot.

#include <cstdint>
#include <string_view>

namespace understudy {

/// The number of slots in each partition. A scan position is a slot number below this count.
inline constexpr std::uint32_t slots_per_partition = 16384;

/// Returns the 64-bit hash of a record key. The low bits select the slot, and the higher bits
/// select the bucket within the slot. `partition_of()` uses an independent hash.
std::uint64_t key_hash(std::string_view key);

}  // namespace understudy
