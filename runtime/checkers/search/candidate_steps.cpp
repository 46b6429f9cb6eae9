#include "runtime/checkers/search/candidate_steps.hpp"

#include <algorithm>

namespace understudy::checkers {

using kind = enum encoded_operation::kind;

// A state that nothing which is still to end can tell from another: all such states are one.
object_states::state candidate_steps::canonical_state(object_states::state s) const {
  return states_.last_observation(s) < position_ ? object_states::dead : s;
}

bool candidate_steps::settles_in(object_states::state s, const encoded_operation& op) const {
  if (!op.is_mutation()) return states_.is_consistent(s, op);
  const auto after = states_.apply(s, op);
  return after && canonical_state(*after) == s;
}

// An observer whose state is here is given its moment here: it changes nothing, so whoever would
// give it a later moment can leave it out there. A change that changes nothing here may have its
// moment here at no cost, so it owes nothing any more; it stays usable, in case it is worth more
// later.
void candidate_steps::settle(candidate& c) {
  const auto s = state_of(c);
  for (slot each = 0; each < slots_.slots(); ++each)
    if (slots_[each] != slot_table::free && !is_settled(c, each) &&
        settles_in(s, operation_at(each)))
      set_bit(settled_bits(c), each);
}

void candidate_steps::on_invocation(candidate& c, slot s) {
  const auto& op = operation_at(s);
  if (op.is_mutation()) set_bit(usable_bits(c), s);
  if (op.is_open() || settles_in(state_of(c), op)) set_bit(settled_bits(c), s);
}

// Right before a set, any set and append may have its moment unseen, and a swap may where it finds
// what it needs; all of them have begun, and none of those that owe something has ended.
void candidate_steps::hide_before_set(candidate& c) const {
  for (slot each = 0; each < slots_.slots(); ++each) {
    if (slots_[each] == slot_table::free || is_settled(c, each) ||
        !operation_at(each).is_mutation())
      continue;
    if (operation_at(each).kind != kind::swap || states_.apply(state_of(c), operation_at(each)))
      set_bit(settled_bits(c), each);
  }
}

// A step is fruitful when it let an observer or a change be settled by the new state, or lets a
// swap that owes something happen.
bool candidate_steps::makes_progress(candidate_view before, candidate_view after) const {
  if (!std::ranges::equal(before.subspan(1 + words_), after.subspan(1 + words_))) return true;
  for (slot each = 0; each < slots_.slots(); ++each) {
    if (slots_[each] == slot_table::free || is_settled(after, each)) continue;
    if (operation_at(each).kind == kind::swap && states_.apply(state_of(after), operation_at(each)))
      return true;
  }
  return false;
}

bool candidate_steps::is_restorable(candidate_view c, const encoded_operation& op) const {
  if (states_.last_restoring_invocation(op) > position_) return true;
  for (slot each = 0; each < slots_.slots(); ++each)
    if (slots_[each] != slot_table::free && is_usable(c, each) &&
        states_.can_restore(operation_at(each), op))
      return true;
  return false;
}

// Whether something still expects what was lost by leaving the state, and nothing can bring it
// back.
bool candidate_steps::is_dead_end(candidate_view c, object_states::state previous) const {
  const auto current = state_of(c);
  if (const auto* later = states_.find_later_invalidated(previous, current, position_))
    if (!is_restorable(c, *later)) return true;
  for (slot each = 0; each < slots_.slots(); ++each) {
    if (slots_[each] == slot_table::free || is_settled(c, each) ||
        !operation_at(each).expects_state())
      continue;
    if (states_.is_invalidated(previous, current, operation_at(each)) &&
        !is_restorable(c, operation_at(each)))
      return true;
  }
  return false;
}

// A change is useless when all that it could help has begun, is pending here, and is settled. To
// use it once more would serve nobody: whatever was hidden before it can be placed in its stead,
// for nothing sees the state until the next set.
bool candidate_steps::is_useless(candidate_view c, slot s) const {
  if (states_.last_enabled_invocation(operation_at(s)) > position_) return false;
  const auto& enabled = slots_.enabled_by(s);
  for (std::size_t word = 0; word < words_; ++word)
    if ((enabled[word] & ~c[1 + words_ + word]) != 0) return false;
  // A swap that is helped may want to be used although it owes nothing.
  for (slot each = 0; each < slots_.slots(); ++each)
    if (has_bit(enabled.data(), each) && operation_at(each).is_mutation() && is_usable(c, each))
      return false;
  return true;
}

bool candidate_steps::is_worth_linearizing(candidate_view c, slot s) const {
  return operation_at(s).is_mutation() && is_usable(c, s) && !is_useless(c, s);
}

// What owes nothing and serves nobody is the same used or unused: it counts as the one that allows
// more.
void candidate_steps::normalize_useless(candidate& c) const {
  for (slot each = 0; each < slots_.slots(); ++each) {
    if (slots_[each] == slot_table::free || !operation_at(each).is_mutation()) continue;
    if (is_settled(c, each) && is_useless(c, each)) set_bit(usable_bits(c), each);
  }
}

std::optional<candidate_steps::step_result> candidate_steps::linearize(candidate_view c, slot s) {
  const auto before = state_of(c);
  const auto after = states_.apply(before, operation_at(s));
  if (!after) return {};
  step_result result{{c.begin(), c.end()}, false};
  auto& next = result.next;
  if (is_set(s)) hide_before_set(next);
  clear_bit(usable_bits(next), s);
  set_bit(settled_bits(next), s);
  next[0] = canonical_state(*after);
  const auto hidden = next;
  settle(next);
  if (is_dead_end(next, before)) return {};
  result.made_progress = makes_progress(hidden, next);
  normalize_useless(next);
  return result;
}

namespace {

/// Equal for changes that are the same from here on: sets and swaps by the state that they leave
/// (what two of them leave is dead, if it is, for ever), appends by what they append.
std::uint64_t effect_key(const encoded_operation& op, object_states::state after) {
  const std::uint64_t effect = op.kind == kind::append ? op.to : after;
  return effect << 2u |
         (static_cast<std::uint64_t>(op.kind) - static_cast<std::uint64_t>(kind::set));
}

}  // namespace

// Not worth a try: what owes nothing and either serves nobody or changes nothing. A set that
// changes nothing may still be what others hide before.
bool candidate_steps::is_redundant(candidate_view c, slot s, object_states::state after) const {
  return is_settled(c, s) && (is_useless(c, s) || (after == state_of(c) && !is_set(s)));
}

// Of changes that do the same, the one that ends first is tried: who used a later one could have
// used this. Those that owe something and those that do not are apart, because what owes cannot be
// left.
void candidate_steps::collect_moves(candidate_view c, bool allow_sets, std::vector<slot>& out) {
  out.clear();
  moves_.clear();
  for (slot each = 0; each < slots_.slots(); ++each) {
    if (slots_[each] == slot_table::free || !is_usable(c, each) || (!allow_sets && is_set(each)))
      continue;
    const auto after = states_.apply(state_of(c), operation_at(each));
    if (!after || is_redundant(c, each, canonical_state(*after))) continue;
    const auto effect = effect_key(operation_at(each), canonical_state(*after)) << 1u |
                        (is_settled(c, each) ? 1u : 0u);
    const auto same = std::ranges::find(moves_, effect, &move::effect);
    if (same == moves_.end())
      moves_.push_back(
          {effect, each, states_.last_enabled_invocation(operation_at(each)) > position_});
    else if (operation_at(each).completed_at < operation_at(same->slot_index).completed_at)
      same->slot_index = each;
  }
  std::ranges::stable_sort(moves_, std::ranges::greater{}, &move::needed_later);
  for (const auto& m : moves_) out.push_back(m.slot_index);
}

}  // namespace understudy::checkers
