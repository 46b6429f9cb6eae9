#pragma once
/// A small hash table that holds the records of one slot. A slot is one of the fixed buckets to
/// which a partition's keys are hashed. Each record is stored in one allocation, called a block.
///
/// A block has the layout [key length u32][value length u32][value][key]. The value starts at
/// offset 8, which provides the 8-byte alignment that Cap'n Proto requires. The table uses open
/// addressing with linear probing, a load factor of at most 7/8, and no tombstones. An array of
/// tags follows the block pointers and holds one byte of each key's hash, so a lookup reads only 1
/// in 256 of the non-matching blocks that it probes.
///
/// Cache misses dominate the cost of a lookup, so callers that know several keys in advance should
/// use the prefetch functions.

#include "runtime/storage/state/record_heap.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

namespace understudy {

/// Prefetches a cache line. Without the empty asm statement, the compiler treats a function that
/// only prefetches as free of side effects, and removes the calls to that function.
inline void prefetch(const void* address) {
  __builtin_prefetch(address);
  asm volatile("");
}

class slot_table {
 public:
  slot_table() = default;
  slot_table(slot_table&& other) noexcept;
  slot_table& operator=(slot_table&& other) noexcept;
  ~slot_table();

  struct entry {
    std::string_view key;
    std::string_view value;
  };

  /// Returns the allocation that holds the record's key and value, or null if the key is absent.
  /// Decode the allocation with read(). `hash` must be key_hash(key).
  const std::byte* find(std::string_view key, std::uint64_t hash) const;
  static entry read(const std::byte* block);

  /// Prefetch the memory for a lookup into the CPU cache in three stages: the hash bucket, the
  /// start of the record, and the rest of the record. Each stage reads the memory that the previous
  /// stage prefetched.
  void prefetch_buckets(std::uint64_t hash) const;
  void prefetch_header(std::uint64_t hash) const;
  void prefetch_body(std::uint64_t hash) const;
  /// Prefetch the memory for a scan into the CPU cache in two stages: the bucket array, then the
  /// records.
  void prefetch_buckets() const { prefetch(buckets_.get()); }
  void prefetch_blocks() const;

  /// Inserts or replaces a record. Returns true if the key is new. `heap` allocates the block,
  /// and must outlive the table.
  bool put(record_heap& heap, std::string_view key, std::uint64_t hash, std::string_view value);
  bool erase(std::string_view key, std::uint64_t hash);

  /// Returns the cost of for_each() in scan_budget steps, where one step is a visit of one record.
  /// Empty buckets are cheap, but are counted because a table never shrinks.
  std::size_t scan_cost() const { return count_ + capacity_ / 128; }
  template <class F>
  void for_each(F&& visit) const {
    for (std::uint32_t i = 0; i < capacity_; ++i)
      if (const auto* block = blocks()[i]) visit(read(block));
  }

 private:
  static constexpr std::uint32_t not_found = UINT32_MAX;
  std::uint32_t locate(std::string_view key, std::uint64_t hash) const;
  const std::byte* find_by_tag(std::uint64_t hash) const;
  std::uint32_t home_bucket(std::uint64_t hash) const { return position(hash) & (capacity_ - 1); }
  static std::uint32_t position(std::uint64_t hash) {
    return static_cast<std::uint32_t>(hash >> 24);
  }
  static std::uint8_t tag(std::uint64_t hash) { return static_cast<std::uint8_t>(hash >> 16); }
  std::byte** blocks() const { return buckets_.get(); }
  std::uint8_t* tags() const { return reinterpret_cast<std::uint8_t*>(buckets_.get() + capacity_); }
  void insert_block(std::byte* block, std::uint64_t hash);
  void grow();
  void release();

  /// `capacity_` pointers to records, followed by one byte of each record's key hash.
  std::unique_ptr<std::byte*[]> buckets_;
  std::uint32_t capacity_ = 0;  ///< Number of buckets: 0 or a power of two.
  std::uint32_t count_ = 0;
};

}  // namespace understudy
