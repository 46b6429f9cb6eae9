#pragma once
/// A histogram of durations with fixed buckets. All nodes use the same buckets, so
/// the histograms of several nodes or seconds can be added.

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <optional>

namespace understudy {

/// The inclusive upper bounds of the buckets, in microseconds. One more bucket has no upper bound.
inline constexpr std::array<std::int64_t, 19> latency_bounds_us{
    10,     25,     50,      100,     250,     500,       1'000,     2'500,     5'000,     10'000,
    25'000, 50'000, 100'000, 250'000, 500'000, 1'000'000, 2'500'000, 5'000'000, 10'000'000};

/// Counts durations by bucket.
struct latency_histogram {
  /// The number of durations in each bucket. The counts are not cumulative.
  std::array<std::uint64_t, latency_bounds_us.size() + 1> buckets{};

  /// Returns the index of the bucket that contains `latency`.
  static std::size_t bucket_of(std::chrono::nanoseconds latency) {
    // Whatever is counted most often is fast, and so ends this search at once.
    const auto bound = std::ranges::find_if(latency_bounds_us, [latency](auto each) {
      return latency <= std::chrono::microseconds{each};
    });
    return static_cast<std::size_t>(bound - latency_bounds_us.begin());
  }

  /// Records `count` durations of `latency`.
  void add(std::chrono::nanoseconds latency, std::uint64_t count = 1) {
    buckets[bucket_of(latency)] += count;
  }
  /// Adds the durations of `other`.
  latency_histogram& operator+=(const latency_histogram& other);
  /// Returns the number of recorded durations.
  std::uint64_t count() const;
  /// Estimates the `fraction` quantile (0.99 for p99) by linear interpolation within a bucket, like
  /// histogram_quantile() of Prometheus. The result is at most the highest bound, 10 s. Returns
  /// nullopt if the histogram is empty.
  std::optional<std::chrono::nanoseconds> quantile(double fraction) const;
};

}  // namespace understudy
