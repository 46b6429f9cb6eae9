#include "runtime/simulation/checkers/search/candidate_set.hpp"

#include <algorithm>
#include <bit>

namespace understudy::checkers {

namespace {

/// Returns true if `a` has all usable and settled bits of `b`. Does not compare the states.
bool subsumes(candidate_span a, candidate_span b) {
  for (std::size_t i = 1; i < a.size(); ++i)
    if ((b[i] & ~a[i]) != 0) return false;
  return true;
}

/// Hashes the state and all bits of `c`.
std::uint64_t hash_of(candidate_span c) {
  std::uint64_t hash = 0;
  for (const auto word : c) {
    hash = (hash ^ word) * 0x9e3779b97f4a7c15u;
    hash ^= hash >> 29u;
  }
  return hash;
}

/// Returns the number of usable and settled bits, which measures how many continuations `c`
/// permits.
int allowed_bits(candidate_span c) {
  int bits = 0;
  for (const auto word : c.subspan(1)) bits += std::popcount(word);
  return bits;
}

}  // namespace

bool candidate_set::covers(candidate_span c) const {
  // An equal candidate is found by its hash, however old it is.
  if (const auto same = by_hash_.find(hash_of(c)); same != by_hash_.end())
    for (const auto row_index : same->second)
      if (std::ranges::equal(row(row_index), c)) return true;

  // Otherwise compare with the newest candidates in the same state. Missing an older one costs
  // time, but never changes the verdict.
  const auto found = by_state_.find(c[0]);
  if (found == by_state_.end()) return false;
  const auto& row_indexes = found->second;
  const auto compared = std::min(row_indexes.size(), compared_max);
  return std::any_of(row_indexes.rbegin(),
                     row_indexes.rbegin() + static_cast<std::ptrdiff_t>(compared),
                     [&](std::uint32_t row_index) { return subsumes(row(row_index), c); });
}

bool candidate_set::add(candidate_span c) {
  if (covers(c)) return false;

  // Drop the newest candidates in the same state that `c` makes redundant. Their rows stay in
  // place.
  auto& row_indexes = by_state_[c[0]];
  const auto compared = std::min(row_indexes.size(), compared_max);
  const auto from = row_indexes.end() - static_cast<std::ptrdiff_t>(compared);
  const auto drop_if_subsumed = [&](std::uint32_t row_index) {
    if (!subsumes(c, row(row_index))) return false;
    dropped_[row_index] = true;
    --live_count_;
    return true;
  };
  row_indexes.erase(std::remove_if(from, row_indexes.end(), drop_if_subsumed), row_indexes.end());

  // Append `c` as a new row.
  const auto row_index = static_cast<std::uint32_t>(dropped_.size());
  rows_.insert(rows_.end(), c.begin(), c.end());
  dropped_.push_back(false);
  row_indexes.push_back(row_index);
  by_hash_[hash_of(c)].push_back(row_index);
  ++live_count_;
  return true;
}

void candidate_set::clear() {
  rows_.clear();
  dropped_.clear();
  by_state_.clear();
  by_hash_.clear();
  live_count_ = 0;
}

std::size_t candidate_set::bytes() const {
  constexpr std::size_t bookkeeping = 120;  // Estimated bytes per candidate in the two hash maps.
  return dropped_.size() * (layout_.row_words() * sizeof(std::uint64_t) + bookkeeping);
}

void candidate_set::keep_best(std::size_t count) {
  std::vector<candidate> sorted;
  for_each([&](candidate_span c) { sorted.emplace_back(c.begin(), c.end()); });
  std::ranges::stable_sort(sorted, std::ranges::greater{},
                           [](const candidate& c) { return allowed_bits(c); });
  clear();
  for (std::size_t i = 0; i < std::min(count, sorted.size()); ++i) add(sorted[i]);
}

}  // namespace understudy::checkers
