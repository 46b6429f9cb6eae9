#pragma once
/// Limits how many records one turn looks at. The node serves nobody else meanwhile, so a walk over
/// all records is done in pieces.
///
/// Counted in steps, not in time, so that a walk does the same on every machine and in simulation.
/// One step is what a small record in memory costs, about 0.1 us. Large values count for more, and
/// so do deleted records that a walk on a disk still passes.

#include <algorithm>
#include <cstddef>
#include <functional>
#include <string_view>

namespace understudy {

class scan_budget {
 public:
  static constexpr std::size_t default_steps = 4096;  ///< what others may have to wait for

  explicit scan_budget(std::size_t steps = default_steps) : remaining_(steps) {}

  void spend(std::size_t steps) { remaining_ -= std::min(remaining_, steps); }
  /// The walk ends after its present slot. The function that is shown the records may call this.
  void exhaust() { remaining_ = 0; }
  bool is_exhausted() const { return remaining_ == 0; }

 private:
  std::size_t remaining_;
};

using record_callback = std::function<void(std::string_view key, std::string_view value)>;

}  // namespace understudy
