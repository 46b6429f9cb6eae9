#include "messages/memory.hpp"

#include <bit>
#include <cstdlib>
#include <mutex>
#include <new>
#include <sys/mman.h>
#include <utility>
#include <vector>

namespace understudy {

namespace {

constexpr std::size_t huge_page_bytes = 2u << 20;
constexpr std::size_t large_block_bytes = 4u << 20;
#ifdef __SANITIZE_ADDRESS__
// Disables pooling, so that AddressSanitizer can detect use after free.
constexpr std::size_t pooled_bytes_max = 0;
#else
constexpr std::size_t pooled_bytes_max = 128u << 20;
#endif

/// Precedes each allocation that pool_allocate() returns.
struct block_header {
  std::size_t large_size;  ///< Size of the whole block in bytes, or 0 for a small block.
  std::size_t padding;
};
static_assert(sizeof(block_header) % alignof(std::max_align_t) == 0);

/// A free list of large blocks, oldest first. Block sizes are powers of two, so that one block can
/// serve many request sizes. The unused part of a block costs no memory, because the kernel commits
/// pages only on access.
class block_pool {
 public:
  block_pool() { free_.reserve(pooled_bytes_max / large_block_bytes + 1); }

  void* acquire(std::size_t bytes) {
    std::lock_guard lock{mutex_};
    for (auto it = free_.end(); it != free_.begin();)
      if ((--it)->second == bytes) {
        auto* found = it->first;
        free_.erase(it);
        bytes_ -= bytes;
        return found;
      }
    return nullptr;
  }
  void release(void* block, std::size_t bytes) noexcept {
    if (bytes > pooled_bytes_max) return std::free(block);
    std::lock_guard lock{mutex_};
    for (; bytes_ + bytes > pooled_bytes_max; free_.erase(free_.begin())) {
      bytes_ -= free_.front().second;
      std::free(free_.front().first);
    }
    free_.emplace_back(block, bytes);
    bytes_ += bytes;
  }
  void trim() noexcept {
    std::lock_guard lock{mutex_};
    for (const auto& block : free_) std::free(block.first);
    free_.clear();
    bytes_ = 0;
  }

 private:
  std::mutex mutex_;
  std::vector<std::pair<void*, std::size_t>> free_;
  std::size_t bytes_ = 0;
};

/// Returns the process-wide pool. The pool is never destroyed, because threads may still use the
/// pool during process exit.
block_pool& global_pool() {
  static auto* pool = new block_pool;
  return *pool;
}

void* allocate_large(std::size_t bytes) {
  auto* block = std::aligned_alloc(huge_page_bytes, bytes);
  if (block != nullptr) advise_huge_pages(block, bytes);
  return block;
}

}  // namespace

void* pool_allocate(std::size_t bytes) {
  auto total = bytes + sizeof(block_header);
  const bool large = total >= large_block_bytes;
  if (large) total = std::bit_ceil(total);
  auto* block = large ? global_pool().acquire(total) : std::malloc(total);
  if (block == nullptr && large) block = allocate_large(total);
  if (block == nullptr) throw std::bad_alloc{};
  return new (block) block_header{large ? total : 0, 0} + 1;
}

void pool_free(void* memory) noexcept {
  auto* block = static_cast<block_header*>(memory) - 1;
  if (block->large_size != 0)
    global_pool().release(block, block->large_size);
  else
    std::free(block);
}

void pool_trim() noexcept {
  global_pool().trim();
}

void advise_huge_pages(void* begin, std::size_t bytes) {
  auto* first = begin;
  if (std::align(huge_page_bytes, huge_page_bytes, first, bytes) == nullptr) return;
  // Round the range outward to huge page boundaries. A partly covered huge page would otherwise be
  // backed by small pages.
  if (first != begin) {
    first = static_cast<char*>(first) - huge_page_bytes;
    bytes += huge_page_bytes;
  }
  // If madvise() fails, the memory simply uses small pages.
  (void)::madvise(first, (bytes + huge_page_bytes - 1) / huge_page_bytes * huge_page_bytes,
                  MADV_HUGEPAGE);
}

}  // namespace understudy
