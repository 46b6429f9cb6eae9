#pragma once
/// A rate limit that `settings apply` can change while the node runs.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>

namespace understudy {

/// A number of bytes per second. Copies share the number. Not thread-safe.
class live_rate {
 public:
  /// Creates a new number, which no other object shares yet.
  live_rate(std::uint64_t value = 0) : value_(std::make_shared<std::uint64_t>(value)) {}

  /// Returns the current number.
  std::uint64_t get() const { return *value_; }
  /// Returns the time that `bytes` take at the current rate.
  std::chrono::nanoseconds time_for(std::uint64_t bytes) const {
    return std::chrono::nanoseconds{static_cast<std::int64_t>(
        1e9 * static_cast<double>(bytes) / static_cast<double>(std::max<std::uint64_t>(get(), 1)))};
  }
  /// Changes the number for all copies.
  void set(std::uint64_t value) { *value_ = value; }

 private:
  std::shared_ptr<std::uint64_t> value_;
};

}  // namespace understudy
