#include "actors/heartbeat/phi_accrual.hpp"

#include <algorithm>
#include <cmath>
#include <numbers>

namespace understudy {

namespace {

double milliseconds_of(duration d) {
  return std::chrono::duration<double, std::milli>(d).count();
}

}  // namespace

void phi_accrual::record_heartbeat(time_point now) {
  if (last_heartbeat_ && sampling_) {
    // Running sums over a sliding window give the mean and the deviation in constant time.
    auto interval = milliseconds_of(now - *last_heartbeat_);
    intervals_.push_back(interval);
    sum_ += interval;
    sum_of_squares_ += interval * interval;
    if (intervals_.size() > options_.window) {
      auto oldest = intervals_.front();
      intervals_.pop_front();
      sum_ -= oldest;
      sum_of_squares_ -= oldest * oldest;
    }
  }
  last_heartbeat_ = now;
  sampling_ = true;
}

void phi_accrual::skip_interval(time_point now) {
  last_heartbeat_ = now;
  sampling_ = false;
}

void phi_accrual::reset(time_point now) {
  intervals_.clear();
  sum_ = 0;
  sum_of_squares_ = 0;
  skip_interval(now);
}

duration phi_accrual::silence(time_point now) const {
  return last_heartbeat_ ? now - *last_heartbeat_ : duration::zero();
}

// The mean is at least the expected interval. Delayed heartbeats arrive in a burst, which would
// otherwise lower the mean until normal intervals look like failures.
double phi_accrual::mean() const {
  auto expected = milliseconds_of(options_.expected_interval);
  if (intervals_.empty()) return expected;
  return std::max(expected, sum_ / static_cast<double>(intervals_.size()));
}

double phi_accrual::deviation() const {
  auto minimum = milliseconds_of(options_.deviation_min);
  if (intervals_.empty()) return minimum;
  // The variance is E[x^2] - E[x]^2, which rounding errors may push below zero.
  auto count = static_cast<double>(intervals_.size());
  auto average = sum_ / count;
  auto variance = std::max(0.0, sum_of_squares_ / count - average * average);
  return std::max(minimum, std::sqrt(variance));
}

double phi_accrual::phi(time_point now) const {
  if (!last_heartbeat_) return 0;

  // A normal variable exceeds its mean by z deviations with the probability erfc(z / sqrt(2)) / 2.
  const auto z = (milliseconds_of(silence(now)) - mean()) / deviation();
  const auto probability_of_later = std::erfc(z / std::numbers::sqrt2) / 2;
  return -std::log10(probability_of_later);
}

}  // namespace understudy
