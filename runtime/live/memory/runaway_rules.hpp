#pragma once
/// Decides when a handler is allocating without end. The kernel's out-of-memory killer would leave
/// no evidence, so the same work would end the next node too. The stall detector therefore aborts
/// the process just before, and records the handler (runtime/live/posix/stall_detector.hpp).

#include <algorithm>
#include <cstdint>
#include <functional>
#include <sys/types.h>

namespace understudy {

/// Measures the memory of the process. All sizes are in bytes.
struct memory_gauge {
  std::uint64_t ceiling = 0;  ///< The size at which the process must expect to be killed.
  /// Returns the resident memory without the pages of files. If null, nothing is measured.
  std::function<std::uint64_t()> read = {};
  /// Returns an upper bound on all memory that the `thread` of this process has made resident.
  std::function<std::uint64_t(pid_t thread)> read_touched = {};
};

/// Three measurements during one run of a handler.
struct memory_trend {
  std::uint64_t first = 0;
  std::uint64_t previous = 0;
  std::uint64_t latest = 0;
  std::uint64_t touched = 0;  ///< What the handler's own thread has made resident since `first`.
};

/// Returns true if the growth between two measurements is a reason to measure more often.
constexpr bool is_growing_fast(const memory_trend& trend, std::uint64_t ceiling) {
  return trend.latest >= trend.previous + ceiling / 256;
}

/// Returns true if the handler will have taken the process to `ceiling` before the next
/// measurement but one.
constexpr bool is_runaway(const memory_trend& trend, std::uint64_t ceiling) {
  // A node that is merely full must not abort, so the handler has to have taken more than the
  // largest request with its copies. See memory_limit::request_bytes() and request_limits.
  constexpr std::uint64_t small_node_request_bytes = 8u << 20;
  const auto growth_min = 5 * std::max(ceiling / 25, small_node_request_bytes);
  if (trend.latest < trend.first + growth_min || trend.latest <= trend.previous) return false;

  // A job may be growing while an innocent handler happens to run.
  if (trend.touched < growth_min) return false;

  // The margin is for what the kernel charges besides, such as page tables and sockets, and for the
  // printer of the stack.
  const auto next_growth = std::min(2 * (trend.latest - trend.previous), ceiling / 4);
  return trend.latest + next_growth >= ceiling - ceiling / 4;
}

}  // namespace understudy
