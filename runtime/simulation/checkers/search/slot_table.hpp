#pragma once
/// Assigns a bit position (a slot) to each pending operation of the linearizability search in
/// frontier_search.hpp. The search uses the slots to store sets of pending operations as bit masks.
///
/// An operation holds a slot from invocation to completion. An operation with an unknown outcome
/// never completes, and holds its slot until expired_slots() reports the slot. For each pending
/// mutation, the table also keeps a mask of the pending operations whose required object state the
/// mutation can produce. Operations are identified by their index in object_states::operations().

#include "runtime/simulation/checkers/models/object_states.hpp"
#include "runtime/simulation/checkers/search/candidate_set.hpp"

#include <cstdint>
#include <vector>

namespace understudy::checkers {

class slot_table {
 public:
  using slot = std::uint32_t;
  using mask = std::vector<std::uint64_t>;
  static constexpr std::uint32_t free = static_cast<std::uint32_t>(-1);

  explicit slot_table(const object_states& states);

  candidate_layout layout() const { return layout_; }
  slot acquire(std::uint32_t operation);
  void release(slot s);
  /// Returns the index of the pending operation that occupies the bit position (slot) `s`, or
  /// `free` if the position is unused.
  std::uint32_t operator[](slot s) const { return operation_by_slot_[s]; }
  slot slots() const { return static_cast<slot>(layout_.slots); }
  /// Returns a bit mask of the pending operations whose required object state the mutation at bit
  /// position (slot) `s` can produce.
  const mask& enabled_by(slot s) const { return enabled_[s]; }
  /// Returns the bit positions (slots) that the caller may release at the history position
  /// `position`. These slots belong to operations with an unknown outcome whose effect no pending
  /// or later operation can need. The search does not have to linearize such operations.
  std::vector<slot> expired_slots(std::size_t position) const;

 private:
  void update_enabled(slot mutation, slot other);

  const object_states& states_;
  candidate_layout layout_;
  std::vector<std::uint32_t> operation_by_slot_;
  std::vector<mask> enabled_;
};

/// Helpers that test, set and clear one bit in an array of 64-bit words.
inline bool has_bit(const std::uint64_t* words, std::uint32_t bit) {
  return ((words[bit / 64] >> (bit % 64)) & 1u) != 0;
}
inline void set_bit(std::uint64_t* words, std::uint32_t bit) {
  words[bit / 64] |= std::uint64_t{1} << (bit % 64);
}
inline void clear_bit(std::uint64_t* words, std::uint32_t bit) {
  words[bit / 64] &= ~(std::uint64_t{1} << (bit % 64));
}

}  // namespace understudy::checkers
