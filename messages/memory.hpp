#pragma once
/// A pooling allocator that avoids page faults for large buffers.
///
/// The kernel commits memory on first access, in pages of 4 KB. On a virtual machine, each page
/// fault costs up to 30 us. That adds up to more than 100 ms for 16 MB, during which the node
/// serves no requests, whereas writing 16 MB of committed memory takes 1 ms. Large blocks therefore
/// use 2 MB huge pages where available, and up to 128 MiB of freed blocks are kept for reuse. All
/// functions are thread-safe.

#include <cstddef>
#include <memory>
#include <string>

namespace understudy {

/// Allocates memory like std::malloc, but throws std::bad_alloc on failure. Free the memory with
/// pool_free().
void* pool_allocate(std::size_t bytes);
/// Frees memory that pool_allocate() has returned.
void pool_free(void* memory) noexcept;
/// Frees the blocks that the pool keeps for reuse.
/// @internal
void pool_trim() noexcept;

/// A standard allocator over pool_allocate(), for containers that may become large.
template <class T>
struct pool_allocator {
  /// The element type.
  using value_type = T;
  pool_allocator() = default;
  /// Converts from an allocator for another element type. All instances share one pool.
  template <class U>
  pool_allocator(const pool_allocator<U>&) {}
  /// Returns uninitialized memory for `count` elements. Throws std::bad_alloc on failure.
  T* allocate(std::size_t count) { return static_cast<T*>(pool_allocate(count * sizeof(T))); }
  /// Frees memory that allocate() has returned.
  void deallocate(T* memory, std::size_t) noexcept { pool_free(memory); }
  friend bool operator==(const pool_allocator&, const pool_allocator&) { return true; }
};
/// A byte buffer that may grow to many megabytes, such as the input of a connection.
using pooled_string = std::basic_string<char, std::char_traits<char>, pool_allocator<char>>;

/// Advises the kernel to back the given memory range with 2 MB huge pages.
/// @internal
void advise_huge_pages(void* begin, std::size_t bytes);

/// Announces that a range which was not allocated from the pool is about to be written for the
/// first time. Requests huge pages if the range is large.
/// @internal
inline void advise_bulk_write(void* begin, std::size_t bytes) {
  constexpr std::size_t threshold_bytes = 4u << 20;
  if (bytes >= threshold_bytes) advise_huge_pages(begin, bytes);
}

}  // namespace understudy
