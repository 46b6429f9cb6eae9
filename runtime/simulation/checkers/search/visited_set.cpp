#include "runtime/simulation/checkers/search/visited_set.hpp"

#include <algorithm>

namespace understudy::checkers {

namespace {

/// Mixes the bits of `x` with the finalizer of splitmix64 (Steele et al. 2014).
std::uint64_t mix64(std::uint64_t x) {
  x += 0x9e3779b97f4a7c15u;
  x = (x ^ (x >> 30u)) * 0xbf58476d1ce4e5b9u;
  x = (x ^ (x >> 27u)) * 0x94d049bb133111ebu;
  return x ^ (x >> 31u);
}

/// The hash and the state precede the operation set in each row.
constexpr std::size_t row_header_words = 2;

/// The size of the hash table is always a power of two, so that a mask selects the bucket.
constexpr std::size_t initial_visited_buckets = 64;

}  // namespace

visited_set::visited_set(std::size_t operations)
    : words_((operations + 63) / 64), set_(words_), table_(initial_visited_buckets) {}

void visited_set::toggle(std::uint32_t operation) {
  set_[operation / 64] ^= std::uint64_t{1} << (operation % 64);
  // XOR is its own inverse, so the same step adds an operation to the hash and removes it.
  set_hash_ ^= mix64(operation + 1);
}

std::uint64_t* visited_set::row(std::size_t row_index) const {
  return blocks_[row_index / block_rows].get() +
         (row_index % block_rows) * (words_ + row_header_words);
}

bool visited_set::row_equals(std::size_t row_index, std::uint64_t hash, std::uint32_t state) const {
  const auto* r = row(row_index);
  return r[0] == hash && r[1] == state &&
         std::equal(set_.begin(), set_.end(), r + row_header_words);
}

void visited_set::grow() {
  // Double the table, and insert each row again by its stored hash.
  table_.assign(table_.size() * 2, 0);
  for (std::size_t row_index = 0; row_index < rows_; ++row_index) {
    auto bucket = row(row_index)[0] & (table_.size() - 1);
    while (table_[bucket] != 0) bucket = (bucket + 1) & (table_.size() - 1);
    table_[bucket] = static_cast<std::uint32_t>(row_index + 1);
  }
}

bool visited_set::insert(std::uint32_t state) {
  // Probe linearly, until the pair or an empty bucket is found.
  const auto hash = mix64(set_hash_ ^ mix64(std::uint64_t{state} << 32u));
  auto bucket = hash & (table_.size() - 1);
  for (; table_[bucket] != 0; bucket = (bucket + 1) & (table_.size() - 1))
    if (row_equals(table_[bucket] - 1, hash, state)) return false;

  // Store the pair as a new row. Rows lie in blocks, so that growth never copies them.
  if (rows_ == blocks_.size() * block_rows)
    blocks_.push_back(std::make_unique<std::uint64_t[]>(block_rows * (words_ + row_header_words)));
  auto* r = row(rows_);
  r[0] = hash;
  r[1] = state;
  std::ranges::copy(set_, r + row_header_words);
  ++rows_;
  table_[bucket] = static_cast<std::uint32_t>(rows_);

  // Keep the table at most half full, so that probes stay short.
  if (rows_ * 2 > table_.size()) grow();
  return true;
}

std::size_t visited_set::bytes() const {
  return blocks_.size() * block_rows * (words_ + row_header_words) * sizeof(std::uint64_t) +
         table_.size() * sizeof(std::uint32_t);
}

}  // namespace understudy::checkers
