#pragma once
/// Builds a counterexample for a key whose operations are known not to be linearizable.
///
/// A counterexample consists of the shortest non-linearizable prefix of the history, the operation
/// whose completion ends the prefix, and a linearization of the earlier operations. The search
/// effort is bounded, so the reported prefix may be longer than the shortest prefix, and the
/// linearization may be incomplete.

#include "runtime/simulation/checkers/models/object_model.hpp"
#include "runtime/simulation/checkers/search/search_result.hpp"

namespace understudy::checkers {

/// Returns a counterexample that shows why the operations of `hist` with the indexes `subset` are
/// not linearizable. `blocked` is the index of the operation that the search of the whole history
/// could not linearize before the operation completed.
search_result find_counterexample(const history& hist, const std::vector<std::size_t>& subset,
                                  object_model model, std::size_t blocked);

}  // namespace understudy::checkers
