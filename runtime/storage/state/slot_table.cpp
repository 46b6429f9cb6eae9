#include "runtime/storage/state/slot_table.hpp"

#include "runtime/storage/state/state.hpp"

#include <utility>

namespace understudy {

slot_table::~slot_table() {
  for (std::uint32_t i = 0; i < capacity_; ++i)
    if (blocks()[i]) record_block::destroy(blocks()[i]);
}

std::vector<std::byte*> slot_table::take_blocks() {
  std::vector<std::byte*> taken(blocks(), blocks() + capacity_);
  std::erase(taken, nullptr);
  buckets_.reset();
  bytes_ = capacity_ = count_ = 0;
  return taken;
}

std::uint32_t slot_table::locate(std::string_view key, std::uint64_t hash) const {
  if (capacity_ == 0) return not_found;
  for (auto bucket = home_bucket(hash); blocks()[bucket]; bucket = (bucket + 1) & (capacity_ - 1u))
    if (tags()[bucket] == tag(hash) && record_block::read(blocks()[bucket]).key == key)
      return bucket;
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
  while (blocks()[bucket] && tags()[bucket] != tag(hash)) bucket = (bucket + 1) & (capacity_ - 1u);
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
  const auto bytes = record_block::read(block).size();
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

/// Returns true if the probe sequence of `hash` has far more matching tags than chance explains.
bool slot_table::has_many_equal_tags(std::uint64_t hash) const {
  constexpr unsigned matches_max = 16;
  if (count_ < matches_max) return false;
  unsigned matches = 0;
  for (auto bucket = home_bucket(hash); blocks()[bucket]; bucket = (bucket + 1) & (capacity_ - 1u))
    matches += tags()[bucket] == tag(hash);
  return matches >= matches_max;
}

slot_table::put_result slot_table::put(record_heap& heap, const keyed_hash& secret,
                                       std::uint64_t hash, const record_block::contents& record) {
  const auto bucket = locate(record.key, hash);
  const auto old_bytes = bucket == not_found ? 0 : record_block::read(blocks()[bucket]).size();
  const auto new_total = bytes_ - old_bytes + record.size();
  if (new_total > bytes_max ||
      (bucket == not_found && (count_ == records_max || has_many_equal_tags(hash))))
    return put_result::refused;
  bytes_ = static_cast<std::uint32_t>(new_total);
  if (bucket == not_found) {
    if ((count_ + 1) * 8 > capacity_ * 7) grow(secret);
    insert_block(record_block::create(heap, record), hash);
    ++count_;
    return put_result::inserted;
  }
  auto*& block = blocks()[bucket];
  if (old_bytes == record.size() && record_heap::owner_of(block, old_bytes) == nullptr)
    record.value.copy(reinterpret_cast<char*>(block + record_block::header_bytes),
                      record.value.size());
  else  // Allocate first, because the key may point into the old block.
    record_block::destroy(std::exchange(block, record_block::create(heap, record)));
  return put_result::replaced;
}

bool slot_table::erase(const keyed_hash& secret, std::uint64_t hash, std::string_view key) {
  auto hole = locate(key, hash);
  if (hole == not_found) return false;
  bytes_ -= static_cast<std::uint32_t>(record_block::read(blocks()[hole]).size());
  record_block::destroy(std::exchange(blocks()[hole], nullptr));
  --count_;
  // Backward-shift deletion: move displaced records into the hole, so that no probe sequence ends
  // early.
  const auto mask = capacity_ - 1u;
  for (auto bucket = (hole + 1) & mask; blocks()[bucket]; bucket = (bucket + 1) & mask) {
    auto preferred =
        home_bucket(table_hash(secret, key_hash(record_block::read(blocks()[bucket]).key)));
    if (((bucket - preferred) & mask) < ((bucket - hole) & mask)) continue;
    blocks()[hole] = std::exchange(blocks()[bucket], nullptr);
    tags()[hole] = tags()[bucket];
    hole = bucket;
  }
  return true;
}

void slot_table::insert_block(std::byte* block, std::uint64_t hash) {
  auto bucket = home_bucket(hash);
  while (blocks()[bucket]) bucket = (bucket + 1) & (capacity_ - 1u);
  blocks()[bucket] = block;
  tags()[bucket] = tag(hash);
}

void slot_table::grow(const keyed_hash& secret) {
  const auto old_blocks = std::move(buckets_);
  const auto old_capacity = capacity_;
  capacity_ = static_cast<std::uint16_t>(old_capacity == 0 ? 4 : old_capacity * 2);
  buckets_ = std::make_unique<std::byte*[]>(capacity_ + (capacity_ + sizeof(std::byte*) - 1) /
                                                            sizeof(std::byte*));
  for (std::uint32_t i = 0; i < old_capacity; ++i)
    if (old_blocks[i])
      insert_block(old_blocks[i],
                   table_hash(secret, key_hash(record_block::read(old_blocks[i]).key)));
}

}  // namespace understudy
