#include "actors/router/hash_ring.hpp"

#include "messages/ids.hpp"

#include <algorithm>
#include <cmath>
#include <optional>

namespace understudy {

namespace {

/// Returns the maximum number of in-flight requests per node, including the new request.
double load_bound(std::span<const target_load> candidates, double load_factor) {
  std::size_t total = 1;
  for (const auto& c : candidates) total += c.in_flight;
  return std::ceil(load_factor * static_cast<double>(total) /
                   static_cast<double>(candidates.size()));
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
  std::optional<std::size_t> primary;
  for (std::size_t visited = 0; visited < points_.size(); ++visited, ++it) {
    if (it == points_.end()) it = points_.begin();
    const auto found = std::ranges::find(candidates, it->second, &target_load::target);
    if (found == candidates.end()) continue;
    const auto position = static_cast<std::size_t>(found - candidates.begin());
    if (!primary) primary = position;
    if (load_factor <= 0 || static_cast<double>(found->in_flight + 1) <= bound) return position;
  }
  return primary.value_or(0);
}

}  // namespace understudy
