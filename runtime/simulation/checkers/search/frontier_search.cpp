#include "runtime/simulation/checkers/search/frontier_search.hpp"

#include "runtime/simulation/checkers/search/candidate_steps.hpp"

#include <algorithm>
#include <array>
#include <limits>

namespace understudy::checkers {

namespace {

constexpr std::size_t unlimited = std::numeric_limits<std::size_t>::max();
constexpr std::array<std::size_t, 4> beam_widths{16, 256, 4096, unlimited};

struct search_event {
  std::size_t position;
  std::uint32_t operation;
  bool is_invocation;
};

std::vector<search_event> events_of(const object_states& states) {
  std::vector<search_event> events;
  for (std::uint32_t i = 0; i < states.operations().size(); ++i) {
    const auto& op = states.operations()[i];
    events.push_back({op.invoked_at, i, true});
    if (!op.is_open()) events.push_back({op.completed_at, i, false});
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
    candidate first(slots_.layout().row_words());
    first[0] = states_.initial();
    frontier_.add(first);
    for (const auto& e : events_of(states_)) {
      steps_.set_position(e.position);
      if (e.is_invocation)
        on_invocation(slot_of[e.operation] = slots_.acquire(e.operation), e.position);
      else
        on_completion(slot_of[e.operation]);
      if (!outcome_.undecided_reason.empty()) return outcome_;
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

  void on_completion(slot s) {
    next_.clear();
    visited_.clear();
    visited_without_progress_.clear();
    moves_tried_ = 0;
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
    stack.push_back({std::move(c), true});
    std::vector<slot> moves;
    while (!stack.empty()) {
      const auto from = std::move(stack.back());
      stack.pop_back();
      if (limit_reached()) return;
      steps_.collect_moves(from.value, from.allow_sets, moves);
      for (const auto s : moves) try_move(from.value, s, target, stack);
    }
  }

  void try_move(candidate_span from, slot s, slot target, std::vector<search_node>& stack) {
    if (beam_width_ != unlimited && ++moves_tried_ > 8 * beam_width_ + 256) {
      pruned_ = true;
      return;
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
    if (visited_.covers(step->next)) return;
    if (!(step->made_progress ? visited_ : visited_without_progress_).add(step->next)) return;
    stack.push_back({std::move(step->next), step->made_progress});
  }

  bool limit_reached() {
    if (!outcome_.undecided_reason.empty()) return true;
    if (++limit_checks_ % 64 != 0) return false;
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
  candidate_set frontier_;
  candidate_set next_;
  candidate_set visited_;  ///< The candidates reached while processing the current completion.
  /// Like `visited_`, for candidates reached by a step that made no progress.
  candidate_set visited_without_progress_;
  std::size_t moves_tried_ = 0;
  std::size_t limit_checks_ = 0;
  bool pruned_ = false;
  frontier_outcome outcome_;
};

}  // namespace

frontier_outcome search_frontier(object_states& states, const search_limits& limits) {
  frontier_outcome outcome;
  for (const auto beam_width : beam_widths) {
    outcome = frontier_pass{states, limits, beam_width}.run();
    if (outcome.verdict != verdict::undecided || !outcome.undecided_reason.empty()) break;
  }
  return outcome;
}

}  // namespace understudy::checkers
