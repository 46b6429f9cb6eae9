#include "runtime/node/wall_clocks.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace us {

namespace {

constexpr auto period = std::chrono::seconds{5};
/// Year 9999: no clock shows more, whatever a message says.
constexpr std::int64_t wall_ms_max = 253'402'300'799'999;

std::int64_t ms_of(time_point at) {
  return at.time_since_epoch() / std::chrono::milliseconds{1};
}

}  // namespace

middle_clocks middle_of(std::vector<std::int64_t> shown) {
  std::ranges::sort(shown);
  return {shown[(shown.size() - 1) / 2], shown[shown.size() / 2]};
}

void wall_clocks::heard(node_id node, std::int64_t wall_ms, time_point now) {
  if (wall_ms <= 0 || wall_ms > wall_ms_max) return;  // ignore an implausible clock
  const auto distance = wall_ms - ms_of(now);
  std::lock_guard lock{mutex_};
  auto& known = others_.try_emplace(node, reading{distance, distance, now}).first->second;
  if (now - known.since >= period) known = {distance, known.distance_ms, now};
  known.distance_ms = std::max(known.distance_ms, distance);
}

std::int64_t wall_clocks::reading::at(time_point now) const {
  return ms_of(now) + std::max(distance_ms, former_distance_ms);
}

std::vector<std::int64_t> wall_clocks::shown(const clock& own) const {
  const auto now = own.now();
  std::vector<std::int64_t> all{own.wall_ms()};
  std::lock_guard lock{mutex_};
  for (const auto& [node, r] : others_) all.push_back(r.at(now));
  return all;
}

std::int64_t wall_clocks::ahead_ms(node_id node, const clock& own) const {
  const auto now = own.now();
  std::optional<std::int64_t> asked;
  std::vector<std::int64_t> others;
  if (node.none())
    asked = own.wall_ms();
  else
    others.push_back(own.wall_ms());
  std::lock_guard lock{mutex_};
  for (const auto& [each, r] : others_) {
    if (each == node)
      asked = r.at(now);
    else
      others.push_back(r.at(now));
  }
  if (!asked || others.empty()) return 0;
  const auto middle = middle_of(std::move(others));
  return *asked - std::clamp(*asked, middle.low_ms, middle.high_ms);
}

}  // namespace us
