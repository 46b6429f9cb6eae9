#include "runtime/node/cluster/speed_table.hpp"

#include <algorithm>
#include <tuple>

namespace understudy {

node_speed speed_table::of(node_id node) const {
  const std::lock_guard lock{mutex_};
  const auto found = speeds_.find(node);
  return found == speeds_.end() ? node_speed{} : found->second;
}

std::vector<node_id> speed_table::fastest_of(std::vector<node_id> nodes) const {
  // Round trips within a zone differ by less, and must not make the choice flap.
  constexpr std::chrono::milliseconds zone_jitter{1};
  const auto is_impaired = [this](node_id each) { return of(each).is_impaired; };
  if (!std::ranges::all_of(nodes, is_impaired)) std::erase_if(nodes, is_impaired);

  // Keep the nodes that are at most twice as far as the nearest one, or are not measured yet.
  auto nearest = duration::max();
  for (const auto each : nodes)
    if (const auto time = of(each).round_trip; time > duration{}) nearest = std::min(nearest, time);
  std::erase_if(nodes,
                [&](node_id each) { return (of(each).round_trip - zone_jitter) / 2 > nearest; });
  return nodes;
}

bool speed_table::replace(std::map<node_id, node_speed> speeds) {
  const auto flags = [](const node_speed& each) {
    return std::tuple{each.is_impaired, each.is_distant, each.is_much_faster};
  };
  // of() takes the mutex, so the comparison precedes the lock.
  const bool has_changed = std::ranges::any_of(
      speeds, [&](const auto& each) { return flags(each.second) != flags(of(each.first)); });
  const std::lock_guard lock{mutex_};
  speeds_ = std::move(speeds);
  return has_changed;
}

void speed_table::count_sent(std::size_t frame_bytes) {
  // Every stage batches under load, so only heartbeats and single requests are smaller.
  constexpr std::size_t batch_bytes_min = 512;
  if (frame_bytes >= batch_bytes_min) sent_bytes_.fetch_add(frame_bytes, std::memory_order_relaxed);
}

}  // namespace understudy
