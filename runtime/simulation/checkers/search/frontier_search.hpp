#pragma once
/// Decides whether the operations on one register or key-value key are linearizable, using
/// just-in-time linearization (Lowe 2017, section 5).
///
/// The search processes invocations and completions in history order. The search maintains a
/// frontier of candidates (candidate_set.hpp), which are the configurations that are possible at
/// the current position. A mutation is linearized as late as possible: when the mutation completes,
/// or when another completing operation depends on the mutation. If the frontier becomes empty, the
/// history is not linearizable.
///
/// Five rules keep the frontier small. candidate_steps.cpp justifies the rules.
///
/// - A read is linearized as soon as the state matches the read's result.
/// - A mutation need not be linearized explicitly if the mutation has no effect or can be hidden
///   immediately before a write that overwrites the effect.
/// - States that no remaining operation can distinguish are merged into the state `dead`.
/// - A candidate replaces each candidate that permits only a subset of the continuations.
/// - The search never leaves a state that a remaining operation requires and that no mutation can
///   restore.
///
/// The search is a beam search: each pass over the history keeps only a limited number of
/// candidates. A pass that finds a linearization proves that the history is linearizable, and a low
/// limit usually suffices. A pass that ends with an empty frontier proves the opposite only if the
/// limit dropped no candidate. After an inconclusive pass, the search starts again with a higher
/// limit.

#include "runtime/simulation/checkers/models/object_states.hpp"
#include "runtime/simulation/checkers/search/search_result.hpp"

namespace understudy::checkers {

struct frontier_outcome {
  enum verdict verdict = verdict::undecided;
  std::string undecided_reason;
  /// The history index of the operation that the search could not linearize before the operation
  /// completed, or `search_result::none`.
  std::size_t blocked = search_result::none;
};

/// Searches for a linearization of the operations in `states`. The verdict is `undecided` if the
/// search reaches one of `limits`.
frontier_outcome search_frontier(object_states& states, const search_limits& limits);

}  // namespace understudy::checkers
