#pragma once
/// One record in memory, stored in a single allocation that is called a block.
///
/// A block has the layout [key length u32][value length u32][value][key]. The value starts at
/// offset 8, which provides the 8-byte alignment that Cap'n Proto requires.

#include "runtime/storage/state/record_heap.hpp"

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

namespace understudy::record_block {

inline constexpr std::size_t header_bytes = 8;

struct contents {
  std::string_view key;
  std::string_view value;

  /// Returns the size of the block in bytes.
  std::size_t size() const { return header_bytes + key.size() + value.size(); }
};

inline contents read(const std::byte* block) {
  std::uint32_t lengths[2];
  std::memcpy(lengths, block, header_bytes);
  const auto* text = reinterpret_cast<const char*>(block + header_bytes);
  return {{text + lengths[1], lengths[0]}, {text, lengths[1]}};
}

/// Allocates a block from `heap`, which must outlive the block.
inline std::byte* create(record_heap& heap, const contents& record) {
  auto* block = heap.allocate(record.size());
  const std::uint32_t lengths[] = {static_cast<std::uint32_t>(record.key.size()),
                                   static_cast<std::uint32_t>(record.value.size())};
  std::memcpy(block, lengths, header_bytes);
  auto* text = reinterpret_cast<char*>(block + header_bytes);
  record.value.copy(text, record.value.size());
  record.key.copy(text + record.value.size(), record.key.size());
  return block;
}

inline void destroy(std::byte* block) {
  record_heap::deallocate(block, read(block).size());
}

}  // namespace understudy::record_block
