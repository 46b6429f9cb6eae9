#pragma once
/// A small hash table that holds the records of one slot. A slot is one of the fixed buckets to
/// which a partition's keys are hashed. Each record is stored in one allocation, called a block.
///
/// The table uses open addressing with linear probing, a load factor of at most 7/8, and no
/// tombstones. An array of tags follows the block pointers and holds one byte of each key's hash,
/// so a lookup reads only 1 in 256 of the non-matching blocks that it probes.
///
/// A key's bucket depends on a secret (table_hash()). The secret cannot separate keys with the same
/// key_hash(). The table therefore refuses to hold many such keys, or to grow large, and the owner
/// then moves the records to a slot_tree.
///
/// Cache misses dominate the cost of a lookup, so callers that know several keys in advance should
/// use the prefetch functions.

#include "runtime/core/records/key_hash.hpp"
#include "runtime/storage/state/keyed_hash.hpp"
#include "runtime/storage/state/record_block.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

namespace understudy {

/// Prefetches a cache line. Without the empty asm statement, the compiler treats a function that
/// only prefetches as free of side effects, and removes the calls to that function.
inline void prefetch(const void* address) {
  __builtin_prefetch(address);
  asm volatile("");
}

/// Returns the hash under which a slot_table stores the key whose key_hash() is `hash`. Keeps the
/// bits that select the slot, and scrambles the others.
inline std::uint64_t table_hash(const keyed_hash& secret, std::uint64_t hash) {
  return secret(hash) / slots_per_partition * slots_per_partition + hash % slots_per_partition;
}

class slot_table {
 public:
  static constexpr std::size_t records_max = 4096;
  static constexpr std::size_t bytes_max = 4u << 20;  ///< The limit on the size of all blocks.

  slot_table() = default;
  slot_table(slot_table&&) = delete;
  ~slot_table();

  /// Returns the allocation that holds the record's key and value, or null if the key is absent.
  /// In all functions, `hash` is the key's table_hash() under the same `secret`.
  const std::byte* find(std::string_view key, std::uint64_t hash) const;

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

  enum class put_result { inserted, replaced, refused };
  /// Inserts or replaces a record. `heap` allocates the block, and must outlive the table. Refuses
  /// a record that exceeds the table's limits, or whose hash many other keys share.
  put_result put(record_heap& heap, const keyed_hash& secret, std::uint64_t hash,
                 const record_block::contents& record);
  /// Like put(), but returns false and changes nothing unless the record can stay in its block.
  bool try_overwrite(std::uint64_t hash, const record_block::contents& record);
  bool erase(const keyed_hash& secret, std::uint64_t hash, std::string_view key);
  /// Empties the table, and passes the ownership of all blocks to the caller.
  std::vector<std::byte*> take_blocks();
  bool empty() const { return count_ == 0; }
  /// Returns the total size of the blocks.
  std::size_t bytes() const { return bytes_; }

  /// Returns the cost of for_each() in scan_budget steps, where one step is a visit of one record.
  /// Empty buckets are cheap, but are counted because a table never shrinks.
  std::size_t scan_cost() const { return count_ + capacity_ / 128u; }
  template <class F>
  void for_each(F&& visit) const {
    for (std::uint32_t i = 0; i < capacity_; ++i)
      if (const auto* block = blocks()[i]) visit(record_block::read(block));
  }

 private:
  static constexpr std::uint32_t not_found = UINT32_MAX;
  std::uint32_t locate(std::string_view key, std::uint64_t hash) const;
  bool has_many_equal_tags(std::uint64_t hash) const;
  const std::byte* find_by_tag(std::uint64_t hash) const;
  std::uint32_t home_bucket(std::uint64_t hash) const { return position(hash) & (capacity_ - 1u); }
  /// Returns the bucket that a probe sequence visits after `bucket`.
  std::uint32_t next_bucket(std::uint32_t bucket) const { return (bucket + 1) & (capacity_ - 1u); }
  static std::uint32_t position(std::uint64_t hash) {
    return static_cast<std::uint32_t>(hash >> 24);
  }
  static std::uint8_t tag(std::uint64_t hash) { return static_cast<std::uint8_t>(hash >> 16); }
  std::byte** blocks() const { return buckets_.get(); }
  std::uint8_t* tags() const { return reinterpret_cast<std::uint8_t*>(buckets_.get() + capacity_); }
  void insert_block(std::byte* block, std::uint64_t hash);
  void grow(const keyed_hash& secret);

  /// `capacity_` pointers to records, followed by one byte of each record's key hash.
  std::unique_ptr<std::byte*[]> buckets_;
  std::uint16_t capacity_ = 0;  ///< Number of buckets: 0 or a power of two.
  std::uint16_t count_ = 0;
  std::uint32_t bytes_ = 0;  ///< The total size of the blocks.
};

}  // namespace understudy
