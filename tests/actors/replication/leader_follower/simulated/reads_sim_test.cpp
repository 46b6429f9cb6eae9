// Tests follower reads (local, bounded staleness and min_index) in a simulated cluster.
#include "runtime/simulation/gtest.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"
#include "tests/actors/testkit/simulated_kv.hpp"

#include <gtest/gtest.h>

#include "tests/actors/replication/leader_follower/test_schema.capnp.h"

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;
using kind = read_policy::kind;

const read_policy local{.mode = kind::local};
read_policy within(duration staleness) {
  return {.mode = kind::bounded, .staleness = staleness};
}

class Reads : public testing::Test {
 protected:
  Reads() {
    cluster.work().stopped = true;
    EXPECT_TRUE(cluster.wait_for_leader(2s));
    for (const auto& name : cluster.sim().nodes())
      if (name != cluster.leader()) (one.empty() ? one : other) = name;
  }
  call_result<Register> append(const std::string& at, std::uint64_t item) {
    return cluster.cluster().client_at(at).call<AppendOnce, Register>([item](auto what) {
      what.setKey("list");
      what.setItem(item);
    });
  }
  void expect_appended(const std::string& at, std::uint64_t item) {
    auto call = append(at, item);
    cluster.sim().run_for(1s);
    ASSERT_TRUE(call.done()) << call.error_message();
  }
  call_result<Register> read(const std::string& at, const read_policy& how) {
    return cluster.cluster().client_at(at).call<Read, Register>(
        [](Read::Builder what) { what.setKey("list"); }, {.reads = how});
  }
  std::size_t length(const call_result<Register>& call) {
    return call.done() ? call.reply().getItems().size() : 0;
  }
  /// Returns how long the leader takes for `count` linearizable reads in a row.
  duration time_reads(int count) {
    const auto began = cluster.sim().now();
    for (int i = 0; i < count; ++i) EXPECT_TRUE(read(cluster.leader(), {}).wait().done());
    return cluster.sim().now() - began;
  }

  sim_cluster cluster{{.seed = test_seed()}};
  std::string one, other;  ///< The two followers.
};

TEST_F(Reads, LeaderAsksOnlyAMajority) {
  const auto leader = cluster.leader();
  auto& network = cluster.sim().network();
  network.rules_for(other, leader).extra_delay = 2ms;
  expect_appended(leader, 1);
  const auto sent = network.stats(leader, other).sent;
  (void)time_reads(100);
  EXPECT_LT(network.stats(leader, other).sent - sent, 30u);

  // The follower that is not being asked needs the new commit index for its own reads.
  ASSERT_TRUE(append(leader, 2).wait().done());
  auto at_follower = read(other, within(0ms));
  cluster.sim().run_for(6ms);
  EXPECT_EQ(length(at_follower), 2u);
}

TEST_F(Reads, StalledFollowerDelaysTheLeadersReadsOnceAndBriefly) {
  const auto leader = cluster.leader();
  auto& network = cluster.sim().network();
  network.rules_for(other, leader).extra_delay = 1ms;
  expect_appended(leader, 1);
  for (int i = 0; i < 10; ++i, network.heal_link(one, leader), cluster.sim().run_for(53ms)) {
    (void)time_reads(10);
    network.cut(one, leader);
    EXPECT_LT(time_reads(1), 10ms);
    EXPECT_LT(time_reads(10), 10 * 2ms);
  }
}

// An isolated follower serves bounded reads until its state is older than the bound.
TEST_F(Reads, IsolatedReplicaServesReadsWithinStalenessBound) {
  expect_appended(one, 1);
  auto asked = read(one, within(0ms));
  cluster.sim().run_for(200ms);
  ASSERT_EQ(length(asked), 1u) << asked.error_message();
  ASSERT_TRUE(asked.age());
  EXPECT_LT(*asked.age(), 100ms) << "the follower must have queried the leader";
  cluster.sim().network().isolate({one});
  expect_appended(other, 2);
  auto in_bound = read(one, within(10s));
  cluster.sim().run_for(1ms);
  ASSERT_EQ(length(in_bound), 1u) << in_bound.error_message();
  EXPECT_GT(*in_bound.age(), 1s);
  auto beyond = read(one, within(500ms));
  auto whatever = read(one, local);
  cluster.sim().run_for(1ms);
  EXPECT_EQ(length(whatever), 1u);
  EXPECT_FALSE(beyond.completed());
  cluster.sim().run_for(6s);
  EXPECT_EQ(beyond.outcome(), outcome_kind::rejected);
  EXPECT_NE(beyond.error_message().find("how old"), std::string::npos) << beyond.error_message();
  cluster.sim().network().heal();
  cluster.sim().run_for(1s);
  auto healed = read(one, within(500ms));
  cluster.sim().run_for(1s);
  EXPECT_EQ(length(healed), 2u) << healed.error_message();
}

