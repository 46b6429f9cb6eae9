#include "runtime/simulation/checkers/search/frontier_search.hpp"

#include "runtime/simulation/checkers/search/candidate_steps.hpp"

#include <algorithm>
#include <array>
#include <limits>

namespace understudy::checkers {

namespace {

constexpr std::size_t unlimited = std::numeric_limits<std::size_t>::max();
/// The number of candidates that each pass keeps. The last pass drops none, and so always decides
/// unless it reaches a limit.
constexpr std::array<std::size_t, 4> beam_widths{16, 256, 4096, unlimited};

/// The memory and the time are checked once in this many steps.
constexpr std::size_t steps_per_limit_check = 64;

/// A pass with a limited beam tries at most `moves_per_candidate * beam_width + moves_extra` moves
/// for each completion.
constexpr std::size_t moves_per_candidate = 8;
constexpr std::size_t moves_extra = 256;

struct search_event {
  std::size_t position;
  std::uint32_t operation;
  bool is_invocation;
};

/// Returns the invocations and completions in history order. An open operation has no completion.
std::vector<search_event> events_of(const object_states& states) {
  std::vector<search_event> events;
  for (std::uint32_t i = 0; i < states.operations().size(); ++i) {
    const auto& op = states.operations()[i];
    events.push_back({.position = op.invoked_at, .operation = i, .is_invocation = true});
    if (!op.is_open())
      events.push_back({.position = op.completed_at, .operation = i, .is_invocation = false});
  }
  std::ranges::sort(events, {}, &search_event::position);
  return events;
}

/// One pass over all events that keeps at most `beam_width` candidates.
class frontier_pass {
 public:
  frontier_pass(object_states& states, const search_limits& limits, std::size_t beam_width)
      : states_(states),
        limits_(limits),
        beam_width_(beam_width),
        slots_(states),
        steps_(states, slots_),
        frontier_(slots_.layout()),
        next_(slots_.layout()),
        visited_(slots_.layout()),
        visited_without_progress_(slots_.layout()) {}

  frontier_outcome run() {
    std::vector<slot_table::slot> slot_of(states_.operations().size());

    // The search starts with one candidate: the initial state, with no pending operation.
    candidate first(slots_.layout().row_words());
    first[0] = states_.initial();
    frontier_.add(first);

    for (const auto& e : events_of(states_)) {
      steps_.set_position(e.position);
      if (e.is_invocation) {
        slot_of[e.operation] = slots_.acquire(e.operation);
        on_invocation(slot_of[e.operation], e.position);
      } else {
        on_completion(slot_of[e.operation]);
      }
      if (!outcome_.undecided_reason.empty()) return outcome_;

      // No candidate explains this completion. That is a proof only if none was pruned.
      if (frontier_.size() == 0) {
        outcome_.blocked = states_.operations()[e.operation].index;
        outcome_.verdict = pruned_ ? verdict::undecided : verdict::not_linearizable;
        return outcome_;
      }
    }
    outcome_.verdict = verdict::linearizable;
    return outcome_;
  }

 private:
  using slot = slot_table::slot;
  struct search_node {
    candidate value;
    /// False after a step that made no progress. The next step must then build on the new state,
    /// and must not be a `set`.
    bool allow_sets;
  };

  /// Adds the operation in slot `s` to each candidate, and forgets the open operations that can no
  /// longer matter.
  void on_invocation(slot s, std::size_t position) {
    const auto expired = slots_.expired_slots(position);
    next_.clear();
    frontier_.for_each([&](candidate_span old) {
      candidate c{old.begin(), old.end()};
      c[0] = steps_.canonical_state(static_cast<object_states::state>(c[0]));
      steps_.on_invocation(c, s);
      for (const auto expired_slot : expired) c = without_slot(std::move(c), expired_slot);
      next_.add(c);
    });
    for (const auto expired_slot : expired) slots_.release(expired_slot);
    std::swap(frontier_, next_);
  }

  /// Replaces the frontier with the candidates in which the operation in slot `s` may complete.
  void on_completion(slot s) {
    next_.clear();
    visited_.clear();
    visited_without_progress_.clear();
    moves_tried_ = 0;

    // A candidate survives as it is if the operation is settled. Further candidates come from
    // linearizing pending mutations now.
    frontier_.for_each([&](candidate_span old) {
      candidate c{old.begin(), old.end()};
      c[0] = steps_.canonical_state(static_cast<object_states::state>(c[0]));
      const bool settled = steps_.is_settled(c, s);
      if (settled) next_.add(without_slot(c, s));
      if (!settled || steps_.is_worth_linearizing(c, s)) try_moves(std::move(c), s);
    });

    if (next_.size() > beam_width_) {
      next_.keep_best(beam_width_);
      pruned_ = true;
    }
    slots_.release(s);
    std::swap(frontier_, next_);
  }

