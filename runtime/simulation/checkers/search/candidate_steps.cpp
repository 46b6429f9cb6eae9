// Terms:
//
// - To linearize an operation is to let it take effect at the current position of the history.
// - A mutation is a `set` (an unconditional write), an append, or a cas (compare-and-set).
// - An operation is pending from its invocation to its completion, and has a slot for that time. An
//   open operation never completes, because its outcome is unknown.
// - A mutation "enables" an operation if it may produce the state that this operation needs.
// - A mutation is "hidden" if it is linearized just before a `set`, so that nothing sees its
//   effect.
//
// The search calls on_invocation() for each new operation. At each completion, it asks
// collect_moves() which mutations are worth trying, and tries each with linearize().
#include "runtime/simulation/checkers/search/candidate_steps.hpp"

#include <algorithm>

namespace understudy::checkers {

using kind = enum encoded_operation::kind;

// Maps every state that no remaining operation can observe to the single state `dead`.
object_states::state candidate_steps::canonical_state(object_states::state s) const {
  return states_.last_observation(s) < position_ ? object_states::dead : s;
}

// Returns true if `op` can be linearized in the state `s` without changing that state.
bool candidate_steps::settles_in(object_states::state s, const encoded_operation& op) const {
  if (!op.is_mutation()) return states_.is_consistent(s, op);
  const auto after = states_.apply(s, op);
  return after && canonical_state(*after) == s;
}

// Settles every pending operation that can be linearized in the current state without changing the
// state. Linearizing a matching read early is safe, because a read has no effect on other
// operations. A mutation without effect also stays usable, because the mutation may enable another
// operation later.
void candidate_steps::settle(candidate& c) {
  const auto s = state_of(c);
  for (slot each = 0; each < slots_.slots(); ++each) {
    if (!is_unsettled(c, each)) continue;
    if (settles_in(s, operation_at(each))) set_bit(settled_bits(c), each);
  }
}

void candidate_steps::on_invocation(candidate& c, slot s) {
  const auto& op = operation_at(s);
  if (op.is_mutation()) set_bit(usable_bits(c), s);

  // An open operation need never take effect, so it is settled from the start.
  if (op.is_open() || settles_in(state_of(c), op)) set_bit(settled_bits(c), s);
}

// Settles the pending mutations that can be linearized immediately before a `set`, which overwrites
// their effects. Any `set` or `append` qualifies, and a cas qualifies if the current state matches.
// The order is valid, because every unsettled operation is invoked and has not completed.
void candidate_steps::hide_before_set(candidate& c) const {
  for (slot each = 0; each < slots_.slots(); ++each) {
    if (!is_unsettled(c, each) || !operation_at(each).is_mutation()) continue;
    if (operation_at(each).kind != kind::swap || states_.apply(state_of(c), operation_at(each)))
      set_bit(settled_bits(c), each);
  }
}

// Returns true if the new state settled an operation, or enables a cas that is not settled yet.
bool candidate_steps::makes_progress(candidate_span before, candidate_span after) const {
  const auto settled_before = before.subspan(1 + words_);
  const auto settled_after = after.subspan(1 + words_);
  if (!std::ranges::equal(settled_before, settled_after)) return true;

  for (slot each = 0; each < slots_.slots(); ++each) {
    if (!is_unsettled(after, each)) continue;
    if (operation_at(each).kind == kind::swap && states_.apply(state_of(after), operation_at(each)))
      return true;
  }
  return false;
}

// Returns true if a later mutation, or a usable pending one, can bring back the state that `op`
// expects.
bool candidate_steps::is_restorable(candidate_span c, const encoded_operation& op) const {
  if (states_.last_restoring_invocation(op) > position_) return true;
  for (slot each = 0; each < slots_.slots(); ++each) {
    if (slots_[each] == slot_table::free || !is_usable(c, each)) continue;
    if (states_.can_restore(operation_at(each), op)) return true;
  }
  return false;
}

// Returns true if a pending or later operation requires a state that was reachable from `previous`,
// and no remaining mutation can restore that state.
bool candidate_steps::is_dead_end(candidate_span c, object_states::state previous) const {
  const auto current = state_of(c);

  // Check the operations that are invoked later, and then the pending ones.
  if (const auto* later = states_.find_later_invalidated(previous, current, position_))
    if (!is_restorable(c, *later)) return true;
  for (slot each = 0; each < slots_.slots(); ++each) {
    if (!is_unsettled(c, each) || !operation_at(each).expects_state()) continue;
    if (states_.is_invalidated(previous, current, operation_at(each)) &&
        !is_restorable(c, operation_at(each)))
      return true;
  }
  return false;
}

// Returns true if linearizing the mutation in slot `s` gains nothing, because every operation that
// it could enable is already invoked and settled.
//
// If the mutation is a `set`, leaving it out also takes away the place before it, where other
// mutations could hide. They lose nothing by that. No operation observes the state until the next
// `set`, so they can take effect at the same position without it.
bool candidate_steps::is_useless(candidate_span c, slot s) const {
  if (states_.last_enabled_invocation(operation_at(s)) > position_) return false;

  // Each enabled operation must have its settled bit.
  const auto& enabled = slots_.enabled_by(s);
  for (std::size_t word = 0; word < words_; ++word)
    if ((enabled[word] & ~c[1 + words_ + word]) != 0) return false;
  // An enabled cas may still have to be linearized, even if the cas is settled.
  for (slot each = 0; each < slots_.slots(); ++each)
    if (has_bit(enabled.data(), each) && operation_at(each).is_mutation() && is_usable(c, each))
      return false;
  return true;
}

bool candidate_steps::is_worth_linearizing(candidate_span c, slot s) const {
  return operation_at(s).is_mutation() && is_usable(c, s) && !is_useless(c, s);
}

// Sets the usable bit of each mutation that is settled and useless. The bit does not affect the
// outcome, and setting the bit lets the candidate subsume otherwise identical candidates.
void candidate_steps::normalize_useless(candidate& c) const {
  for (slot each = 0; each < slots_.slots(); ++each) {
    if (slots_[each] == slot_table::free || !operation_at(each).is_mutation()) continue;
    if (is_settled(c, each) && is_useless(c, each)) set_bit(usable_bits(c), each);
  }
}

std::optional<candidate_steps::step_result> candidate_steps::linearize(candidate_span c, slot s) {
  const auto before = state_of(c);
  const auto after = states_.apply(before, operation_at(s));
  if (!after) return {};

  // The mutation takes effect. A `set` first settles the mutations whose effects it overwrites.
  step_result result{.next = {c.begin(), c.end()}, .made_progress = false};
  auto& next = result.next;
  if (is_set(s)) hide_before_set(next);
  clear_bit(usable_bits(next), s);
  set_bit(settled_bits(next), s);
  next[0] = canonical_state(*after);

  // Settle what the new state allows. Progress is measured against `hidden`, because merely hiding
  // a mutation is no progress.
  const auto hidden = next;
  settle(next);
  if (is_dead_end(next, before)) return {};
  result.made_progress = makes_progress(hidden, next);
  normalize_useless(next);
  return result;
}

namespace {

/// Returns a key that is equal for mutations with the same future effect. A `set` or cas is
/// identified by the resulting state, because a dead state stays dead. An append is identified by
/// the appended text.
std::uint64_t effect_key(const encoded_operation& op, object_states::state after) {
  const std::uint64_t effect = op.kind == kind::append ? op.to : after;

  // The two lowest bits tell the three kinds of mutations apart.
  const auto kind_bits =
      static_cast<std::uint64_t>(op.kind) - static_cast<std::uint64_t>(kind::set);
  return effect << 2u | kind_bits;
}

}  // namespace

// Returns true if the mutation is settled and is either useless or leaves the state unchanged. A
// `set` that leaves the state unchanged is still needed, because the `set` can hide other
// mutations.
bool candidate_steps::is_redundant(candidate_span c, slot s, object_states::state after) const {
  return is_settled(c, s) && (is_useless(c, s) || (after == state_of(c) && !is_set(s)));
}

// Among mutations with the same effect, only the mutation that completes first is tried. Any
// linearization that uses a later mutation here could swap the two mutations. Settled and unsettled
// mutations are grouped separately, because an unsettled mutation cannot be omitted.
void candidate_steps::collect_moves(candidate_span c, bool allow_sets, std::vector<slot>& out) {
  out.clear();
  moves_.clear();
  for (slot each = 0; each < slots_.slots(); ++each) {
    if (slots_[each] == slot_table::free || !is_usable(c, each)) continue;
    if (!allow_sets && is_set(each)) continue;
    const auto after = states_.apply(state_of(c), operation_at(each));
    if (!after || is_redundant(c, each, canonical_state(*after))) continue;

    // Keep one move for each effect. The lowest bit separates settled from unsettled mutations.
    const auto effect = effect_key(operation_at(each), canonical_state(*after)) << 1u |
                        (is_settled(c, each) ? 1u : 0u);
    const auto same = std::ranges::find(moves_, effect, &move::effect);
    if (same == moves_.end())
      moves_.push_back(
          {effect, each, states_.last_enabled_invocation(operation_at(each)) > position_});
    else if (operation_at(each).completed_at < operation_at(same->slot_index).completed_at)
      same->slot_index = each;
  }

  // Prefer the mutations that no later operation needs. The search takes its moves from the end.
  std::ranges::stable_sort(moves_, std::ranges::greater{}, &move::needed_later);
  for (const auto& m : moves_) out.push_back(m.slot_index);
}

}  // namespace understudy::checkers
