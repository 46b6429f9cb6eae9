#pragma once
/// The interface that provides random numbers. A live node seeds the generator from the operating
/// system. The simulator derives the numbers from the seed of the run, so that runs are
/// reproducible.

#include <cstdint>

namespace understudy {

/// A pseudo-random number generator.
class random_source {
 public:
  virtual ~random_source() = default;
  /// Returns 64 uniformly distributed random bits. Not cryptographically secure.
  virtual std::uint64_t next() = 0;
  /// Returns 64 bits that no client of a live node can predict. Slower than next().
  virtual std::uint64_t secret() = 0;
  /// Returns a uniformly distributed number in [low, high]. Requires low <= high, and the range
  /// must not cover all 2^64 values.
  std::uint64_t between(std::uint64_t low, std::uint64_t high) {
    return low + next() % (high - low + 1);
  }
};

}  // namespace understudy
