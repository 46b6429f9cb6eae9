#pragma once
/// Checks whether a history is linearizable (Herlihy and Wing 1990).
///
/// A history is linearizable if each operation can be assigned a linearization point between the
/// operation's invocation and completion, such that a sequential execution in that order returns
/// the recorded results. An open operation (one with an unknown outcome) may be linearized or
/// omitted. A failed operation is omitted, except that a failed compare-and-set (cas) counts as an
/// observation of the register.
///
/// Each key is checked separately, because linearizability is a local property (theorem 1 of the
/// paper). The problem is NP-complete, so the search has memory and time limits. A search that
/// reaches a limit returns `verdict::undecided`.
///
/// The built-in register and key-value models use frontier_search.hpp. User-defined models use
/// wing_gong_search.hpp.

#include "runtime/simulation/checkers/models/object_model.hpp"
#include "runtime/simulation/checkers/search/search_result.hpp"
#include "runtime/simulation/checkers/search/wing_gong_search.hpp"

#include <string>

namespace understudy::checkers {

/// The result of a linearizability check of a whole history.
struct linearizability_result {
  /// The overall verdict. `not_linearizable` for any key takes precedence over `undecided`.
  enum verdict verdict = verdict::linearizable;
  /// The first non-linearizable key or, if no key is non-linearizable, the first undecided key.
  std::string key;
  /// A multi-line, human-readable explanation. Empty if the history is linearizable.
  std::string explanation;
  /// The details of the linearizability search for the offending key, `key`. Operation indexes
  /// refer to the whole history.
  search_result details;
};

/// Checks `hist` against the built-in register or key-value model. `limits` bounds the search of
/// each key.
linearizability_result check_linearizable(const history& hist, object_model model,
                                          const search_limits& limits = {});

/// Groups the indexes of the operations in `hist` by key, in key order. Omits the operations that
/// cannot affect linearizability: reads with an unknown outcome, and failed operations other than
/// compare-and-set.
std::vector<std::pair<std::string, std::vector<std::size_t>>> operations_by_key(
    const history& hist);

/// Returns a multi-line explanation of why the operations on `key` are non-linearizable or
/// undecided.
std::string explain(const history& hist, const std::string& key, const search_result& search);

/// Calls `search(subset)` with the operation indexes of each key, and combines the returned
/// search_result values. Stops at the first non-linearizable key.
template <class Search>
linearizability_result check_keys(const history& hist, Search search) {
  linearizability_result result;
  for (const auto& [key, subset] : operations_by_key(hist)) {
    auto found = search(subset);
    if (found.verdict == verdict::linearizable) continue;
    if (found.verdict == verdict::undecided && result.verdict == verdict::undecided) continue;
    result.verdict = found.verdict;
    result.key = key;
    result.explanation = explain(hist, key, found);
    result.details = std::move(found);
    if (result.verdict == verdict::not_linearizable) break;
  }
  return result;
}

/// Checks `hist` against a user-defined sequential model. `limits` bounds the search of each key.
template <sequential_model Model>
linearizability_result check_linearizable(const history& hist, const Model& model,
                                          const search_limits& limits = {}) {
  return check_keys(hist, [&](const std::vector<std::size_t>& subset) {
    return wing_gong_search<Model>{hist, subset, model, limits}.run();
  });
}

}  // namespace understudy::checkers