TEST_F(Reads, ZeroBoundSeesAllAcknowledgedWrites) {
  for (std::uint64_t item = 1; item <= 20; ++item) {
    auto written = append(other, item);
    while (!written.completed()) cluster.sim().run_for(1ms);
    ASSERT_TRUE(written.done());
    auto seen = read(one, within(0ms));
    while (!seen.completed()) cluster.sim().run_for(1ms);
    EXPECT_EQ(length(seen), item) << seen.error_message();
  }
}

// The follower needs 20 s to receive the large entry, but small frames overtake that entry.
TEST(FollowerReads, GoToTheLeaderWhileTheReplicaIsFarBehind) {
  simulated_cluster cluster{{.nodes = 3}, kv::make_service};
  ASSERT_EQ(run_command(cluster, "a", {"SET", "k", "1"}), "OK");
  cluster.advance(1s);
  const auto leader = cluster.leader();
  const std::string follower = leader == "a" ? "b" : "a";
  cluster.network().rules_for(leader, follower).bytes_per_second = 50'000;
  ASSERT_EQ(run_command(cluster, leader, {"SET", "k", std::string(1'000'000, '.')}), "OK");
  const auto call = cluster.client_at(follower).call_any<kv::Reply>(command_of({"STRLEN", "k"}),
                                                                    {.reads = within(0ms)});
  cluster.advance(2s);
  ASSERT_TRUE(call.completed());
  EXPECT_EQ(reply_of(call), "1000000");
  EXPECT_FALSE(cluster.replicas_agree());
}

// Read-your-writes for a client that moves between nodes.
TEST_F(Reads, MinIndexGivesReadYourWritesOnOtherReplica) {
  auto old = read(one, within(0ms));
  cluster.sim().run_for(500ms);
  ASSERT_TRUE(old.done());
  cluster.sim().network().isolate({one});
  auto written = append(other, 1);
  cluster.sim().run_for(500ms);
  ASSERT_TRUE(written.done());
  ASSERT_FALSE(written.index().is_none());
  auto own = within(1h);
  own.min_index = written.index();
  auto read_own = read(one, own);
  auto stale = read(one, within(1h));
  cluster.sim().run_for(300ms);
  EXPECT_TRUE(stale.done());
  EXPECT_EQ(length(stale), 0u);
  EXPECT_FALSE(read_own.completed()) << "the replica has not applied the write yet";
  cluster.sim().network().heal();
  cluster.sim().run_for(1s);
  EXPECT_EQ(length(read_own), 1u) << read_own.error_message();
}

// Monotonic reads: a client moves to an isolated, lagging replica. The read waits and is finally
// rejected, but never returns an older state.
TEST_F(Reads, MinIndexGivesMonotonicReadsOnLaggingReplica) {
  cluster.sim().network().isolate({other});
  expect_appended(cluster.leader(), 1);
  auto seen = read(one, local);
  cluster.sim().run_for(1ms);
  ASSERT_EQ(length(seen), 1u) << seen.error_message();
  EXPECT_FALSE(seen.index().is_none()) << "the reply has no index";
  auto after = local;
  after.min_index = seen.index();
  auto moved = read(other, after);
  auto lags = read(other, local);
  cluster.sim().run_for(300ms);
  ASSERT_TRUE(lags.done());
  EXPECT_EQ(length(lags), 0u) << "the isolated replica should lag";
  EXPECT_LT(lags.index(), seen.index());
  EXPECT_FALSE(moved.completed()) << "it saw " << length(moved) << " items";
  cluster.sim().run_for(6s);
  EXPECT_EQ(moved.outcome(), outcome_kind::rejected);
  auto waits = read(other, after);
  cluster.sim().run_for(300ms);
  EXPECT_FALSE(waits.completed());
  cluster.sim().network().heal();
  cluster.sim().run_for(1s);
  EXPECT_EQ(length(waits), 1u) << waits.error_message();
  EXPECT_GE(waits.index(), seen.index());
}

