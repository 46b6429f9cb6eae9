#pragma once
/// What may come of a candidate: the rules of frontier_search.hpp for one candidate at one
/// position.
///
/// Owns nothing but scratch. A step never loses the way to a linearization: each rule in
/// candidate_steps.cpp says why.

#include "runtime/checkers/models/object_states.hpp"
#include "runtime/checkers/search/candidate_set.hpp"
#include "runtime/checkers/search/slot_table.hpp"

#include <optional>
#include <vector>

namespace understudy::checkers {

class candidate_steps {
 public:
  using slot = slot_table::slot;
  struct step_result {
    candidate next;
    bool made_progress = false;  ///< it settled something other than itself and what it hides
  };

  candidate_steps(object_states& states, const slot_table& slots)
      : states_(states), slots_(slots), words_(slots.layout().words()) {}

  /// Everything is as it looks at this position; observed states may have become dead.
  void set_position(std::size_t position) { position_ = position; }
  object_states::state canonical_state(object_states::state s) const;

  /// An operation has begun and taken a slot.
  void on_invocation(candidate& c, slot s);
  /// Gives the change its moment now; nothing: it cannot be, or leads nowhere.
  std::optional<step_result> linearize(candidate_view c, slot s);
  /// The changes worth trying, the most promising last. `any`: also sets.
  void collect_moves(candidate_view c, bool allow_sets, std::vector<slot>& out);

  /// Whether giving the pending operation its moment may yet matter to another one.
  bool is_worth_linearizing(candidate_view c, slot s) const;
  bool is_settled(candidate_view c, slot s) const { return has_bit(c.data() + 1 + words_, s); }
  bool is_usable(candidate_view c, slot s) const { return has_bit(c.data() + 1, s); }
  bool is_set(slot s) const { return operation_at(s).kind == encoded_operation::kind::set; }

 private:
  const encoded_operation& operation_at(slot s) const { return states_.operations()[slots_[s]]; }
  std::uint64_t* usable_bits(candidate& c) const { return c.data() + 1; }
  std::uint64_t* settled_bits(candidate& c) const { return c.data() + 1 + words_; }
  object_states::state state_of(candidate_view c) const {
    return static_cast<object_states::state>(c[0]);
  }

  void hide_before_set(candidate& c) const;
  void settle(candidate& c);
  bool settles_in(object_states::state s, const encoded_operation& op) const;
  bool makes_progress(candidate_view before, candidate_view after) const;
  bool is_dead_end(candidate_view c, object_states::state previous) const;
  bool is_restorable(candidate_view c, const encoded_operation& op) const;
  bool is_redundant(candidate_view c, slot s, object_states::state after) const;
  bool is_useless(candidate_view c, slot s) const;
  void normalize_useless(candidate& c) const;

  struct move {
    std::uint64_t effect;  ///< what the change does, as far as it matters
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
