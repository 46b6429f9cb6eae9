#pragma once
/// Truncated exponential backoff: a delay that doubles with each failure, up to a limit.

#include "runtime/core/time.hpp"

#include <algorithm>
#include <cstdint>

namespace understudy {

/// The series `first`, 2 * `first`, 4 * `first`, ..., which ends at `longest`. The caller keeps its
/// own place in the series, as a count or as the previous delay, and adds jitter if it needs any.
/// Neither bound may be negative. If `first` exceeds `longest`, each delay is `longest`.
struct backoff {
  duration first;
  duration longest = duration::max();

  /// Returns the delay that follows `previous`. After a `previous` of 0, that is the first delay.
  constexpr duration next(duration previous) const {
    // Compare before doubling, which could overflow.
    if (previous > longest / 2) return longest;
    return std::min(std::max(2 * previous, first), longest);
  }

  /// Returns the delay after `retries` earlier delays. With 0, that is the first delay.
  constexpr duration delay(std::uint64_t retries) const {
    // Any positive delay reaches the limit within this many doublings.
    constexpr std::uint64_t doublings_max = 63;
    auto length = std::min(first, longest);
    for (std::uint64_t i = 0; i < std::min(retries, doublings_max); ++i) length = next(length);
    return length;
  }
};

}  // namespace understudy
