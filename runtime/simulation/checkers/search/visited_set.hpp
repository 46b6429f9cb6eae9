#pragma once
/// Keeps the Wing-Gong linearizability search from exploring a configuration twice. A configuration
/// is a pair: the set of operations linearized so far, and the resulting object state. The class
/// stores each pair that the search has reached.
///
/// The class also holds the current operation set as a bitset, with a Zobrist hash that is updated
/// in constant time. The stored pairs are packed into blocks and indexed by an open-addressing hash
/// table.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

namespace understudy::checkers {

class visited_set {
 public:
  explicit visited_set(std::size_t operations);

  /// Flips the membership of `operation` in the current set of linearized operations.
  void toggle(std::uint32_t operation);
  /// Records that the search has reached the object state `state` with the current set of
  /// linearized operations. Returns false if that pair was already recorded.
  bool insert(std::uint32_t state);

  std::size_t bytes() const;

 private:
  static constexpr std::size_t block_rows = 4096;
  std::uint64_t* row(std::size_t row_index) const;
  bool row_equals(std::size_t row_index, std::uint64_t hash, std::uint32_t state) const;
  void grow();

  std::size_t words_;  ///< The number of 64-bit words in one bitset of linearized operations.
  std::vector<std::uint64_t> set_;
  std::uint64_t set_hash_ = 0;
  /// The visited search configurations, in blocks of `block_rows` rows. Each row holds a hash, an
  /// object state and a bitset of linearized operations.
  std::vector<std::unique_ptr<std::uint64_t[]>> blocks_;
  std::size_t rows_ = 0;
  /// The hash table over the rows in `blocks_`. Each bucket holds a row index plus 1, or 0 if the
  /// bucket is empty.
  std::vector<std::uint32_t> table_;
};

}  // namespace understudy::checkers
