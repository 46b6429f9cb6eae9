#include "runtime/core/calls/owned_reader.hpp"

#include <cstring>

// Weak, because an application may use the sanitizer with a library that was built without it.
extern "C" [[gnu::weak]] void __asan_poison_memory_region(  // NOLINT
    const volatile void* bytes, std::size_t size);

namespace understudy::detail {

void result_memory::poison_bytes(const void* bytes, std::size_t size) {
  constexpr int pattern = 0xdb;
  std::memset(const_cast<void*>(bytes), pattern, size);
  if (__asan_poison_memory_region != nullptr) __asan_poison_memory_region(bytes, size);
}

}  // namespace understudy::detail
