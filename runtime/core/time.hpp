#pragma once
/// The types of monotonic time. Unlike clock.hpp, this header does not depend on CAF.

#include <chrono>

namespace understudy {

/// A time span with nanosecond resolution.
using duration = std::chrono::nanoseconds;
/// A point in monotonic time. Time points are comparable only within one incarnation (one start) of
/// one node.
using time_point = std::chrono::time_point<std::chrono::steady_clock, duration>;

}  // namespace understudy
