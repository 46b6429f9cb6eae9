#pragma once
/// Tracks the health of one instance of an actor, as one caller's node sees it. The evidence comes
/// from failed calls (outlier detection). The caller passes in the time.
///
/// - A node is ejected, that is, not used for a while, after several consecutive failed calls. The
///   ejection time grows with each ejection and shrinks again while the node stays in service.
///   Ejection is a heuristic, so can_eject() and should_panic() limit the effect on the cluster.
/// - After being down or ejected, a node regains full weight gradually (slow start).
///
/// Source: Envoy's outlier detection and panic threshold.

#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <cstddef>

namespace understudy {

/// Returns true if a caller may eject (temporarily stop using) one more node, when `ejected` of
/// the `known` nodes are already ejected. At most half of the nodes may be ejected.
bool can_eject(std::size_t ejected, std::size_t known);

/// Returns true if fewer than 30 % of the known nodes are usable. The caller then ignores the
/// ejections (panic mode).
bool should_panic(std::size_t usable, std::size_t known);

/// Returns the weight of a recovered node, which rises linearly to 1 within a second and is at
/// least 0.1.
double slow_start_weight(duration since_recovery);

class target_health {
 public:
  /// The number of consecutive failed requests after which a node is ejected.
  static constexpr unsigned failures_max = 5;
  /// The length of a node's first ejection. The n-th ejection lasts n times as long.
  static constexpr duration ejection_time_base = std::chrono::seconds{1};
  static constexpr duration ejection_time_max = std::chrono::seconds{30};

  /// Starts the slow start of a node that was down.
  void record_recovery(time_point now) { recovered_at_ = std::max(now, ejected_until_); }
  void record_success() { consecutive_failures_ = 0; }
  /// Records a failed request. Returns true if the node should be ejected.
  bool record_failure() { return ++consecutive_failures_ >= failures_max; }
  void eject(time_point now);
  bool is_ejected(time_point now) const { return now < ejected_until_; }
  time_point ejected_until() const { return ejected_until_; }

  double weight(time_point now) const;

 private:
  unsigned consecutive_failures_ = 0;
  unsigned ejections_ = 0;
  time_point ejected_until_{};
  /// When the node's weight starts to ramp up after a failure (slow start). The clock's epoch if
  /// the node has never failed.
  time_point recovered_at_{};
};

}  // namespace understudy
