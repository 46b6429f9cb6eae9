#pragma once
/// Limits the work that a scan of records does in one event loop iteration. The node serves no
/// other request during a scan, so a full scan must be split into chunks.
///
/// The budget counts steps instead of time, so that a scan is deterministic across machines and in
/// simulation. One step is the cost of visiting a small record in memory, about 0.1 us. On disk,
/// large values cost extra steps, and so do the tombstones that the scan skips.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

namespace understudy {

/// The position of a scan that has stopped inside a slot. Clients can put any number of records
/// into one slot, so a scan that copies or changes records must not rely on whole slots.
struct slot_bookmark {
  std::uint32_t slot = 0;  ///< The slot in which the scan has stopped.
  /// The scan has visited the slot's keys up to this key, in the order of their bytes. Empty if the
  /// scan has stopped between two slots.
  std::string key = {};

  /// Returns true if the scan has stopped inside the slot `cursor`.
  bool is_inside(std::uint32_t cursor) const { return !key.empty() && slot == cursor; }
};

/// Limits the work in one uninterrupted chunk of a scan over records. The unit is a step: the cost
/// of visiting one small record in memory.
class scan_budget {
 public:
  /// The default number of steps (visits of small records) in one chunk of a scan. Bounds how long
  /// a scan delays other requests.
  static constexpr std::size_t default_steps = 4096;

  /// Creates a budget of `steps` steps.
  explicit scan_budget(std::size_t steps = default_steps) : remaining_(steps) {}
  /// Creates a budget that lets the scan stop inside a slot. The scan then sets `bookmark` and
  /// returns that slot, which may be 0, as its cursor. Pass the same bookmark to each chunk. Inside
  /// such a slot, the scan may miss records whose latest write is not committed yet.
  scan_budget(std::size_t steps, slot_bookmark& bookmark)
      : remaining_(steps), bookmark_(&bookmark) {}

  /// Subtracts `steps` from the budget, down to a minimum of 0.
  void spend(std::size_t steps) { remaining_ -= std::min(remaining_, steps); }
  /// Sets the budget to 0, so that the scan stops after the current hash slot (bucket of keys). The
  /// callback that visits the records may call this function.
  void exhaust() { remaining_ = 0; }
  /// Returns true if no steps are left.
  bool is_exhausted() const { return remaining_ == 0; }

  /// @internal Declares that the scan reads only the values of the records that `filter` accepts.
  ///   Of the others, it needs at most the keys, so it neither merges nor misses their siblings.
  void limit_values_to(std::function<bool(std::string_view key)> filter) {
    value_filter_ = std::move(filter);
  }
  /// @internal Declares that the scan reads no value of the program's records.
  void skip_values() {
    limit_values_to([](std::string_view) { return false; });
  }
  /// @internal Returns true unless limit_values_to() excludes `key`.
  bool reads_value_of(std::string_view key) const { return !value_filter_ || value_filter_(key); }

  /// @internal Declares that the scan needs only the keys that start with `prefix`, which must
  ///   outlive the budget. The scan may still visit others.
  void limit_keys_to(std::string_view prefix) { key_prefix_ = prefix; }
  /// @internal Returns the argument of limit_keys_to(), or an empty prefix.
  std::string_view key_prefix() const { return key_prefix_; }

  /// @internal Returns true if a scan from `cursor` continues inside that slot.
  bool is_inside(std::uint32_t cursor) const {
    return bookmark_ != nullptr && bookmark_->is_inside(cursor);
  }
  /// @internal Returns the key after which a scan from `cursor` continues, or an empty string if
  /// the
  ///   scan starts with the whole slot. Clears the bookmark.
  std::string take_bookmark(std::uint32_t cursor) {
    if (bookmark_ == nullptr) return {};
    auto taken = std::exchange(*bookmark_, {});
    return taken.slot == cursor ? std::move(taken.key) : std::string{};
  }
  /// @internal Returns true, and sets the bookmark, if the scan should stop after `key` in `slot`.
  bool try_stop_after(std::uint32_t slot, std::string_view key) {
    if (!is_exhausted() || bookmark_ == nullptr || key.empty()) return false;
    *bookmark_ = {slot, std::string{key}};
    return true;
  }

 private:
  std::size_t remaining_;
  slot_bookmark* bookmark_ = nullptr;
  std::function<bool(std::string_view key)> value_filter_;
  std::string_view key_prefix_;
};

/// Visits one record of a scan. The views are valid only during the call.
using record_callback = std::function<void(std::string_view key, std::string_view value)>;

}  // namespace understudy
