// The heap has three layers, which appear in this order:
//
// 1. allocate() sends a block of 16 KiB or more to the heap of the process, with a reference count.
// 2. allocate_unshared() takes a block from a *slab*, a piece of memory for blocks of one size. It
//    reuses a freed block, or else *carves* a new one from the untouched part of the slab.
// 3. map_slab() cuts slabs from large anonymous mappings.
#include "runtime/storage/state/record_heap.hpp"

#include <algorithm>
#include <atomic>
#include <bit>
#include <cstring>
#include <memory>
#include <mutex>
#include <new>
#include <sys/mman.h>

namespace understudy {

namespace {

// Blocks up to `small_slab_block_max` come from small slabs, and up to `slab_block_max` from large.
constexpr std::size_t small_slab_bytes = 64u << 10;
constexpr std::size_t large_slab_bytes = 1u << 20;
constexpr std::size_t small_slab_block_max = 4u << 10;
#ifdef __SANITIZE_ADDRESS__
constexpr std::size_t slab_block_max = 0;
#else
constexpr std::size_t slab_block_max = 128u << 10;
#endif

std::atomic<std::size_t> allocated_record_bytes{0};

/// A shared block is preceded by the state's reference to it.
using block_owner = std::shared_ptr<const void>;
constexpr std::size_t shared_block_min = 16u << 10;

struct block_class {
  std::size_t index;
  std::size_t block_bytes;
  std::size_t slab_bytes;
};

/// Returns the size class of a block. Sizes up to 128 bytes are rounded up to a multiple of 8.
/// Above that, each power of two is divided into eight steps: 144, 160, ... 256, then 288, 320, ...
/// 512.
block_class block_class_of(std::size_t bytes) {
  // The size of a step is 2^shift, and `steps` whole steps fit below the size. Up to 128 bytes, the
  // shift is 3 and `steps` runs from 0 to 15. Each further shift adds the steps 8 to 15.
  const auto shift = std::max<std::size_t>(std::bit_width(bytes - 1), 7) - 4;
  const auto steps = (bytes - 1) >> shift;
  return {.index = 8 * (shift - 3) + steps,
          .block_bytes = (steps + 1) << shift,
          .slab_bytes = bytes <= small_slab_block_max ? small_slab_bytes : large_slab_bytes};
}

/// Returns the first multiple of `alignment` at or after `position`.
std::byte* align_upward(std::byte* position, std::size_t alignment) {
  void* aligned = position;
  auto space = alignment;
  return static_cast<std::byte*>(std::align(alignment, 1, aligned, space));
}

}  // namespace

/// The header in the last bytes of a slab. A slab is aligned to its size, so a block's address
/// leads to the header. Blocks are carved from the end, so that the unused pages are never touched.
struct record_heap::slab {
  record_heap* heap;
  std::size_t size_class;
  std::size_t uncarved_bytes;  ///< The bytes at the start of the slab that were never allocated.
  std::size_t used_blocks = 0;
  std::byte* free_list = nullptr;  ///< Each freed block starts with the address of the next.
  slab* previous = nullptr;
  slab* next = nullptr;

