#include "apps/lab/register_run.hpp"

#include "apps/lab/register_service.hpp"
#include "runtime/checkers/linearizability.hpp"

namespace lab {

namespace {

using namespace std::chrono_literals;

void check_history(understudy::simulated_cluster& cluster,
                   const understudy::checkers::history& history) {
  understudy::checkers::search_limits limits;
  limits.memory_bytes = std::size_t{1} << 30u;
  const auto result = understudy::checkers::check_linearizable(
      history, understudy::checkers::object_model::cas_register, limits);
  if (result.verdict == understudy::checkers::verdict::not_linearizable)
    cluster.world().fail("not linearizable: " + result.explanation);
  if (result.verdict == understudy::checkers::verdict::undecided)
    cluster.world().fail("cannot decide whether the history is linearizable: " +
                         result.explanation);
}

void run_phases(understudy::simulated_cluster& cluster, register_load& load) {
  load.start();
  cluster.run_safety_phase();
  cluster.run_liveness_phase();
  load.stop();
  // A request that started during a fault completes at the latest when the request times out.
  if (!cluster.advance_until([&] { return load.is_idle(); }, 30s))
    cluster.world().fail("some requests did not complete within 30 s after all faults were healed");
  check_history(cluster, load.history());
}

}  // namespace

run_result run_register(const run_options& options, const run_hooks& hooks) {
  understudy::simulated_cluster cluster{options.cluster, register_service};
  if (hooks.on_start) hooks.on_start(cluster);
  register_load load{cluster, options.load};
  try {
    run_phases(cluster, load);
  } catch (...) {
    if (hooks.on_finish) hooks.on_finish(load.history());
    throw;
  }
  if (hooks.on_finish) hooks.on_finish(load.history());
  return {load.counts(), cluster.now(), cluster.world().event_count(),
          cluster.world().trace_hash()};
}

}  // namespace lab
