#pragma once
/// A slab allocator (Bonwick, 1994) for the records of one in-memory state.
///
/// A general-purpose allocator reuses a freed block only in the thread that owns the block's page.
/// A disk thread loads a state, and the event loop then changes the state, so deletes would not
/// make room for new records. This heap belongs to the state instead, and moves between threads
/// with the state. The heap is not thread-safe.
///
/// A slab holds blocks of one size class. The heap returns an empty slab's memory to the operating
/// system at once, unless the slab is the only slab of its class with free blocks. Blocks of more
/// than 128 KiB come from the general-purpose allocator, as do all blocks under AddressSanitizer.
///
/// A large block is reference-counted, so that a reply can share it instead of copying it. Such a
/// reply may outlive the state, on any thread. These blocks therefore come from one heap for the
/// whole process, whose mutex costs little compared with filling the block.

#include <array>
#include <cstddef>
#include <memory>
#include <span>
#include <vector>

namespace understudy {

/// Returns the bytes of the allocated blocks of all record heaps in the process. Thread-safe.
std::size_t record_memory_bytes();

class record_heap {
 public:
  record_heap() = default;
  /// All blocks must have been freed.
  ~record_heap();
  record_heap(const record_heap&) = delete;
  record_heap& operator=(const record_heap&) = delete;

  /// Returns an 8-byte aligned block of `bytes` bytes, at least 1. Throws std::bad_alloc on
  /// failure.
  std::byte* allocate(std::size_t bytes);
  /// Frees a block to the heap that has allocated the block. `bytes` is the allocated size.
  static void deallocate(std::byte* block, std::size_t bytes);
  /// Returns the owner of a large block, and null for other blocks. A copy of the owner keeps the
  /// block allocated beyond deallocate(), so a block that has an owner must never change.
  static const std::shared_ptr<const void>* owner_of(const std::byte* block, std::size_t bytes);

 private:
  struct slab;
  static constexpr std::size_t class_count = 96;

  std::byte* allocate_unshared(std::size_t bytes);
  static void deallocate_unshared(std::byte* block, std::size_t bytes);
  slab& add_slab(std::size_t size_class, std::size_t slab_bytes);
  std::byte* map_slab(std::size_t slab_bytes);
  void link(slab& added);
  void unlink(slab& removed);

  /// For each size class, a doubly linked list of the slabs that have a free block.
  std::array<slab*, class_count> available_{};
  /// The starts of the unused slabs, which take no memory: first the small, then the large slabs.
  std::array<std::vector<std::byte*>, 2> unused_;
  std::vector<std::span<std::byte>> mappings_;
};

}  // namespace understudy
