#pragma once
/// Runs one scenario, and applies the same checks to every run. The phases are:
///
/// 1. Calm: single requests on a healthy cluster, none of which may end as unknown (*outcomes*).
/// 2. Storm: load, faults and commands together, under the simulator's invariants (*safety*).
/// 3. Only the lasting faults remain, and the verdict and /readyz must describe them (*truth*).
///    In some runs, the logs are then compacted, and hours pass.
/// 4. Only a majority is healed, and must serve. Then all faults end. Every partition must answer,
///    and all work must drain (*progress*). The plain actors then go through drills (*actors*).
/// 5. The final state must match what the clients were told (*safety*).
/// 6. The nodes must have released everything (*leftovers*).
/// 7. A backup from the storm must restore into a new cluster.
/// 8. Copies of directories must stay apart (*copies*), and returning ones count once (*volumes*).

#include "runtime/core/coverage.hpp"
#include "tests/swarm/scenario.hpp"
#include "tests/swarm/statistics.hpp"

namespace understudy::swarm {

struct trial_result {
  /// Empty if the run has passed. The first line names the check and the violation.
  std::string finding;
  std::string timeline;
  coverage_counts coverage;
  statistics stats;
};

trial_result run_trial(const scenario& plan);

}  // namespace understudy::swarm
