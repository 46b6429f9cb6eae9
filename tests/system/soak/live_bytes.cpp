// Counts the live bytes of `new` in the file that SOAK_LIVE_BYTES names, as one 64-bit integer.
// The resident size cannot tell a leak from the allocator's free lists, and a release build of
// mimalloc keeps no such count. Small records and C libraries bypass `new`, and are not counted.
#include <malloc.h>

#include <atomic>
#include <cstdint>
#include <cstdlib>
#include <fcntl.h>
#include <new>
#include <sys/mman.h>
#include <unistd.h>

namespace {

std::atomic<std::int64_t>* map_live_bytes() {
  const char* path = std::getenv("SOAK_LIVE_BYTES");
  if (path == nullptr) return nullptr;
  const int file = ::open(path, O_RDWR | O_CREAT, 0600);
  if (::ftruncate(file, sizeof(std::int64_t)) != 0) std::abort();
  void* page = ::mmap(nullptr, sizeof(std::int64_t), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (page == MAP_FAILED) std::abort();
  ::close(file);
  return new (page) std::atomic<std::int64_t>{0};
}

void count_block(void* block, std::int64_t sign) {
  static auto* const live_bytes = map_live_bytes();
  if (live_bytes != nullptr)
    *live_bytes += sign * static_cast<std::int64_t>(::malloc_usable_size(block));
}

// After inlining, GCC would warn that malloc() and free() do not match `delete` and `new`.
[[gnu::noinline]] void* allocate_counted(std::size_t bytes) {
  void* block = std::malloc(bytes);
  count_block(block, 1);
  return block;
}

[[gnu::noinline]] void free_counted(void* block) {
  count_block(block, -1);
  std::free(block);
}

void* allocate_or_throw(std::size_t bytes) {
  if (void* block = allocate_counted(bytes)) return block;
  throw std::bad_alloc{};
}

}  // namespace

// mimalloc defines each of these forms, so none falls back to another.
void* operator new(std::size_t bytes) {
  return allocate_or_throw(bytes);
}
void* operator new(std::size_t bytes, const std::nothrow_t&) noexcept {
  return allocate_counted(bytes);
}
void operator delete(void* block) noexcept {
  free_counted(block);
}
void operator delete(void* block, std::size_t) noexcept {
  free_counted(block);
}
void operator delete(void* block, const std::nothrow_t&) noexcept {
  free_counted(block);
}
void* operator new[](std::size_t bytes) {
  return allocate_or_throw(bytes);
}
void* operator new[](std::size_t bytes, const std::nothrow_t&) noexcept {
  return allocate_counted(bytes);
}
void operator delete[](void* block) noexcept {
  free_counted(block);
}
void operator delete[](void* block, std::size_t) noexcept {
  free_counted(block);
}
void operator delete[](void* block, const std::nothrow_t&) noexcept {
  free_counted(block);
}
