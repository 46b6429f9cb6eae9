#pragma once
/// Detects nodes whose wall clock deviates from the clocks of the other nodes.
///
/// The monitor exports each node's clock offset as a metric, and logs an event when clock skew
/// starts and when the skew ends. The offsets come from runtime/node/wall_clocks.hpp. Not
/// thread-safe.

#include "runtime/node/context.hpp"

#include <map>
#include <optional>

namespace understudy {

class clock_skew_monitor {
 public:
  explicit clock_skew_monitor(const node_context& node) : node_(node) {}

  static constexpr std::chrono::milliseconds interval{500};
  /// Checks the clock of `target`. Call once per `interval` for every node, including the local
  /// node.
  void check(const peer& target);
  /// Discards the state and the metric of `target`, which has left the cluster.
  void forget(const peer& target);

 private:
  struct clock_state {
    metrics::gauge offset_gauge;
    bool is_skewed = false;
    /// The time since which the measured clock offsets have contradicted `is_skewed`, that is, have
    /// indicated the start or the end of clock skew.
    std::optional<time_point> changing_since;
  };

  const node_context& node_;
  std::map<node_id, clock_state> clocks_;
};

}  // namespace understudy
