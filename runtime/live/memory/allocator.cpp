#include "runtime/live/memory/allocator.hpp"

#include <malloc.h>

#include <algorithm>
#include <atomic>
#include <chrono>

#if __has_include(<mimalloc.h>)
#include <mimalloc.h>
// The symbols are weak because the application, not this library, chooses the allocator.
#pragma weak mi_collect
#pragma weak mi_free
#pragma weak mi_malloc
#pragma weak mi_option_set
#pragma weak mi_reserve_os_memory
#endif

namespace understudy {

namespace {

std::atomic<bool> retains_freed_memory{true};

}  // namespace

void retain_freed_memory(bool retains) {
  retains_freed_memory = retains;
#ifdef MI_MALLOC_VERSION
  // The weak symbol is null if the program does not link mimalloc.
  if (mi_option_set == nullptr) return;
  const long delay_ms = retains ? 5000 : 25;
#if MI_MALLOC_VERSION <= 210
  mi_option_set(mi_option_decommit_delay, delay_ms);
  // mi_collect(true) unmaps the cached segments, although another thread may still be reading one
  // from the list of abandoned segments. That thread then crashes. Only without a delay does
  // mimalloc wait for such readers before it caches a segment.
  mi_option_set(mi_option_segment_decommit_delay, 0);
#else
  mi_option_set(mi_option_purge_delay, delay_ms);
#endif
#endif
}

void reserve_retained_memory([[maybe_unused]] std::uint64_t limit) {
#if defined(MI_MALLOC_VERSION) && MI_MALLOC_VERSION <= 210
  constexpr std::uint64_t reserved_min = 64u << 20;  // mimalloc reserves whole segments of 32 MiB.
  constexpr std::uint64_t reserved_max = 1u << 30;
  static std::atomic<bool> reserved{false};
  const auto bytes = std::min(reserved_max, limit / 16);
  if (mi_reserve_os_memory == nullptr || bytes < reserved_min) return;
  if (reserved.exchange(true)) return;

  // A failed reservation only affects performance.
  (void)mi_reserve_os_memory(bytes, /*commit=*/true, /*allow_large=*/false);
#endif
}

void trim_allocator() {
#ifdef MI_MALLOC_VERSION
  if (mi_collect != nullptr) {
    mi_collect(/*force=*/true);
    return;
  }
#endif
#ifdef __GLIBC__
  (void)::malloc_trim(0);
#endif
}

void trim_idle_thread() {
  trim_allocator();
#if defined(MI_MALLOC_VERSION) && MI_MALLOC_VERSION <= 210
  // mimalloc 2.0 notices that the delay of a segment's free pages has passed only when it allocates
  // or frees another page there, even in mi_collect(). So leave an empty page for the next call to
  // free. mimalloc keeps the last empty page of each block size up to 128 KiB.
  constexpr std::size_t rare_block_bytes = 100u << 10;
  if (mi_malloc != nullptr) mi_free(mi_malloc(rare_block_bytes));
#endif
}

void trim_allocator_if_due() {
  using std::chrono::steady_clock;
  constexpr std::chrono::milliseconds interval_min{20};
  thread_local steady_clock::time_point due;
  if (retains_freed_memory) return;
  const auto start = steady_clock::now();
  if (start < due) return;

  // Pause in proportion to the time that trimming has taken, which bounds its share of the thread.
  constexpr int pause_per_trim_time = 50;
  trim_allocator();
  const auto trim_time = steady_clock::now() - start;
  due = start + std::max<steady_clock::duration>(interval_min, pause_per_trim_time * trim_time);
}

}  // namespace understudy
