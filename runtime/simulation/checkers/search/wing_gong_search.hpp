#pragma once
/// The Wing-Gong linearizability search with Lowe's memoization, for one object and any sequential
/// model. Porcupine and Knossos use the same algorithm.
///
/// The search is depth first. The next operation to linearize must be invoked before the earliest
/// completion among the remaining operations, and must be accepted by the model. If no operation
/// qualifies, the search backtracks. A pair of linearized operation set and state is explored only
/// once. States are interned, and search_limits bounds the memory.
///
/// Source: Wing and Gong 1993; Lowe, Testing for linearizability, 2017.

#include "runtime/simulation/checkers/models/object_model.hpp"
#include "runtime/simulation/checkers/search/entry_list.hpp"
#include "runtime/simulation/checkers/search/search_result.hpp"
#include "runtime/simulation/checkers/search/visited_set.hpp"

#include <unordered_map>
#include <vector>

namespace understudy::checkers {

template <sequential_model Model>
class wing_gong_search {
 public:
  using state = typename Model::state;

  /// Prepares the search. `subset` holds the indexes in `hist` of one object's operations, in
  /// invocation order. An operation that completes at or after the history position `until` is
  /// treated as having an unknown outcome. All reference arguments must outlive this object.
  wing_gong_search(const history& hist, const std::vector<std::size_t>& subset, const Model& model,
                   const search_limits& limits, std::size_t until = operation::never)
      : history_(hist),
        subset_(subset),
        model_(model),
        limits_(limits),
        until_(until),
        list_(hist, subset, until),
        state_ids_(16, state_hash{&model}),
        visited_(subset.size()) {}

  search_result run() {
    constexpr std::size_t steps_per_check = 1024;
    for (const auto index : subset_)
      if (must_be_placed(history_[index])) ++unplaced_count_;
    auto current = intern_state(model_.initial());
    auto cursor = list_.next(entry_list::head);
    while (unplaced_count_ > 0) {
      ++steps_;
      if (steps_ % steps_per_check == 0 && limit_reached()) return std::move(result_);

      // Try to linearize this operation next. On success, start again at the earliest event.
      if (list_.is_invocation(cursor)) {
        const auto next = place(cursor, current);
        cursor = next ? list_.next(entry_list::head) : list_.next(cursor);
        if (next) current = *next;
        continue;
      }

      // An operation has completed without a place in the order, so undo the last choice.
      record_longest(cursor);
      if (placed_.empty()) return not_linearizable_result();
      current = placed_.back().previous_state;
      cursor = backtrack();
    }
    result_.verdict = verdict::linearizable;
    result_.linearized = order();
    result_.unplaced.clear();
    result_.blocked = search_result::none;
    return std::move(result_);
  }

 private:
  struct stack_frame {
    entry_list::entry call;
    std::uint32_t previous_state;  ///< The ID of the state before `call` was linearized.
  };
  struct state_hash {
    const Model* model;
    std::size_t operator()(const state& s) const { return model->hash(s); }
  };

  const operation& operation_at(entry_list::entry e) const {
    return history_[subset_[list_.operation_of(e)]];
  }

  bool must_be_placed(const operation& op) const { return op.completed_at < until_; }

  std::uint32_t intern_state(state s) {
    const auto [it, added] =
        state_ids_.emplace(std::move(s), static_cast<std::uint32_t>(states_by_id_.size()));
    if (added) {
      states_by_id_.push_back(&it->first);
      state_bytes_ += sizeof(state) + 64 + extra_bytes(it->first);
    }
    return it->second;
  }
  static std::size_t extra_bytes(const state& s) {
    if constexpr (requires { s->size(); }) return s ? s->size() : 0;
    if constexpr (requires { s.size(); }) return s.size();
    return 0;
  }

  /// Linearizes `call` in the state `current` and returns the ID of the new state. Returns nullopt
  /// if the model rejects the operation or if the search has already visited the resulting
  /// configuration.
  std::optional<std::uint32_t> place(entry_list::entry call, std::uint32_t current) {
    const auto& op = operation_at(call);
    auto next = model_.step(*states_by_id_[current], op);
    if (!next) return {};
    const auto state_id = intern_state(std::move(*next));
    const auto op_index = list_.operation_of(call);
    visited_.toggle(op_index);
    if (!visited_.insert(state_id)) {
      visited_.toggle(op_index);
      return std::nullopt;
    }
    placed_.push_back({call, current});
    if (must_be_placed(op)) --unplaced_count_;
    list_.lift(call);
    return state_id;
  }

  entry_list::entry backtrack() {
    const auto last = placed_.back().call;
    placed_.pop_back();
    visited_.toggle(list_.operation_of(last));
    if (must_be_placed(operation_at(last))) ++unplaced_count_;
    list_.unlift(last);
    return list_.next(last);
  }

  std::vector<std::size_t> order() const {
    std::vector<std::size_t> indices;
    for (const auto& s : placed_) indices.push_back(subset_[list_.operation_of(s.call)]);
    return indices;
  }

  /// Saves the current partial linearization if no longer linearization has been found. `end` is
  /// the completion entry that forces the search to backtrack.
  void record_longest(entry_list::entry end) {
    if (result_.blocked != search_result::none && placed_.size() <= result_.linearized.size())
      return;
    result_.linearized = order();
    result_.blocked = subset_[list_.operation_of(end)];
    result_.unplaced.clear();
    for (auto e = list_.next(entry_list::head); e != end; e = list_.next(e))
      result_.unplaced.push_back(subset_[list_.operation_of(e)]);
  }

  search_result not_linearizable_result() {
    result_.verdict = verdict::not_linearizable;
    return std::move(result_);
  }

  bool limit_reached() {
    if (visited_.bytes() + state_bytes_ > limits_.memory_bytes)
      result_.undecided_reason = "memory limit";
    else if (limits_.should_stop && limits_.should_stop())
      result_.undecided_reason = "time limit";
    return !result_.undecided_reason.empty();
  }

  const history& history_;
  const std::vector<std::size_t>& subset_;
  const Model& model_;
  const search_limits& limits_;
  std::size_t until_;
  entry_list list_;
  std::unordered_map<state, std::uint32_t, state_hash> state_ids_;
  std::vector<const state*> states_by_id_;
  std::size_t state_bytes_ = 0;
  visited_set visited_;
  std::vector<stack_frame> placed_;
  std::size_t unplaced_count_ = 0;
  std::size_t steps_ = 0;
  search_result result_;
};

}  // namespace understudy::checkers
