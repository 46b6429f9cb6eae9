#pragma once
/// Lets the clerks monitor the chief and the workers, and register with them after each monitor.
///
/// A monitor completes at most once, never after cancel(), and as failed or stopped only if an
/// instance has ended. Once the cluster is healthy, each monitor has completed whose registration
/// an ended instance had received.

#include "tests/swarm/deployment.hpp"

namespace understudy::swarm {

class monitor_trial {
 public:
  monitor_trial(deployment& cluster, const scenario& plan);

  /// Schedules the plan's monitors, from now on.
  void start_storm();
  /// Returns a violation, or an empty string. Requires a healthy cluster. Cancels the monitors.
  std::string finish(duration limit);

 private:
  void set_random_monitor();
  void cancel(const std::string& node, std::uint64_t id);
  std::string find_violation() const;
  const char* find_violation(const monitor_trace& trace) const;

  deployment& cluster_;
  const scenario& plan_;
  actor_ledger& ledger_;
  sim::random_stream random_;
};

}  // namespace understudy::swarm
