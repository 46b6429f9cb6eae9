#include "runtime/simulation/checkers/linearizability.hpp"

#include "runtime/simulation/checkers/counterexample.hpp"
#include "runtime/simulation/checkers/search/frontier_search.hpp"

#include <map>

namespace understudy::checkers {

namespace {

/// Returns false for operations that cannot affect the verdict: failed operations other than cas,
/// and reads with an unknown result.
bool is_relevant(const operation& op) {
  if (op.outcome == operation_outcome::failed) return op.f == "cas";
  return op.outcome == operation_outcome::done || !is_read_function(op.f);
}

}  // namespace

std::vector<std::pair<std::string, std::vector<std::size_t>>> operations_by_key(
    const history& hist) {
  std::map<std::string, std::vector<std::size_t>> keys;
  for (std::size_t i = 0; i < hist.size(); ++i)
    if (is_relevant(hist[i])) keys[hist[i].key].push_back(i);
  return {keys.begin(), keys.end()};
}

linearizability_result check_linearizable(const history& hist, object_model model,
                                          const search_limits& limits) {
  return check_keys(hist, [&](const std::vector<std::size_t>& subset) {
    const auto states = make_object_states(hist, subset, model, hist.event_count());
    const auto outcome = search_frontier(*states, limits);

    // The fast search gives only a verdict, so a counterexample takes further searches.
    if (outcome.verdict == verdict::not_linearizable)
      return find_counterexample(hist, subset, model, outcome.blocked);
    search_result found;
    found.verdict = outcome.verdict;
    found.undecided_reason = outcome.undecided_reason;
    return found;
  });
}

}  // namespace understudy::checkers
