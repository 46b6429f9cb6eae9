#pragma once
/// Memory for what is large. The kernel gives memory as it is touched, in pages of 4 KB. On a
/// virtual machine each costs up to 30 us: more than 100 ms for 16 MB, during which a node serves
/// nobody. Writing as much to memory that is there takes 1 ms. So large blocks are made of pages of
/// 2 MB, where the kernel has some, and are kept for the next ones: 128 MiB at most. Thread-safe.

#include <cstddef>
#include <memory>
#include <string>

namespace understudy {

/// As std::malloc and std::free, but throws std::bad_alloc.
void* pool_allocate(std::size_t bytes);
void pool_free(void* memory) noexcept;

/// For containers that may become large.
template <class T>
struct pool_allocator {
  using value_type = T;
  pool_allocator() = default;
  template <class U>
  pool_allocator(const pool_allocator<U>&) {}
  T* allocate(std::size_t count) { return static_cast<T*>(pool_allocate(count * sizeof(T))); }
  void deallocate(T* memory, std::size_t) noexcept { pool_free(memory); }
  friend bool operator==(const pool_allocator&, const pool_allocator&) { return true; }
};
using pooled_string = std::basic_string<char, std::char_traits<char>, pool_allocator<char>>;

/// Asks for pages of 2 MB.
void advise_huge_pages(void* begin, std::size_t bytes);

/// Of other memory: `bytes` from `begin` on are about to be filled for the first time.
inline void advise_bulk_write(void* begin, std::size_t bytes) {
  constexpr std::size_t threshold_bytes = 4u << 20;
  if (bytes >= threshold_bytes) advise_huge_pages(begin, bytes);
}

}  // namespace understudy
