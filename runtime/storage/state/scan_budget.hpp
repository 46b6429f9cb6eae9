#pragma once
/// Limits the work that a scan of records does in one event loop iteration. The node serves no
/// other request during a scan, so a full scan must be split into chunks.
///
/// The budget counts steps instead of time, so that a scan is deterministic across machines and in
/// simulation. One step is the cost of visiting a small record in memory, about 0.1 us. On disk,
/// large values cost extra steps, and so do the tombstones that the scan skips.

#include <algorithm>
#include <cstddef>
#include <functional>
#include <string_view>

namespace understudy {

/// Limits the work in one uninterrupted chunk of a scan over records. The unit is a step: the cost
/// of visiting one small record in memory.
class scan_budget {
 public:
  /// The default number of steps (visits of small records) in one chunk of a scan. Bounds how long
  /// a scan delays other requests.
  static constexpr std::size_t default_steps = 4096;

  /// Creates a budget of `steps` steps.
  explicit scan_budget(std::size_t steps = default_steps) : remaining_(steps) {}

  /// Subtracts `steps` from the budget, down to a minimum of 0.
  void spend(std::size_t steps) { remaining_ -= std::min(remaining_, steps); }
  /// Sets the budget to 0, so that the scan stops after the current hash slot (bucket of keys). The
  /// callback that visits the records may call this function.
  void exhaust() { remaining_ = 0; }
  /// Returns true if no steps are left.
  bool is_exhausted() const { return remaining_ == 0; }

 private:
  std::size_t remaining_;
};

/// Visits one record of a scan. The views are valid only during the call.
using record_callback = std::function<void(std::string_view key, std::string_view value)>;

}  // namespace understudy
