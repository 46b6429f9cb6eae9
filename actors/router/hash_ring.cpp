#include "actors/router/hash_ring.hpp"

#include "messages/ids.hpp"

#include <algorithm>
#include <cmath>
#include <limits>

namespace understudy {

namespace {

constexpr auto no_position = std::numeric_limits<std::size_t>::max();

/// Returns the maximum number of in-flight requests per node, including the new request.
double load_bound(std::span<const target_load> candidates, double load_factor) {
  std::size_t total = 1;
  for (const auto& c : candidates) total += c.in_flight;
  return std::ceil(load_factor * static_cast<double>(total) /
                   static_cast<double>(candidates.size()));
}

std::size_t position_of(std::span<const target_load> candidates, std::size_t target) {
  for (std::size_t i = 0; i < candidates.size(); ++i)
    if (candidates[i].target == target) return i;
  return no_position;
}

}  // namespace

hash_ring::hash_ring(const std::vector<std::string>& names) {
  for (std::size_t i = 0; i < names.size(); ++i)
    for (std::size_t point = 0; point < points_per_node; ++point)
      points_.emplace_back(hash_key(names[i] + "#" + std::to_string(point)), i);
  std::sort(points_.begin(), points_.end());
}

std::uint64_t hash_ring::hash_key(std::string_view key) {
  return node_id_of(key).value;
}

std::size_t hash_ring::choose(std::span<const target_load> candidates, std::uint64_t key,
                              double load_factor) const {
  const auto bound = load_factor > 0 ? load_bound(candidates, load_factor) : 0;
  auto it = std::lower_bound(points_.begin(), points_.end(), std::pair{key, std::size_t{0}});
  std::size_t primary = no_position;
  for (std::size_t visited = 0; visited < points_.size(); ++visited, ++it) {
    if (it == points_.end()) it = points_.begin();
    const auto position = position_of(candidates, it->second);
    if (position == no_position) continue;
    if (primary == no_position) primary = position;
    if (load_factor <= 0 || static_cast<double>(candidates[position].in_flight + 1) <= bound)
      return position;
  }
  return primary == no_position ? 0 : primary;
}

}  // namespace understudy
