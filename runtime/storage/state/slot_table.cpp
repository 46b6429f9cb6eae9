#include "runtime/storage/state/slot_table.hpp"

#include "runtime/storage/state/state.hpp"

#include <xxhash.h>

#include <cstring>
#include <utility>

namespace understudy {
namespace {

constexpr std::size_t block_header_bytes = 8;

struct block_lengths {
  std::uint32_t key;
  std::uint32_t value;
};

block_lengths lengths_of(const std::byte* block) {
  block_lengths sizes;
  std::memcpy(&sizes, block, sizeof sizes);
  return sizes;
}

void write_block(std::byte* block, std::string_view key, std::string_view value) {
  block_lengths sizes{static_cast<std::uint32_t>(key.size()),
                      static_cast<std::uint32_t>(value.size())};
  std::memcpy(block, &sizes, sizeof sizes);
  value.copy(reinterpret_cast<char*>(block + block_header_bytes), value.size());
  key.copy(reinterpret_cast<char*>(block + block_header_bytes + value.size()), key.size());
}

std::byte* new_block(record_heap& heap, std::string_view key, std::string_view value) {
  auto* block = heap.allocate(block_header_bytes + key.size() + value.size());
  write_block(block, key, value);
  return block;
}

void free_block(std::byte* block) {
  const auto [key, value] = lengths_of(block);
  record_heap::deallocate(block, block_header_bytes + key + value);
}

}  // namespace

std::uint64_t key_hash(std::string_view key) {
  return XXH3_64bits(key.data(), key.size());
}

slot_table::slot_table(slot_table&& other) noexcept
    : buckets_(std::move(other.buckets_)),
      capacity_(std::exchange(other.capacity_, 0)),
      count_(std::exchange(other.count_, 0)) {}

slot_table& slot_table::operator=(slot_table&& other) noexcept {
  if (this == &other) return *this;
  release();
  buckets_ = std::move(other.buckets_);
  capacity_ = std::exchange(other.capacity_, 0);
  count_ = std::exchange(other.count_, 0);
  return *this;
}

slot_table::~slot_table() {
  release();
}

void slot_table::release() {
  for (std::uint32_t i = 0; i < capacity_; ++i)
    if (blocks()[i]) free_block(blocks()[i]);
  capacity_ = count_ = 0;
}

slot_table::entry slot_table::read(const std::byte* block) {
  auto length = lengths_of(block);
  const auto* text = reinterpret_cast<const char*>(block + block_header_bytes);
  return {{text + length.value, length.key}, {text, length.value}};
}

std::uint32_t slot_table::locate(std::string_view key, std::uint64_t hash) const {
  if (capacity_ == 0) return not_found;
  for (auto bucket = home_bucket(hash); blocks()[bucket]; bucket = (bucket + 1) & (capacity_ - 1))
    if (tags()[bucket] == tag(hash) && read(blocks()[bucket]).key == key) return bucket;
  return not_found;
}

void slot_table::prefetch_buckets(std::uint64_t hash) const {
  if (capacity_ == 0) return;
  prefetch(&tags()[home_bucket(hash)]);
  prefetch(&blocks()[home_bucket(hash)]);
}

/// Returns the first block whose tag matches `hash`, or null. Compares no keys, so that no block is
/// read.
const std::byte* slot_table::find_by_tag(std::uint64_t hash) const {
  if (capacity_ == 0) return nullptr;
  auto bucket = home_bucket(hash);
  while (blocks()[bucket] && tags()[bucket] != tag(hash)) bucket = (bucket + 1) & (capacity_ - 1);
  return blocks()[bucket];
}

void slot_table::prefetch_header(std::uint64_t hash) const {
  if (const auto* block = find_by_tag(hash)) prefetch(block);
}

void slot_table::prefetch_body(std::uint64_t hash) const {
  constexpr std::size_t cache_line_bytes = 64;
  constexpr std::size_t lines_max = 8;
  const auto* block = find_by_tag(hash);
  if (block == nullptr) return;
  const auto [key, value] = lengths_of(block);
  const auto bytes = block_header_bytes + key + value;
  for (std::size_t i = 1; i < lines_max && i * cache_line_bytes < bytes; ++i)
    prefetch(block + i * cache_line_bytes);
  prefetch(block + bytes - 1);  // The key is at the end of the block, which the loop may not reach.
}

void slot_table::prefetch_blocks() const {
  for (std::uint32_t i = 0; i < capacity_; ++i) prefetch(blocks()[i]);
}

const std::byte* slot_table::find(std::string_view key, std::uint64_t hash) const {
  auto bucket = locate(key, hash);
  return bucket == not_found ? nullptr : blocks()[bucket];
}

bool slot_table::put(record_heap& heap, std::string_view key, std::uint64_t hash,
                     std::string_view value) {
  auto bucket = locate(key, hash);
  if (bucket != not_found) {
    if (lengths_of(blocks()[bucket]).value == value.size()) {
      value.copy(reinterpret_cast<char*>(blocks()[bucket] + block_header_bytes), value.size());
    } else {
      // Allocate first, because `key` may point into the old block.
      auto* block = new_block(heap, key, value);
      free_block(std::exchange(blocks()[bucket], block));
    }
    return false;
  }
  if ((count_ + 1) * 8ull > capacity_ * 7ull) grow();
  insert_block(new_block(heap, key, value), hash);
  ++count_;
  return true;
}

bool slot_table::erase(std::string_view key, std::uint64_t hash) {
  auto hole = locate(key, hash);
  if (hole == not_found) return false;
  free_block(std::exchange(blocks()[hole], nullptr));
  --count_;
  // Backward-shift deletion: move displaced records into the hole, so that no probe sequence ends
  // early.
  const auto mask = capacity_ - 1;
  for (auto bucket = (hole + 1) & mask; blocks()[bucket]; bucket = (bucket + 1) & mask) {
    auto preferred = home_bucket(key_hash(read(blocks()[bucket]).key));
    if (((bucket - preferred) & mask) < ((bucket - hole) & mask)) continue;
    blocks()[hole] = std::exchange(blocks()[bucket], nullptr);
    tags()[hole] = tags()[bucket];
    hole = bucket;
  }
  return true;
}

void slot_table::insert_block(std::byte* block, std::uint64_t hash) {
  auto bucket = home_bucket(hash);
  while (blocks()[bucket]) bucket = (bucket + 1) & (capacity_ - 1);
  blocks()[bucket] = block;
  tags()[bucket] = tag(hash);
}

void slot_table::grow() {
  const auto old_blocks = std::move(buckets_);
  const auto old_capacity = capacity_;
  capacity_ = old_capacity == 0 ? 4u : old_capacity * 2;
  buckets_ = std::make_unique<std::byte*[]>(capacity_ + (capacity_ + sizeof(std::byte*) - 1) /
                                                            sizeof(std::byte*));
  for (std::uint32_t i = 0; i < old_capacity; ++i)
    if (old_blocks[i]) insert_block(old_blocks[i], key_hash(read(old_blocks[i]).key));
}

}  // namespace understudy
