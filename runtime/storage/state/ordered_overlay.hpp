#pragma once
/// Reads a range of ordered keys (key_range.hpp) through a layer of changes that the keys below do
/// not reflect yet: a leader's uncommitted writes, a request's write set, or a handler's rows.

#include "runtime/core/records/key_range.hpp"

#include <algorithm>
#include <iterator>
#include <vector>

namespace understudy {

/// Returns the first `count_max` keys of `range` in the sorted container `all`, for whose elements
/// `key_of` returns a pointer to the key, or null to skip the element.
template <class Sorted, class KeyOf>
std::vector<std::string> first_keys_of(const Sorted& all, const key_range& range,
                                       std::size_t count_max, KeyOf key_of) {
  std::vector<std::string> keys;
  if (range.to <= range.from) return keys;
  auto first = all.lower_bound(range.from);
  auto last = all.lower_bound(range.to);
  while (first != last && keys.size() < count_max) {
    const auto& next = range.is_reverse ? *std::prev(last) : *first;
    if (const auto* key = key_of(next)) keys.push_back(*key);
    if (range.is_reverse)
      --last;
    else
      ++first;
  }
  return keys;
}

/// Returns the first `count_max` keys of `range` that exist after `changes`.
/// @param changes a std::map by key, whose values convert to true for a put and to false for an
///   erase.
/// @param read_below a function `read_below(key_range, count)` that reads the keys below the layer.
template <class Changes, class ReadBelow>
std::vector<std::string> keys_through_overlay(const Changes& changes, key_range range,
                                              std::size_t count_max, ReadBelow read_below) {
  if (changes.empty() || count_max == 0) return read_below(range, count_max);
  auto keys = first_keys_of(changes, range, count_max,
                            [](const auto& each) { return each.second ? &each.first : nullptr; });
  const auto changed_count = keys.size();
  // The layer may hide any number of the keys below, so the chunks grow.
  for (auto chunk = count_max; keys.size() - changed_count < count_max; chunk *= 2) {
    const auto below = read_below(range, chunk);
    std::ranges::copy_if(below, std::back_inserter(keys),
                         [&](const std::string& key) { return !changes.contains(key); });
    if (below.size() < chunk) break;
    if (range.is_reverse)
      range.to = below.back();
    else
      range.from = below.back() + '\0';
  }
  std::inplace_merge(keys.begin(), keys.begin() + static_cast<std::ptrdiff_t>(changed_count),
                     keys.end(),
                     [&](auto& x, auto& y) { return range.is_reverse ? y < x : x < y; });
  keys.resize(std::min(keys.size(), count_max));
  return keys;
}

}  // namespace understudy
