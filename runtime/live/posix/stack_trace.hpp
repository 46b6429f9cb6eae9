#pragma once
/// Prints the stack of a crashing thread with libbacktrace, and identifies the running build.

#include <ucontext.h>

#include <cstdint>

namespace understudy {

/// The time for print_crash(), which takes about a second on an idle machine. The standard error
/// stream may be blocked, and the printer may wait for a lock that the crashed code holds.
inline constexpr int print_seconds_max = 8;

struct crash_report {
  const char* handler;  ///< The label of the running handler, or null.
  const char* signal;
  const ucontext_t& interrupted;
  std::uint64_t memory_limit;  ///< The resident size that the process must not exceed, in bytes.
};

/// Writes the crash of the calling thread to the standard error stream, with one line for each of
/// the innermost frames. A line has the function, its offset for `addr2line`, and its file and line
/// as far as the program has debug information and the memory suffices to read it.
///
/// The names take locks and memory, so their printer may crash or hang in a damaged process. A line
/// with the bare offsets therefore comes first.
void print_crash(const crash_report& report);

/// Returns a hash of the build id of the executable, and of the shared library that contains the
/// framework, if any. Without a build id, the sizes of the code stand for it.
std::uint64_t hash_of_build();

}  // namespace understudy
