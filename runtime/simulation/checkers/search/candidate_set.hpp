#pragma once
/// Holds the candidates that the linearizability search in frontier_search.hpp still considers, and
/// drops the redundant ones.
///
/// A candidate is one possible configuration at the current position of the history. A candidate
/// consists of the object's state and two bits for each pending operation (see slot_table.hpp):
///
/// - usable: the operation is a mutation that the search may still linearize.
/// - settled: the operation may complete, because the operation is already linearized, has an
///   unknown outcome, or can be linearized without a visible effect.
///
/// Each set bit permits more continuations. A candidate therefore subsumes another candidate that
/// has the same state and a subset of the bits. A candidate is stored as a row of 64-bit words: the
/// state, the usable bits and the settled bits.

#include <cstddef>
#include <cstdint>
#include <span>
#include <unordered_map>
#include <vector>

namespace understudy::checkers {

/// The storage size of one candidate (a possible configuration in the linearizability search). A
/// candidate has one word for the object's state and two bit masks with one bit per pending
/// operation. `words()` is the length of each mask in 64-bit words.
struct candidate_layout {
  std::size_t slots = 0;
  std::size_t words() const { return (slots + 63) / 64; }
  std::size_t row_words() const { return 1 + 2 * words(); }
};

using candidate = std::vector<std::uint64_t>;
using candidate_span = std::span<const std::uint64_t>;

class candidate_set {
 public:
  explicit candidate_set(candidate_layout layout) : layout_(layout) {}

  /// Adds the search candidate `c` and removes the candidates that `c` subsumes, that is, those
  /// with the same object state and a subset of the bits of `c`. Returns false, and changes
  /// nothing, if an existing candidate subsumes `c`.
  bool add(candidate_span c);
  /// Returns true if the set is found to hold a candidate that makes the search candidate `c`
  /// redundant, by having the same object state and at least the bits of `c`.
  bool covers(candidate_span c) const;
  void clear();

  std::size_t size() const { return live_count_; }
  std::size_t bytes() const;

  template <class Visitor>
  void for_each(Visitor f) const {
    for (std::size_t row_index = 0; row_index < dropped_.size(); ++row_index)
      if (!dropped_[row_index]) f(row(row_index));
  }
  /// Keeps only the `count` search candidates that have the most bits set. Each set bit permits
  /// more ways to continue the linearization.
  void keep_best(std::size_t count);

 private:
  /// The maximum number of stored candidates that one check for a redundant candidate examines. The
  /// check takes the newest candidates that have the same object state.
  static constexpr std::size_t compared_max = 2048;
  candidate_span row(std::size_t row_index) const {
    return {rows_.data() + row_index * layout_.row_words(), layout_.row_words()};
  }

  candidate_layout layout_;
  std::vector<std::uint64_t> rows_;
  std::vector<bool> dropped_;
  std::unordered_map<std::uint64_t, std::vector<std::uint32_t>> by_state_;
  std::unordered_map<std::uint64_t, std::vector<std::uint32_t>> by_hash_;
  std::size_t live_count_ = 0;
};

}  // namespace understudy::checkers