  bool is_full(std::size_t block_bytes) const {
    return free_list == nullptr && uncarved_bytes < block_bytes;
  }
  std::byte* start(std::size_t slab_bytes) {
    return reinterpret_cast<std::byte*>(this + 1) - slab_bytes;
  }
};

std::size_t record_memory_bytes() {
  return allocated_record_bytes.load(std::memory_order_relaxed);
}

record_heap::~record_heap() {
  for (const auto mapping : mappings_) (void)::munmap(mapping.data(), mapping.size());
}

std::byte* record_heap::allocate(std::size_t bytes) {
  if (bytes < shared_block_min) return allocate_unshared(bytes);

  // A large block comes from the heap of the process, which is never destroyed, because a reply may
  // outlive main().
  struct shared_heap {
    std::mutex mutex;
    record_heap heap;
  };
  static auto& shared = *new shared_heap;
  bytes += sizeof(block_owner);
  std::unique_lock lock{shared.mutex};
  auto* start = shared.heap.allocate_unshared(bytes);
  lock.unlock();

  // The state's reference lies in front of the block. The last reference frees both.
  new (start) block_owner{start, [bytes](std::byte* unused) {
                            const std::lock_guard freeing{shared.mutex};
                            deallocate_unshared(unused, bytes);
                          }};
  return start + sizeof(block_owner);
}

void record_heap::deallocate(std::byte* block, std::size_t bytes) {
  if (bytes < shared_block_min) {
    deallocate_unshared(block, bytes);
    return;
  }

  // Drop the state's reference. If it is the last, that frees the block in which it is stored, so
  // move it out first, and let it expire at the end of this function.
  const auto released = std::move(*(reinterpret_cast<block_owner*>(block) - 1));
}

const block_owner* record_heap::owner_of(const std::byte* block, std::size_t bytes) {
  return bytes < shared_block_min ? nullptr : reinterpret_cast<const block_owner*>(block) - 1;
}

std::byte* record_heap::allocate_unshared(std::size_t bytes) {
  allocated_record_bytes.fetch_add(bytes, std::memory_order_relaxed);
  if (bytes > slab_block_max) return new std::byte[bytes];
  const auto [index, block_bytes, slab_bytes] = block_class_of(bytes);
  auto& source = available_[index] != nullptr ? *available_[index] : add_slab(index, slab_bytes);

  // Prefer a freed block, whose page is resident already.
  auto* block = source.free_list;
  if (block != nullptr) {
    std::memcpy(&source.free_list, block, sizeof source.free_list);
  } else {
    source.uncarved_bytes -= block_bytes;
    block = source.start(slab_bytes) + source.uncarved_bytes;
  }
  ++source.used_blocks;
  if (source.is_full(block_bytes)) unlink(source);
  return block;
}

void record_heap::deallocate_unshared(std::byte* block, std::size_t bytes) {
  allocated_record_bytes.fetch_sub(bytes, std::memory_order_relaxed);
  if (bytes > slab_block_max) {
    delete[] block;
    return;
  }

  // The slab's header ends at the next multiple of the slab's size.
  const auto size = block_class_of(bytes);
  auto& owner = *(reinterpret_cast<slab*>(align_upward(block + 1, size.slab_bytes)) - 1);
  auto& heap = *owner.heap;

  // Put the block on the free list. A slab that was full becomes available again.
  if (owner.is_full(size.block_bytes)) heap.link(owner);
  std::memcpy(block, &owner.free_list, sizeof owner.free_list);
  owner.free_list = block;
  --owner.used_blocks;

  // Release an empty slab. The only available one stays, or a put and an erase in turn would each
  // cost a page fault or a system call.
  const bool is_only_available = owner.previous == nullptr && owner.next == nullptr;
  if (owner.used_blocks > 0 || is_only_available) return;
  heap.unlink(owner);
  auto* start = owner.start(size.slab_bytes);
  heap.unused_[size.slab_bytes == large_slab_bytes].push_back(start);
  (void)::madvise(start, size.slab_bytes, MADV_DONTNEED);  // On failure, the slab stays resident.
}

record_heap::slab& record_heap::add_slab(std::size_t size_class, std::size_t slab_bytes) {
  const auto block_space = slab_bytes - sizeof(slab);
  auto& added = *new (map_slab(slab_bytes) + block_space) slab{this, size_class, block_space};
  link(added);
  return added;
}

/// Returns the start of an unused slab. Each new mapping is twice as large as the previous mapping,
/// up to 64 MiB, because the kernel limits the number of mappings.
std::byte* record_heap::map_slab(std::size_t slab_bytes) {
  auto& unused = unused_[slab_bytes == large_slab_bytes];
  if (unused.empty()) {
    // One slab more is mapped, so that the slabs can be aligned to their size.
    constexpr std::size_t doublings_max = 6;
    const auto bytes = large_slab_bytes << std::min(mappings_.size(), doublings_max);
    void* mapped = ::mmap(nullptr, bytes + slab_bytes, PROT_READ | PROT_WRITE,
                          MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (mapped == MAP_FAILED) throw std::bad_alloc{};
    // A transparent huge page would make 2 MiB resident for a single record.
    (void)::madvise(mapped, bytes + slab_bytes, MADV_NOHUGEPAGE);
    mappings_.emplace_back(static_cast<std::byte*>(mapped), bytes + slab_bytes);
    auto* first = align_upward(mappings_.back().data(), slab_bytes);
    for (std::size_t offset = 0; offset < bytes; offset += slab_bytes)
      unused.push_back(first + offset);
  }
  auto* start = unused.back();
  unused.pop_back();
  return start;
}

void record_heap::link(slab& added) {
  auto& head = available_[added.size_class];
  added.previous = nullptr;
  added.next = head;
  if (head != nullptr) head->previous = &added;
  head = &added;
}

void record_heap::unlink(slab& removed) {
  if (removed.previous != nullptr)
    removed.previous->next = removed.next;
  else
    available_[removed.size_class] = removed.next;
  if (removed.next != nullptr) removed.next->previous = removed.previous;
}

}  // namespace understudy
