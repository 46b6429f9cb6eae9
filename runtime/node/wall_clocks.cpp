#include "runtime/node/wall_clocks.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace understudy {

namespace {

constexpr auto window_length = std::chrono::seconds{5};
/// A reading that is this far behind the estimate means that the clock has been corrected.
constexpr std::int64_t correction_min_ms = 10'000;
/// The end of the year 9999. Later timestamps in a message are ignored.
constexpr std::int64_t wall_ms_max = 253'402'300'799'999;

std::int64_t ms_of(time_point time) {
  return time.time_since_epoch() / std::chrono::milliseconds{1};
}

}  // namespace

clock_median median_of(std::vector<std::int64_t> readings) {
  std::ranges::sort(readings);
  return {readings[(readings.size() - 1) / 2], readings[readings.size() / 2]};
}

void wall_clocks::record(node_id node, std::int64_t wall_ms, time_point now) {
  if (wall_ms <= 0 || wall_ms > wall_ms_max) return;  // Ignore an implausible timestamp.
  const auto delta = wall_ms - ms_of(now);
  std::lock_guard lock{mutex_};
  auto& estimate = peers_.try_emplace(node, clock_estimate{delta, delta, now}).first->second;
  // A large step backwards is a corrected clock, not network delay. If the wrong reading stayed, it
  // could form a majority with the next wrong clock, and expire records too early.
  if (wall_ms < estimate.wall_ms_at(now) - correction_min_ms) estimate = {delta, delta, now};

  // Keep the largest offset of each window, which belongs to the message with the least delay.
  if (now - estimate.window_start >= window_length) estimate = {delta, estimate.delta_ms, now};
  estimate.delta_ms = std::max(estimate.delta_ms, delta);
  sort_deltas();
}

void wall_clocks::forget(node_id node) {
  std::lock_guard lock{mutex_};
  peers_.erase(node);
  sort_deltas();
}

void wall_clocks::sort_deltas() {
  sorted_deltas_ms_.clear();
  for (const auto& [node, estimate] : peers_) sorted_deltas_ms_.push_back(estimate.best_delta_ms());
  std::ranges::sort(sorted_deltas_ms_);
}

std::int64_t wall_clocks::clock_estimate::best_delta_ms() const {
  return std::max(delta_ms, previous_delta_ms);
}

std::int64_t wall_clocks::clock_estimate::wall_ms_at(time_point now) const {
  return ms_of(now) + best_delta_ms();
}

std::int64_t wall_clocks::cluster_time_ms(const clock& local_clock) const {
  const auto own_ms = local_clock.wall_ms();
  std::lock_guard lock{mutex_};
  // It takes two other clocks to outvote the local one.
  const auto count = sorted_deltas_ms_.size();
  if (count < 2) return own_ms;

  // These are the lower median if the local clock is the slowest of all, and the upper median if it
  // is the fastest.
  const auto now_ms = ms_of(local_clock.now());
  const auto low_ms = now_ms + sorted_deltas_ms_[count / 2 - 1];
  const auto high_ms = now_ms + sorted_deltas_ms_[count - count / 2];
  return std::clamp(own_ms, low_ms, high_ms);
}

std::vector<std::int64_t> wall_clocks::readings(const clock& local_clock) const {
  const auto now = local_clock.now();
  std::vector<std::int64_t> values{local_clock.wall_ms()};
  std::lock_guard lock{mutex_};
  for (const auto& [node, estimate] : peers_) values.push_back(estimate.wall_ms_at(now));
  return values;
}

std::int64_t wall_clocks::offset_ms(node_id node, const clock& local_clock) const {
  const auto now = local_clock.now();

  // Separate the clock of `node` from all others, one of which may be the local clock.
  std::optional<std::int64_t> subject_ms;
  std::vector<std::int64_t> others;
  if (node.is_none())
    subject_ms = local_clock.wall_ms();
  else
    others.push_back(local_clock.wall_ms());
  std::lock_guard lock{mutex_};
  for (const auto& [each, estimate] : peers_) {
    if (each == node)
      subject_ms = estimate.wall_ms_at(now);
    else
      others.push_back(estimate.wall_ms_at(now));
  }
  if (!subject_ms || others.empty()) return 0;

  // A clock between the two medians has no offset.
  const auto median = median_of(std::move(others));
  return *subject_ms - std::clamp(*subject_ms, median.low_ms, median.high_ms);
}

}  // namespace understudy
