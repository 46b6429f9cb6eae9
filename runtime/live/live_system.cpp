#include "runtime/live/live_system.hpp"

#include <algorithm>
#include <atomic>
#include <csignal>
#include <cstddef>
#include <sys/resource.h>
#include <unistd.h>

#if __has_include(<mimalloc.h>)
#include <mimalloc.h>
// The program chooses its allocator, not this library.
#pragma weak mi_option_set
#pragma weak mi_reserve_os_memory
#endif

namespace understudy {

namespace {

/// Pages that were given back to the kernel cost up to ten microseconds each to get again: a value
/// of 16 MB, of which a node has some copies one after another, held its loop up for 250 ms, and
/// for a third of that with this. Without it mimalloc gives freed memory back after 25 ms.
/// Version 2.0 gives blocks of 16 MB and more back at once, unless they lie in memory that was
/// reserved: then never, so that is no more than a process may keep. A page of it costs nothing
/// until it is used. With it GET of 16 MB takes 25 ms in place of 80.
void retain_freed_memory() {
#if __has_include(<mimalloc.h>)
  constexpr long retention_ms = 5000;
#if MI_MALLOC_VERSION <= 210
  constexpr mi_option_t options[] = {mi_option_decommit_delay, mi_option_segment_decommit_delay};
#else
  constexpr mi_option_t options[] = {mi_option_purge_delay};
#endif
  static std::atomic<bool> configured{false};
  if (mi_option_set == nullptr || configured.exchange(true)) return;
  for (const auto option : options) mi_option_set(option, retention_ms);
#if MI_MALLOC_VERSION <= 210
  const auto pages = ::sysconf(_SC_PHYS_PAGES);
  if (mi_reserve_os_memory == nullptr || pages <= 0) return;
  constexpr std::size_t reserved_max = 1u << 30;
  const auto physical_bytes = static_cast<std::size_t>(pages * ::sysconf(_SC_PAGESIZE));
  const auto bytes = std::min(reserved_max, physical_bytes / 16);
  (void)mi_reserve_os_memory(bytes, true, false);  // where it is refused all goes on as before
#endif
#endif
}

void raise_open_file_limit() {
  constexpr rlim_t wanted = 1u << 20;
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = std::min(limit.rlim_max, wanted);
  (void)::setrlimit(RLIMIT_NOFILE, &limit);
}

}  // namespace

live_system::live_system() {
  retain_freed_memory();
  raise_open_file_limit();
  std::signal(SIGPIPE, SIG_IGN);
}

}  // namespace understudy