  /// Returns `c` without the usable bit and the settled bit of `s`, so that the slot can be reused.
  candidate without_slot(candidate c, slot s) const {
    clear_bit(c.data() + 1, s);
    clear_bit(c.data() + 1 + slots_.layout().words(), s);
    return c;
  }

  /// Linearizes pending mutations, depth first, until the completing operation `target` is settled.
  /// If `target` may enable another operation, the search also tries to linearize `target` itself,
  /// because the completion is the last opportunity.
  void try_moves(candidate c, slot target) {
    std::vector<search_node> stack;
    stack.push_back({.value = std::move(c), .allow_sets = true});
    std::vector<slot> moves;
    while (!stack.empty()) {
      const auto from = std::move(stack.back());
      stack.pop_back();
      if (limit_reached()) return;
      steps_.collect_moves(from.value, from.allow_sets, moves);
      for (const auto s : moves) try_move(from.value, s, target, stack);
    }
  }

  /// Linearizes the mutation `s` in `from`. Adds the result to the next frontier if `target` may
  /// complete there, and to `stack` if further moves may help.
  void try_move(candidate_span from, slot s, slot target, std::vector<search_node>& stack) {
    // A narrow pass also limits the work for each completion.
    if (beam_width_ != unlimited) {
      ++moves_tried_;
      if (moves_tried_ > moves_per_candidate * beam_width_ + moves_extra) {
        pruned_ = true;
        return;
      }
    }

    auto step = steps_.linearize(from, s);
    if (!step) return;
    if (steps_.is_settled(step->next, target)) {
      // If another mutation settled `target`, keep the candidate only if that mutation did more
      // than hide `target`. Otherwise `target` can be linearized now and the other mutation later.
      const bool by_other =
          !steps_.is_settled(from, target) && (step->made_progress || !steps_.is_set(s));
      if (s == target || by_other) next_.add(without_slot(step->next, target));
      if (s == target || !steps_.is_worth_linearizing(step->next, target)) return;
    }

    // Go deeper only from a new candidate. One that was reached without progress permits fewer
    // moves, so it is remembered separately, and does not hide a later one with progress.
    if (visited_.covers(step->next)) return;
    auto& visited = step->made_progress ? visited_ : visited_without_progress_;
    if (!visited.add(step->next)) return;
    stack.push_back({std::move(step->next), step->made_progress});
  }

  /// Returns true, and records the reason in the outcome, if the memory or the time is used up.
  bool limit_reached() {
    if (!outcome_.undecided_reason.empty()) return true;
    ++limit_checks_;
    if (limit_checks_ % steps_per_limit_check != 0) return false;

    const auto bytes =
        frontier_.bytes() + next_.bytes() + visited_.bytes() + visited_without_progress_.bytes();
    if (bytes > limits_.memory_bytes)
      outcome_.undecided_reason = "memory limit";
    else if (limits_.should_stop && limits_.should_stop())
      outcome_.undecided_reason = "time limit";
    return !outcome_.undecided_reason.empty();
  }

  object_states& states_;
  const search_limits& limits_;
  std::size_t beam_width_;
  slot_table slots_;
  candidate_steps steps_;
  candidate_set frontier_;  ///< The candidates before the current event.
  candidate_set next_;      ///< The candidates after the current event.
  candidate_set visited_;   ///< The candidates reached while processing the current completion.
  /// Like `visited_`, for candidates reached by a step that made no progress.
  candidate_set visited_without_progress_;
  std::size_t moves_tried_ = 0;   ///< Counts the moves for the current completion.
  std::size_t limit_checks_ = 0;  ///< Counts the calls of limit_reached().
  bool pruned_ = false;           ///< True once the beam has dropped a candidate or a move.
  frontier_outcome outcome_;
};

}  // namespace

frontier_outcome search_frontier(object_states& states, const search_limits& limits) {
  frontier_outcome outcome;
  for (const auto beam_width : beam_widths) {
    outcome = frontier_pass{states, limits, beam_width}.run();

    // A wider beam helps only if pruning, and not a limit, has left the pass undecided.
    if (outcome.verdict != verdict::undecided || !outcome.undecided_reason.empty()) break;
  }
  return outcome;
}

}  // namespace understudy::checkers
