#pragma once
/// Reuses the memory of the objects and buffers that each request creates.
///
/// These objects are large, and few of them exist at a time. That is the worst case for an
/// allocator with pages of one size each, which empties and refills a page for nearly each object.

#include <cstddef>
#include <cstring>
#include <memory>
#include <new>
#include <utility>

namespace understudy {

namespace detail {

/// Exists only in a program that has AddressSanitizer, even if this library lacks it.
[[gnu::weak]] void start_address_sanitizer() __asm__("__asan_init");

/// The free blocks of `Bytes` bytes that the calling thread keeps for one `Use`. A block may move
/// between threads. A new block is zeroed, and a reused one keeps all but its first word.
template <std::size_t Bytes, class Use>
class block_pool {
 public:
  static void* take() {
    if (first == nullptr) return allocate();
    ++room;
    return std::exchange(first, first->next);
  }
  static void give_back(void* memory) {
    if (room == 0) return ::operator delete(memory);
    --room;
    first = new (memory) free_block{first};
  }

 private:
  struct free_block {
    free_block* next;
  };

  /// Opens the pool until its thread ends.
  struct owner {
    // Reuse would hide a use after free from AddressSanitizer.
    owner() { room = &start_address_sanitizer != nullptr ? 0 : kept_bytes_max / Bytes; }
    owner(const owner&) = delete;
    ~owner() {
      while (first != nullptr) ::operator delete(take());
      room = 0;
    }
  };

  /// More than this would have left the processor's cache, and gain nothing.
  static constexpr std::size_t kept_bytes_max = 256u << 10;

  [[gnu::noinline]] static void* allocate() {
    thread_local const owner of_this_thread;
    return std::memset(::operator new(Bytes), 0, Bytes);
  }

  static inline constinit thread_local free_block* first = nullptr;
  static inline constinit thread_local std::size_t room = 0;  ///< In blocks.
};

/// The allocator of make_pooled(), which allocates only single objects.
template <class T>
struct pool_allocator {
  using value_type = T;

  pool_allocator() = default;
  template <class Other>
  explicit pool_allocator(const pool_allocator<Other>& /*other*/) {}

  T* allocate(std::size_t /*count*/) { return static_cast<T*>(block_pool<sizeof(T), T>::take()); }
  void deallocate(T* object, std::size_t /*count*/) { block_pool<sizeof(T), T>::give_back(object); }
  friend bool operator==(pool_allocator, pool_allocator) = default;
};

}  // namespace detail

/// Like std::make_shared(), but takes the memory from a pool of the calling thread.
template <class T, class... Args>
std::shared_ptr<T> make_pooled(Args&&... args) {
  static_assert(alignof(T) <= alignof(std::max_align_t));
  return std::allocate_shared<T>(detail::pool_allocator<T>{}, std::forward<Args>(args)...);
}

}  // namespace understudy
