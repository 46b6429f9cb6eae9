#include "runtime/storage/state/slot_table.hpp"

#include "runtime/storage/state/state.hpp"

#include <utility>

namespace understudy {

namespace {

/// Overwrites a value of the same size in place, unless a reply may share the block. Returns true
/// if it has done so.
bool try_overwrite_block(std::byte* block, const record_block::contents& record) {
  const auto bytes = record_block::read(block).size();
  if (bytes != record.size() || record_heap::owner_of(block, bytes) != nullptr) return false;
  record.value.copy(reinterpret_cast<char*>(block + record_block::header_bytes),
                    record.value.size());
  return true;
}

}  // namespace

slot_table::~slot_table() {
  for (std::uint32_t i = 0; i < capacity_; ++i)
    if (blocks()[i]) record_block::destroy(blocks()[i]);
}

std::vector<std::byte*> slot_table::take_blocks() {
  std::vector<std::byte*> taken(blocks(), blocks() + capacity_);
  std::erase(taken, nullptr);
  buckets_.reset();
  capacity_ = 0;
  count_ = 0;
  bytes_ = 0;
  return taken;
}

/// Returns the bucket of `key`, or `not_found`.
std::uint32_t slot_table::locate(std::string_view key, std::uint64_t hash) const {
  if (capacity_ == 0) return not_found;

  // The table is never full, so an empty bucket ends each search. The tag spares most cache misses.
  for (auto bucket = home_bucket(hash); blocks()[bucket]; bucket = next_bucket(bucket))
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
  while (blocks()[bucket] && tags()[bucket] != tag(hash)) bucket = next_bucket(bucket);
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
  for (auto bucket = home_bucket(hash); blocks()[bucket]; bucket = next_bucket(bucket))
    if (tags()[bucket] == tag(hash)) ++matches;
  return matches >= matches_max;
}

slot_table::put_result slot_table::put(record_heap& heap, const keyed_hash& secret,
                                       std::uint64_t hash, const record_block::contents& record) {
  const auto bucket = locate(record.key, hash);
  const bool is_new = bucket == not_found;

  // Refuse before anything changes, because the caller then moves the records to a tree.
  const auto old_bytes = is_new ? 0 : record_block::read(blocks()[bucket]).size();
  const auto new_total = bytes_ - old_bytes + record.size();
  if (new_total > bytes_max) return put_result::refused;
  if (is_new && (count_ == records_max || has_many_equal_tags(hash))) return put_result::refused;
  bytes_ = static_cast<std::uint32_t>(new_total);

  if (is_new) {
    const bool exceeds_load_factor = (count_ + 1) * 8 > capacity_ * 7;
    if (exceeds_load_factor) grow(secret);
    insert_block(record_block::create(heap, record), hash);
    ++count_;
    return put_result::inserted;
  }

  auto*& block = blocks()[bucket];
  if (!try_overwrite_block(block, record)) {
    // Allocate first, because the key may point into the old block.
    auto* replacement = record_block::create(heap, record);
    record_block::destroy(block);
    block = replacement;
  }
  return put_result::replaced;
}

bool slot_table::try_overwrite(std::uint64_t hash, const record_block::contents& record) {
  const auto bucket = locate(record.key, hash);
  return bucket != not_found && try_overwrite_block(blocks()[bucket], record);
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
  for (auto bucket = next_bucket(hole); blocks()[bucket]; bucket = next_bucket(bucket)) {
    // A record must not move before its home bucket, where a lookup starts.
    const auto home =
        home_bucket(table_hash(secret, key_hash(record_block::read(blocks()[bucket]).key)));
    const auto distance_from_home = (bucket - home) & mask;
    const auto distance_from_hole = (bucket - hole) & mask;
    if (distance_from_home < distance_from_hole) continue;
    blocks()[hole] = std::exchange(blocks()[bucket], nullptr);
    tags()[hole] = tags()[bucket];
    hole = bucket;
  }
  return true;
}

void slot_table::insert_block(std::byte* block, std::uint64_t hash) {
  auto bucket = home_bucket(hash);
  while (blocks()[bucket]) bucket = next_bucket(bucket);
  blocks()[bucket] = block;
  tags()[bucket] = tag(hash);
}

void slot_table::grow(const keyed_hash& secret) {
  const auto old_blocks = std::move(buckets_);
  const auto old_capacity = capacity_;
  capacity_ = static_cast<std::uint16_t>(old_capacity == 0 ? 4 : old_capacity * 2);

  // One allocation holds the pointers and the tags, which are rounded up to whole pointers.
  const auto tag_words = (capacity_ + sizeof(std::byte*) - 1) / sizeof(std::byte*);
  buckets_ = std::make_unique<std::byte*[]>(capacity_ + tag_words);

  // The table keeps only one byte of each hash, so the keys are hashed again.
  for (std::uint32_t i = 0; i < old_capacity; ++i)
    if (old_blocks[i])
      insert_block(old_blocks[i],
                   table_hash(secret, key_hash(record_block::read(old_blocks[i]).key)));
}

}  // namespace understudy
