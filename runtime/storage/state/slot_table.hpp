#pragma once
/// The records of one slot: a small hash table of blocks, one allocation per record.
///
/// A block is [key length u32][value length u32][value][key]; the value begins at 8 bytes into
/// an allocation, so it is 8-byte aligned as Cap'n Proto wants it. Behind the pointers stands
/// one byte of the hash for each, so that a lookup reads no block but the one it wants (once in 256
/// cells otherwise). Open addressing, linear probing, at most 7/8 full, no tombstones.
/// What a lookup costs is waiting for memory: whoever knows many keys says so ahead.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

namespace understudy {

/// Asks for a line of memory ahead of its use. Without the empty statement the compiler takes a
/// function that only asks for memory for one without effect, and drops its calls.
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

  /// Null when there is none. `hash` is that of the key, the same in every call.
  const std::byte* find(std::string_view key, std::uint64_t hash) const;
  static entry read(const std::byte* block);

  /// The next thing that a lookup of this hash will read, once what is before it has come.
  void prefetch_buckets(std::uint64_t hash) const;
  void prefetch_header(std::uint64_t hash) const;
  void prefetch_body(std::uint64_t hash) const;
  /// And of a walk.
  void prefetch_buckets() const { prefetch(buckets_.get()); }
  void prefetch_blocks() const;

  /// True when the key is new.
  bool put(std::string_view key, std::uint64_t hash, std::string_view value);
  bool erase(std::string_view key, std::uint64_t hash);

  /// What each() costs, for a walk_budget: empty cells are cheap, but tables never shrink.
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

  std::unique_ptr<std::byte*[]> buckets_;  ///< `capacity_` blocks, then as many tags
  std::uint32_t capacity_ = 0;             ///< 0 or a power of two
  std::uint32_t count_ = 0;
};

}  // namespace understudy
