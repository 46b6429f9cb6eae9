#pragma once
/// Measures the CPU cost of a log append without a disk or a thread: encoding, checksum,
/// bookkeeping and caching. The result is the overhead that the log's own code adds to a write.

#include "runtime/ports/clock.hpp"

#include <cstddef>

namespace understudy::bench {

/// Returns the CPU nanoseconds per entry when each write holds `group` entries.
double append_cost_ns(std::size_t entry_bytes, std::size_t group);

}  // namespace understudy::bench