TEST_F(Reads, RejectWritesSentWithWeakReadPolicy) {
  for (const auto& at : {one, cluster.leader()})
    for (const auto& how : {local, within(1s)}) {
      auto call = cluster.cluster().client_at(at).call<AppendOnce, Register>(
          [](auto what) { what.setKey("list"); }, {.reads = how});
      cluster.sim().run_for(500ms);
      EXPECT_EQ(call.outcome(), outcome_kind::rejected) << at << " " << to_string(how);
      EXPECT_NE(call.error_message().find("may change something"), std::string::npos)
          << call.error_message();
    }
  auto left = read(one, within(0ms));
  cluster.sim().run_for(500ms);
  EXPECT_EQ(length(left), 0u);
}

// The leader and one follower are separated from the other three nodes. The deposed leader must not
// give its follower a read index.
TEST(FiveNodeReads, DeposedLeaderGivesNoReadIndex) {
  sim_cluster cluster{{.nodes = 5, .seed = test_seed()}};
  cluster.work().stopped = true;
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  cluster.sim().run_for(200ms);
  const auto old = cluster.leader();
  const std::string one = old == "a" ? "b" : "a";
  const std::string other = old == "e" || one == "e" ? "d" : "e";
  const auto read = [&] {
    return cluster.cluster().client_at(one).call<Read, Register>(
        [](Read::Builder what) { what.setKey("list"); }, {.reads = within(0ms)});
  };
  auto before = read();
  cluster.sim().run_for(200ms);
  ASSERT_TRUE(before.done()) << before.error_message();
  cluster.sim().network().isolate({old, one});
  auto written = cluster.cluster().client_at(other).call<AppendOnce, Register>(
      [](auto what) { what.setKey("list"); });
  for (int i = 0; i < 3000 && !written.completed(); ++i) cluster.sim().run_for(1ms);
  ASSERT_TRUE(written.done());
  auto seen = read();
  cluster.sim().run_for(1s);
  EXPECT_FALSE(seen.done());
  cluster.sim().network().heal();
  cluster.sim().run_for(1s);
  ASSERT_TRUE(seen.done()) << seen.error_message();
  EXPECT_EQ(seen.reply().getItems().size(), 1u);
}

TEST(AsyncReads, IsolatedLeaderServesNoLinearizableRead) {
  sim_cluster cluster{{.seed = test_seed()}, small_segments(), {acknowledgement::async}};
  cluster.work().stopped = true;
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  auto& client = cluster.cluster().client_at(cluster.leader());
  const auto read = [&](const read_policy& how) {
    return client.call<Read, Register>([](auto what) { what.setKey("list"); }, {.reads = how});
  };
  ASSERT_TRUE(read({kind::linearizable}).wait().done());
  cluster.sim().network().isolate({cluster.leader()});
  const auto usual = read({});
  const auto linearizable = read({kind::linearizable});
  const auto after_write = read({.min_index = {1000}});
  cluster.sim().run_for(1s);
  EXPECT_TRUE(usual.done());
  EXPECT_FALSE(linearizable.done());
  EXPECT_FALSE(after_write.done());
}

// A majority is down, so the group has no leader.
TEST_F(Reads, LocalReadsWorkWithoutMajority) {
  expect_appended(one, 1);
  for (const auto& name : cluster.sim().nodes())
    if (name != one) cluster.sim().node(name).crash();
  cluster.sim().run_for(3s);
  for (int i = 0; i < 20; ++i) {
    auto seen = read(one, local);
    cluster.sim().run_for(37ms);
    EXPECT_EQ(length(seen), 1u) << seen.error_message();
  }
}

}  // namespace
}  // namespace understudy::test
