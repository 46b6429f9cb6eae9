#pragma once
/// The types of monotonic time. Unlike clock.hpp, this header does not depend on CAF.

#include <chrono>

namespace understudy {

/// A time span with nanosecond resolution.
using duration = std::chrono::nanoseconds;
/// A time span of any unit and length. Unlike `duration`, it takes `1.5s` and `hours::max()`.
using any_duration = std::chrono::duration<double, std::nano>;

/// Returns `length`, but at least 0 and at most 100 years, so that adding it to a time cannot
/// overflow. Returns 0 for a length that is not a number.
constexpr duration clamp_duration(any_duration length) {
  constexpr duration longest = std::chrono::years{100};
  if (length.count() > 0 && length < longest) return std::chrono::ceil<duration>(length);
  return length.count() > 0 ? longest : duration{};
}

/// Like clamp_duration(), rounded up to milliseconds.
constexpr std::chrono::milliseconds clamp_to_ms(any_duration length) {
  return std::chrono::ceil<std::chrono::milliseconds>(clamp_duration(length));
}

/// A point in monotonic time. Time points are comparable only within one incarnation (one start) of
/// one node.
using time_point = std::chrono::time_point<std::chrono::steady_clock, duration>;

}  // namespace understudy
