#pragma once
/// Minimizes a fault plan that makes a simulation fail, using delta debugging.
///
/// The shrinker removes progressively smaller chunks of faults as long as the run still fails, and
/// then shortens the remaining faults. All other randomness comes from the seed, so removing a
/// fault does not change the run before the fault's start time.
///
/// Source: Zeller and Hildebrandt, "Simplifying and isolating failure-inducing input", 2002.

#include "runtime/simulation/faults/fault_plan.hpp"

#include <algorithm>
#include <cstddef>
#include <functional>

namespace understudy {

/// Removes ever smaller chunks from `items` as long as `fails` returns true for the remainder.
/// Returns the last remainder for which it did, or `items`.
template <class T, class Fails>
std::vector<T> shrink_list(std::vector<T> items, Fails fails) {
  for (auto chunk_size = std::ssize(items);;) {
    chunk_size = std::max<std::ptrdiff_t>(chunk_size / 2, 1);
    const auto size_before = items.size();
    for (std::ptrdiff_t offset = 0; offset < std::ssize(items);) {
      auto candidate = items;
      candidate.erase(candidate.begin() + offset,
                      candidate.begin() + std::min(offset + chunk_size, std::ssize(items)));
      if (fails(candidate))
        items = std::move(candidate);  // `offset` now points to a chunk that has not been tried.
      else
        offset += chunk_size;
    }
    if (chunk_size == 1 && items.size() == size_before) return items;
  }
}

/// Minimizes a fault plan that makes a simulation fail. Returns the smallest failing plan found, or
/// `plan` if no smaller plan fails. `fails` must run the simulation with the given plan and return
/// true if the run fails. `fails` is called at most `runs_max` times.
fault_plan shrink(const fault_plan& plan, const std::function<bool(const fault_plan&)>& fails,
                  std::size_t runs_max);

}  // namespace understudy
