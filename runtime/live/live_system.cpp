#include "runtime/live/live_system.hpp"

#include <algorithm>
#include <atomic>
#include <csignal>
#include <cstddef>
#include <sys/resource.h>
#include <unistd.h>

#if __has_include(<mimalloc.h>)
#include <mimalloc.h>
// The symbols are weak because the application, not this library, chooses the allocator.
#pragma weak mi_option_set
#pragma weak mi_reserve_os_memory
#endif

namespace understudy {

namespace {

/// Makes mimalloc keep freed memory for 5 s instead of the default 25 ms. Faulting a released page
/// back in costs up to 10 us. A 16 MB value, which a node copies several times, stalled the event
/// loop for 250 ms with the default, and for a third of that time with this setting.
///
/// mimalloc 2.0 releases blocks of 16 MB or more immediately, unless the blocks lie in reserved
/// memory, which is never released. The reservation is therefore limited to an amount that the
/// process may keep permanently. Reserved pages cost nothing until first use. With the reservation,
/// a GET of 16 MB takes 25 ms instead of 80 ms.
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
  (void)mi_reserve_os_memory(bytes, true, false);  // A failed reservation only affects performance.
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
