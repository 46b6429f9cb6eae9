#include "runtime/simulation/faults/shrink.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

class shrinker {
 public:
  shrinker(fault_plan plan, const std::function<bool(const fault_plan&)>& fails,
           std::size_t runs_max)
      : best_(std::move(plan)), fails_(fails), runs_left_(runs_max) {}

  fault_plan run() {
    // Try without any fault first. If the run still fails, the faults are not the cause.
    auto empty_plan = best_;
    empty_plan.faults.clear();
    if (best_.faults.empty() || try_candidate(std::move(empty_plan))) return best_;
    remove_faults();
    shorten_faults();
    return best_;
  }

 private:
  /// Runs `candidate` and adopts `candidate` as the best plan if the run fails. Returns true if the
  /// candidate was adopted.
  bool try_candidate(fault_plan candidate) {
    if (runs_left_ == 0) return false;
    --runs_left_;
    if (!fails_(candidate)) return false;
    best_ = std::move(candidate);
    return true;
  }

  /// Removes as many faults as possible. try_candidate() keeps the result in `best_`.
  void remove_faults() {
    shrink_list(best_.faults, [this](const std::vector<fault>& faults) {
      return try_candidate({faults, best_.length, best_.generate});
    });
  }

  /// Halves the duration of each fault for as long as the run still fails.
  void shorten_faults() {
    constexpr std::chrono::milliseconds short_enough{2};
    for (std::size_t i = 0; i < best_.faults.size(); ++i)
      while (best_.faults[i].lasts > short_enough) {
        auto candidate = best_;
        candidate.faults[i].lasts /= 2;
        if (!try_candidate(std::move(candidate))) break;
      }
  }

  fault_plan best_;
  const std::function<bool(const fault_plan&)>& fails_;
  std::size_t runs_left_;
};

}  // namespace

fault_plan shrink(const fault_plan& plan, const std::function<bool(const fault_plan&)>& fails,
                  std::size_t runs_max) {
  return shrinker{plan, fails, runs_max}.run();
}

}  // namespace understudy
