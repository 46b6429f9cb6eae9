#pragma once
/// Limits the open requests of an overloaded entity type, with a window as in TCP: a request may
/// open for each request that closes. Each overloaded queue that the type awaits widens or narrows
/// the window at intervals (backlog_meter.hpp).
///
/// Rejecting calls only while a queue is long would not suffice. A flow reaches the queue several
/// commits after its admission. Whenever the queue was short, all offered calls would enter for
/// that long, and would then wait together until their clients have left.
///
/// The window must not outlast the backlog, though. Flows that wait for a person close no request,
/// and a queue that has run empty or was parked reports no further progress. Each call therefore
/// looks at the queue, and is admitted once nothing has waited there for a moment.

#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace understudy::entities {

enum class queue_load {
  idle,        ///< The queue has no item.
  busy,        ///< All items are running.
  backlogged,  ///< Items wait for their turn.
};

/// What one overloaded queue allows.
struct flow_allowance {
  /// How many more requests may open than close. Negative if the queue must shrink.
  std::int64_t credits = 0;
  time_point until = {};  ///< The end of the limit, unless the queue renews it.
  /// For how long the limit stays in force after the last item has waited.
  duration linger = {};
  time_point waited_at = {};  ///< The latest time at which an item was seen waiting.
};

class flow_admission {
 public:
  /// Replaces the allowance that `queue` grants to the entity type `entity`.
  void set(const std::string& entity, const std::string& queue, flow_allowance allowance) {
    types_[entity][queue] = allowance;
  }

  /// Returns true if `entity` may open another request. Forgets the expired allowances.
  /// `load_of(queue)` returns the present queue_load.
  template <class LoadOf>
  bool admits(std::string_view entity, time_point now, LoadOf load_of) {
    const auto type = types_.find(entity);
    if (type == types_.end()) return true;
    for (auto& [queue, allowance] : type->second) {
      // The limit stays in force while items have waited recently.
      const queue_load load = load_of(queue);
      if (load == queue_load::backlogged) allowance.waited_at = now;
      if (now - allowance.waited_at < allowance.linger) continue;
      // While slow attempts still run, the backlog may return before the queue reports again.
      allowance.credits = std::max<std::int64_t>(allowance.credits, 1);
      if (load == queue_load::idle) allowance.until = now;
    }

    // Every queue that is still overloaded must have a credit left.
    std::erase_if(type->second, [now](const auto& each) { return each.second.until <= now; });
    return std::ranges::all_of(type->second,
                               [](const auto& each) { return each.second.credits > 0; });
  }

  /// Counts a request when its handler has run, because the commit would be too late for the calls
  /// that arrive meanwhile.
  void count_opened(std::string_view entity) { add_credits(entity, -1); }
  /// Counts a request whose end is committed.
  void count_closed(std::string_view entity) { add_credits(entity, 1); }

 private:
  void add_credits(std::string_view entity, int count) {
    if (const auto type = types_.find(entity); type != types_.end())
      for (auto& each : type->second) each.second.credits += count;
  }

  /// By entity type, and then by queue.
  std::map<std::string, std::map<std::string, flow_allowance>, std::less<>> types_;
};

}  // namespace understudy::entities
