// Tests the replacement of stalled replicas in simulation.
#include "actors/replication/replica/scheduling/progress_watch.hpp"
#include "tests/actors/cluster/repair/operated_cluster.hpp"

namespace understudy::repair_test {
namespace {

/// Stands for a stage of partition 0 that never finishes its work.
class stuck_stage final : public node_actor {
 public:
  stuck_stage(caf::actor_config& config, node_ptr context, const char* work)
      : node_actor(config, std::move(context)), work_(work) {}

  caf::behavior make_behavior() override {
    watch_progress(*this, replica_key("courier", {0, 2}), work_, [] { return progress_mark{1}; });
    return serve({});
  }

 private:
  const char* work_;
};

class StalledReplica : public testing::TestWithParam<replication_pattern> {
 protected:
  void stall(const char* work = "injected") {
    run.node("a").spawn([work](caf::actor_system& system, const node_ptr& node) -> caf::actor {
      return system.spawn<stuck_stage>(node, work);
    });
  }
  caf::actor_id actor_of(std::uint32_t partition) {
    const auto found =
        run.node("a").context()->registry->find(replica_key("courier", {partition, 2}));
    return found ? found.id() : 0;
  }

  operated_cluster run{options_for(GetParam(), 3, 2)};
};
INSTANTIATE_TEST_SUITE_P(Patterns, StalledReplica, all_patterns);

TEST_P(StalledReplica, IsReplacedAfterTheTimeoutAndKeepsItsData) {
  const auto stalled = actor_of(0);
  stall();
  run.world.run_for(29s);
  EXPECT_EQ(actor_of(0), stalled);
  run.world.run_for(15s);
  EXPECT_NE(actor_of(0), stalled);
  EXPECT_EQ(run.increment("a", 2), counters);
}

TEST_P(StalledReplica, BacksOffAndLeavesTheOtherPartitionsRunning) {
  const auto other = actor_of(1);
  stall();
  run.world.run_for(190s);
  EXPECT_THAT(run.world.timeline().text(SIZE_MAX), HasSubstr("attempt=6"));
  EXPECT_EQ(actor_of(0), 0u) << "the sixth backoff takes at least 15 s";
  EXPECT_EQ(actor_of(1), other);
}

TEST_P(StalledReplica, FailsASimulationThatHasNotInjectedTheStall) {
  stall("requests");
  EXPECT_THROW(run.world.run_for(40s), simulation_failure);
}

TEST_P(StalledReplica, IsNotConfusedWithOneThatWaitsForADiskOrAQuorum) {
  const auto waiting = actor_of(0);
  for (const auto* name : {"b", "c"}) run.node(name).disk().hang();
  for (const auto* name : {"a", "b"}) run.add_to_all(name, 0);
  run.world.run_for(70s);
  EXPECT_EQ(actor_of(0), waiting);
}

}  // namespace
}  // namespace understudy::repair_test
