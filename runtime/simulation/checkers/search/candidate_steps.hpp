#pragma once
/// The rules by which the linearizability search in frontier_search.hpp advances or discards one
/// candidate. A candidate is a possible state of the object at one position of the history, plus
/// two bits for each pending operation. The bit "usable" says that the search may still linearize
/// the operation. The bit "settled" says that the operation may complete (see candidate_set.hpp).
///
/// The class owns only scratch memory. No rule discards the last path to a valid linearization.
/// candidate_steps.cpp gives the argument for each rule.

#include "runtime/simulation/checkers/models/object_states.hpp"
#include "runtime/simulation/checkers/search/candidate_set.hpp"
#include "runtime/simulation/checkers/search/slot_table.hpp"

#include <optional>
#include <vector>

namespace understudy::checkers {

class candidate_steps {
 public:
  using slot = slot_table::slot;
  struct step_result {
    candidate next;
    /// True if the new object state allows another pending operation to complete, or lets a still
    /// unlinearized compare-and-set succeed. A mutation that can complete only because an
    /// unconditional write hides the mutation's effect does not count.
    bool made_progress = false;
  };

  candidate_steps(object_states& states, const slot_table& slots)
      : states_(states), slots_(slots), words_(slots.layout().words()) {}

  /// Sets the search's current position in the history. Object states that no operation observes
  /// after this position are merged into the single state `dead`.
  void set_position(std::size_t position) { position_ = position; }
  object_states::state canonical_state(object_states::state s) const;

  /// Updates the search candidate `c` for a newly invoked operation, whose bit position (slot) is
  /// `s`. Initializes the bits that tell whether the operation may still be linearized and whether
  /// the operation may complete.
  void on_invocation(candidate& c, slot s);
  /// Linearizes a pending mutation in the search candidate `c` at the current history position, and
  /// returns the resulting candidate. `s` is the mutation's bit position (slot). Returns nullopt if
  /// the mutation cannot take effect or rules out every valid linearization.
  std::optional<step_result> linearize(candidate_span c, slot s);
  /// Fills `out` with the bit positions (slots) of the pending mutations that the search should try
  /// to linearize next in the candidate `c`. The most promising mutation comes last. Includes
  /// unconditional writes only if `allow_sets` is true.
  void collect_moves(candidate_span c, bool allow_sets, std::vector<slot>& out);

  /// Returns true if linearizing the pending mutation at bit position `s` of the search candidate
  /// `c` may still produce an object state that another operation requires.
  bool is_worth_linearizing(candidate_span c, slot s) const;
  bool is_settled(candidate_span c, slot s) const { return has_bit(c.data() + 1 + words_, s); }
  bool is_usable(candidate_span c, slot s) const { return has_bit(c.data() + 1, s); }
  bool is_set(slot s) const { return operation_at(s).kind == encoded_operation::kind::set; }

 private:
  const encoded_operation& operation_at(slot s) const { return states_.operations()[slots_[s]]; }
  std::uint64_t* usable_bits(candidate& c) const { return c.data() + 1; }
  std::uint64_t* settled_bits(candidate& c) const { return c.data() + 1 + words_; }
  object_states::state state_of(candidate_span c) const {
    return static_cast<object_states::state>(c[0]);
  }

  /// Returns true if the slot `s` holds an operation that may not complete yet in `c`.
  bool is_unsettled(candidate_span c, slot s) const {
    return slots_[s] != slot_table::free && !is_settled(c, s);
  }
  void hide_before_set(candidate& c) const;
  void settle(candidate& c);
  bool settles_in(object_states::state s, const encoded_operation& op) const;
  bool makes_progress(candidate_span before, candidate_span after) const;
  bool is_dead_end(candidate_span c, object_states::state previous) const;
  bool is_restorable(candidate_span c, const encoded_operation& op) const;
  bool is_redundant(candidate_span c, slot s, object_states::state after) const;
  bool is_useless(candidate_span c, slot s) const;
  void normalize_useless(candidate& c) const;

  struct move {
    /// A key for the mutation's effect on the object, equal for interchangeable mutations. See
    /// effect_key().
    std::uint64_t effect;
    slot slot_index;
    bool needed_later;
  };

  object_states& states_;
  const slot_table& slots_;
  std::size_t words_;
  std::size_t position_ = 0;
  std::vector<move> moves_;
};

}  // namespace understudy::checkers
