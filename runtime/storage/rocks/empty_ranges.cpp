#include "runtime/storage/rocks/empty_ranges.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace understudy::rocks {

key_range empty_ranges::first_unknown_part(key_range range) const {
  // The part lies between two neighbouring ranges. Find the upper one.
  auto above = ranges_.upper_bound(range.from);
  if (range.is_reverse) {
    above = ranges_.lower_bound(range.to);
    if (above != ranges_.begin() && std::prev(above)->second.to >= range.to) --above;
  }

  if (above != ranges_.begin()) range.from = std::max(range.from, std::prev(above)->second.to);
  if (above != ranges_.end()) range.to = std::min(range.to, above->first);
  return range;
}

void empty_ranges::add(std::string_view from, std::string_view to, std::uint64_t skipped) {
  if (to <= from) return;
  auto touched = ranges_.upper_bound(from);
  if (touched != ranges_.begin() && std::prev(touched)->second.to >= from) --touched;
  const auto is_touched = [&] { return touched != ranges_.end() && touched->first <= to; };

  // Even a single tombstone is merged with its neighbours. Otherwise they would remain apart, and
  // cost a seek each.
  if (skipped < weight_min_ && !is_touched()) return;
  std::string start{from};
  extent merged{std::string{to}, skipped};
  while (is_touched()) {
    start = std::min(start, touched->first);
    merged.to = std::max(merged.to, touched->second.to);
    merged.weight += touched->second.weight;
    touched = drop(touched);
  }
  keep(std::move(start), std::move(merged));
}

void empty_ranges::on_insert(std::string_view key,
                             const std::function<bool(const key_range&)>& is_heavy) {
  const auto above = ranges_.upper_bound(key);
  if (above == ranges_.begin()) return;
  const auto containing = std::prev(above);
  if (containing->second.to <= key) return;

  // Keeping a side without tombstones would give each appended row a range of its own.
  const auto [from, whole] = std::pair<std::string, extent>{*containing};
  drop(containing);
  const key_range before{from, std::string{key}};
  const key_range after{std::string{key} + '\0', whole.to};
  for (const auto& side : {before, after})
    if (side.from < side.to && is_heavy(side)) keep(side.from, {side.to, whole.weight});
}

std::size_t empty_ranges::bytes_of(const range_map::value_type& range) {
  constexpr std::size_t node_bytes = 4 * sizeof(void*) + sizeof(range_map::value_type);
  return node_bytes + range.first.size() + range.second.to.size();
}

/// Stores a range that touches no other, unless it is empty or too light.
void empty_ranges::keep(std::string from, extent rest) {
  if (rest.to <= from || rest.weight < weight_min_) return;
  bytes_ += bytes_of(*ranges_.emplace(std::move(from), std::move(rest)).first);
  if (bytes_ > bytes_max_) evict();
}

/// Forgets `range`, and returns the next one.
empty_ranges::range_map::iterator empty_ranges::drop(range_map::iterator range) {
  bytes_ -= bytes_of(*range);
  return ranges_.erase(range);
}

/// Frees half of the memory by halving all weights repeatedly. The lightest ranges thus go first,
/// and a heavy one whose tombstones have long been compacted does not stay for ever.
void empty_ranges::evict() {
  while (bytes_ > bytes_max_ / 2) {
    for (auto each = ranges_.begin(); each != ranges_.end();) {
      each->second.weight /= 2;
      each = each->second.weight < weight_min_ ? drop(each) : std::next(each);
    }
  }
}

}  // namespace understudy::rocks
