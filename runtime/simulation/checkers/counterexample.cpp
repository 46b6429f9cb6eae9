#include "runtime/simulation/checkers/counterexample.hpp"

#include "runtime/simulation/checkers/search/frontier_search.hpp"
#include "runtime/simulation/checkers/search/wing_gong_search.hpp"

#include <algorithm>
#include <unordered_set>

namespace understudy::checkers {

namespace {

/// Returns limits that stop a search after `polls_max` polls. Unlike a time limit, this gives the
/// same counterexample on every machine.
search_limits bounded_limits(std::size_t polls_max) {
  search_limits limits;
  limits.memory_bytes = std::size_t{128} << 20u;
  limits.should_stop = [remaining = polls_max]() mutable {
    if (remaining > 0) --remaining;
    return remaining == 0;
  };
  return limits;
}

/// Returns the completed operations of `subset`, sorted by completion position.
std::vector<std::size_t> sort_by_completion(const history& hist,
                                            const std::vector<std::size_t>& subset) {
  std::vector<std::size_t> completed;
  for (const auto index : subset)
    if (hist[index].completed_at != operation::never) completed.push_back(index);
  std::ranges::sort(completed, {}, [&](std::size_t index) { return hist[index].completed_at; });
  return completed;
}

/// Returns true if the history before the position `until` is provably not linearizable.
bool prefix_fails(const history& hist, const std::vector<std::size_t>& subset, object_model model,
                  std::size_t until, const search_limits& limits) {
  const auto states = make_object_states(hist, subset, model, until);
  return search_frontier(*states, limits).verdict == verdict::not_linearizable;
}

/// Returns the first operation whose completion makes the history non-linearizable, or a later
/// operation if the search limits are reached. The result completes no earlier than `blocked`, and
/// usually soon after, so the function uses an exponential search that starts at `blocked`.
std::size_t first_failing(const history& hist, const std::vector<std::size_t>& subset,
                          object_model model, std::size_t blocked) {
  constexpr std::size_t polls_max = 8192;
  const auto limits = bounded_limits(polls_max);
  const auto completed = sort_by_completion(hist, subset);
  const auto fails = [&](std::size_t count) {
    return prefix_fails(hist, subset, model, hist[completed[count - 1]].completed_at + 1, limits);
  };
  // Invariant: the prefix with `good` completions is linearizable or undecided, and the prefix with
  // `bad` completions is not linearizable.
  auto good = static_cast<std::size_t>(std::ranges::find(completed, blocked) - completed.begin());
  auto bad = completed.size();

  // Double the step until a prefix fails.
  for (std::size_t step = 1; good + step < bad; step *= 2) {
    if (fails(good + step))
      bad = good + step;
    else
      good += step;
  }

  // Bisect the remaining range.
  while (bad - good > 1) {
    const auto middle = good + (bad - good) / 2;
    if (fails(middle))
      bad = middle;
    else
      good = middle;
  }
  return completed[bad - 1];
}

/// Returns the operations that can appear in a linearization of the history prefix before position
/// `until`: the completed operations and the pending mutations.
std::vector<std::size_t> operations_in_prefix(const history& hist,
                                              const std::vector<std::size_t>& subset,
                                              std::size_t until) {
  std::vector<std::size_t> visible;
  for (const auto index : subset) {
    const auto& op = hist[index];
    const bool completed = op.completed_at < until;
    const bool is_mutation = !is_read_function(op.f) && op.outcome != operation_outcome::failed;
    if (op.invoked_at < until && (completed || is_mutation)) visible.push_back(index);
  }
  return visible;
}

/// Returns the longest linearization that a bounded search finds for the history before `until`.
template <class Model>
std::vector<std::size_t> linearize_prefix(const history& hist,
                                          const std::vector<std::size_t>& subset,
                                          std::size_t until) {
  const auto visible = operations_in_prefix(hist, subset, until);
  const Model model;
  constexpr std::size_t polls_max = 2048;
  const auto limits = bounded_limits(polls_max);
  auto found = wing_gong_search<Model>{hist, visible, model, limits, until}.run();
  return std::move(found.linearized);
}

}  // namespace

search_result find_counterexample(const history& hist, const std::vector<std::size_t>& subset,
                                  object_model model, std::size_t blocked) {
  search_result result;
  result.verdict = verdict::not_linearizable;
  result.blocked = first_failing(hist, subset, model, blocked);

  // The frontier search keeps no order of operations, so a second search finds one to show.
  const auto until = hist[result.blocked].completed_at;
  result.linearized = model == object_model::cas_register
                          ? linearize_prefix<register_model>(hist, subset, until)
                          : linearize_prefix<kv_model>(hist, subset, until);

  // List the operations that had been invoked by then, but have no place in that order.
  const std::unordered_set<std::size_t> placed(result.linearized.begin(), result.linearized.end());
  for (const auto index : subset)
    if (hist[index].invoked_at < until && !placed.contains(index)) result.unplaced.push_back(index);
  return result;
}

}  // namespace understudy::checkers
