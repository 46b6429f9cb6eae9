// Tests that moves fit into the nodes, that a full cluster has a way out, and that an operator can
// stop the moves.
#include "runtime/simulation/machine/sim_memory.hpp"
#include "tests/actors/cluster/repair/operated_cluster.hpp"

namespace understudy::repair_test {
namespace {

constexpr move_config slow_moves{.bytes_per_second = 64u << 10};

std::uint64_t records_on(operated_cluster& run, const std::string& name) {
  return sim::record_bytes_of(*run.node(name).context()->ports.inspector);
}

class Room : public testing::TestWithParam<replication_pattern> {};
INSTANTIATE_TEST_SUITE_P(Patterns, Room, placed_patterns);

TEST_P(Room, ARebuildThatDoesNotFitWaitsForANode) {
  constexpr std::uint64_t capacity = 1u << 20;
  operated_cluster run{options_for(GetParam(), 4, 4, {.rebuild_after = 5s})};
  for (const auto& name : run.world.nodes()) limit_memory(run.node(name), capacity);
  run.fill(200);
  EXPECT_THAT(run.console.status(), HasSubstr("could not be repaired"));
  EXPECT_THAT(run.console.command([](auto out) { out.setDrain("d"); }), HasSubstr("would not fit"));
  run.crash({"d"});
  run.world.run_for(20s);
  for (const auto* name : {"a", "b", "c"})
    ASSERT_LT(records_on(run, name), capacity + 5 * blob_bytes) << name;
  EXPECT_THAT(run.console.status(), HasSubstr("replicas cannot be rebuilt"));
  run.operations.join("e", {}, false);
  run.world.run_for(30s);
  for (std::uint32_t i = 0; i < 4; ++i) EXPECT_FALSE(run.row(i).has_replica(node_id_of("d")));
}

TEST_P(Room, NewNodesRelieveFullDisks) {
  operated_cluster run{options_for(GetParam(), 3, 4)};
  for (const auto& name : run.world.nodes()) run.node(name).disk().capacity(8u << 20);
  const auto next = run.fill(2000);
  ASSERT_THAT(run.change_blob<courier::Add>(next), HasSubstr("no space left"));
  for (const auto* name : {"d", "e", "f"}) run.operations.join(name, {}, false);
  ASSERT_EQ(run.await_healthy(), "");
  run.world.run_for(20s);
  for (int i = 0; i < 20; ++i) ASSERT_EQ(run.change_blob<courier::Add>(next + i), "");
}

class FullDisks : public testing::TestWithParam<replication_pattern> {};
INSTANTIATE_TEST_SUITE_P(Patterns, FullDisks, all_patterns);

TEST_P(FullDisks, DeletesWorkAndMakeRoom) {
  operated_cluster run{options_for(GetParam(), 3, 4)};
  for (const auto& name : run.world.nodes()) run.node(name).disk().capacity(8u << 20);
  const auto next = run.fill(2000);
  ASSERT_THAT(run.change_blob<courier::Add>(next), HasSubstr("no space left"));
  EXPECT_THAT(run.console.status(), StartsWith("degraded: the disk"));
  for (int i = 0; i < next / 2; ++i) ASSERT_EQ(run.change_blob<courier::Erase>(i), "") << i;
  ASSERT_EQ(run.await_healthy(), "");
  run.world.run_for(5s);
  for (int i = 0; i < 20; ++i) ASSERT_EQ(run.change_blob<courier::Add>(i), "") << i;
}

TEST_P(FullDisks, ANodeWithoutAFreeByteIsDrained) {
  for (const auto* full : {"a", "b", "c"}) {
    operated_cluster run{options_for(GetParam(), 3, 4)};
    run.node(full).disk().capacity(run.node(full).disk().used_bytes());
    run.operations.join("d", {}, false);
    run.operations.set_membership(full, node_membership::draining);
    ASSERT_EQ(run.settle(), "") << full;
  }
}

class Moves : public testing::TestWithParam<replication_pattern> {
 protected:
  /// Starts to copy 3 MiB to d, which takes 15 s or more.
  Moves() {
    run.fill(200);
    run.operations.join("d", {}, false);
    run.operations.set_membership("c", node_membership::draining);
    run.world.run_for(5s);
  }

  operated_cluster run{options_for(GetParam(), 3, 2, slow_moves)};
};
INSTANTIATE_TEST_SUITE_P(Patterns, Moves, all_patterns);

TEST_P(Moves, EndAtTheLowestRateWithoutLookingStuck) {
  for (int i = 0; i < 100 && !run.operations.describe_pending_work().empty(); ++i) {
    ASSERT_THAT(run.console.status(), StartsWith("healthy"));
    run.world.run_for(1s);
  }
  EXPECT_EQ(run.operations.describe_pending_work(), "");
}

TEST_P(Moves, CopyNothingWhilePaused) {
  ASSERT_EQ(run.console.command([](auto out) { out.setPauseMoves(); }), "");
  run.world.run_for(2s);
  const auto used = run.node("d").disk().used_bytes();
  run.world.run_for(40s);
  EXPECT_LE(run.node("d").disk().used_bytes(), used);
  EXPECT_THAT(run.console.status(), HasSubstr("all moves are paused"));
  ASSERT_EQ(run.console.command([](auto out) { out.setResumeMoves(); }), "");
  EXPECT_EQ(run.settle(), "");
}

TEST_P(Moves, CanBeCancelled) {
  ASSERT_TRUE(run.row().involves(node_id_of("d")));
  ASSERT_EQ(run.console.command([](auto out) { out.setCancelMoves(); }), "");
  ASSERT_EQ(run.settle(), "");
  EXPECT_FALSE(run.row().involves(node_id_of("d")));
  EXPECT_EQ(run.increment("d", 2), counters);
}

TEST_P(Moves, ToADiskThatFillsUpAreNamedAndEndWithTheRemovalOfTheNode) {
  run.node("d").disk().capacity(run.node("d").disk().used_bytes() + (64u << 10));
  EXPECT_EQ(run.await_status("degraded: the disk of d is full", 10s), "");
  run.operations.set_membership("c", node_membership::active);
  run.operations.set_membership("d", node_membership::leaving);
  EXPECT_EQ(run.settle(), "");
}

TEST_P(Moves, WithoutProgressDegradeTheVerdict) {
  run.node("d").disk().hang();
  EXPECT_EQ(run.await_status("to d makes no progress"), "");
  run.node("d").disk().unhang();
  EXPECT_EQ(run.settle(), "");
  EXPECT_EQ(run.await_healthy(), "");
}

}  // namespace
}  // namespace understudy::repair_test
