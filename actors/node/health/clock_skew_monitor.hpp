#pragma once
/// Reports a node whose wall clock disagrees with the others', by an event when that begins and
/// when it ends, and by a metric. Not thread-safe; reads wall_clocks.hpp.

#include "runtime/node/context.hpp"

#include <map>
#include <optional>

namespace understudy {

class clock_skew_monitor {
 public:
  explicit clock_skew_monitor(const node_context& node) : node_(node) {}

  static constexpr std::chrono::milliseconds interval{500};
  /// To be called at that interval for every node, this one too.
  void check(const peer& target);

 private:
  struct clock_state {
    metrics::gauge offset_gauge;
    bool is_skewed = false;
    std::optional<time_point> changing_since;  ///< it has been otherwise than `off` says
  };

  const node_context& node_;
  std::map<node_id, clock_state> clocks_;
};

}  // namespace understudy
