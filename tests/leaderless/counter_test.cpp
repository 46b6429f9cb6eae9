// The tutorial's service, and kv, where nobody is elected.
#include "actors/node/program.hpp"
#include "tests/leaderless/cluster_fixture.hpp"
#include "tests/testkit/simulated_kv.hpp"

#include "messages/leader_leader.capnp.h"
#include "messages/link.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;

TEST(Leaderless, EveryNodeAnswersWhetherItIsAnOwnerOrNot) {
  for (const std::size_t nodes : {3u, 5u}) {
    simulated_cluster cluster{owners(nodes, test_seed()), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    for (const auto& node : cluster.nodes()) add_now(cluster, node, "x");
    for (const auto& node : cluster.nodes())
      EXPECT_EQ(value_at(cluster, node, "x"), std::ssize(cluster.nodes())) << node;
    EXPECT_EQ(cluster.members(), (std::vector<std::string>{"a", "b", "c"}));
    EXPECT_TRUE(agree(cluster));
  }
}

// a executes for all, and dies: b goes on, and d, which is no owner, finds it.
TEST(Leaderless, TheNextOwnerExecutesWhenTheFirstDies) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(5, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    add_now(cluster, "d", "x");
    cluster.node("a").crash();
    const auto begin = cluster.now();
    for (const auto* node : {"b", "d"}) add_at_last(cluster, node, "x");
    EXPECT_LT(cluster.now() - begin, 1s);
    EXPECT_EQ(value_at(cluster, "c", "x"), 3);
    cluster.node("a").start();
    ASSERT_TRUE(owners_begin(cluster));
    ASSERT_TRUE(agree(cluster));
    EXPECT_EQ(value_at(cluster, "a", "x"), 3);
  });
}

// {a} | {b, c}: a refuses what it cannot know, and says why; the others go on.
TEST(Leaderless, AnOwnerThatIsCutOffRefusesWhatNeedsAMajority) {
  simulated_cluster cluster{owners(3, test_seed()), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  add_now(cluster, "a", "x");
  cluster.network().split({"a"}, {"b", "c"});
  cluster.advance(1s);
  auto refused = add(cluster, "a", "x");
  ASSERT_TRUE(cluster.advance_until([&] { return refused.completed(); }, 5s));
  EXPECT_EQ(refused.outcome(), outcome_kind::rejected);
  EXPECT_EQ(refused.error_message(), "2 of 3 replicas needed, 1 reachable");
  add_now(cluster, "b", "x");
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster));
  for (const auto& node : cluster.nodes()) EXPECT_EQ(value_at(cluster, node, "x"), 2);
}

TEST(Leaderless, KeepsWhatItAcknowledgedWhenAllLosePower) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(5, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    writers clients{cluster, 1ms};
    cluster.advance(200ms + seed * 100us);
    for (const auto& node : cluster.nodes()) cluster.node(node).crash();
    clients.end();
    cluster.advance(100ms);
    for (const auto& node : cluster.nodes()) cluster.node(node).start();
    ASSERT_TRUE(owners_begin(cluster));
    ASSERT_TRUE(agree(cluster));
    EXPECT_GT(clients.done(), 100u);
    clients.expect_all_at("e");
  });
}

// a and c do not hear each other, so a executes for itself and b for c. What b has acknowledged
// with c is on its way to a when a's client asks for it.
TEST(Leaderless, TwoOwnersThatExecuteAtOnceSeeEachOthersWrites) {
  simulated_cluster cluster{owners(3, test_seed()), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  cluster.network().cut("a", "c");
  cluster.network().cut("c", "a");
  cluster.advance(1s);
  for (int i = 0; i < 20; ++i) {
    cluster.network().clog("b", "a", 3ms);
    add_now(cluster, "c", std::to_string(i));
    EXPECT_EQ(value_at(cluster, "a", std::to_string(i)), 1) << i;
    cluster.advance(10ms);
  }
}

// {a, b, c} own what all twelve nodes ask for, and a message takes 150 ms. Each second every node
// asks the owners how they are, which must not put off the question that requests wait for.
TEST(Leaderless, AnswersInALargeClusterWhoseNodesAreFarApart) {
  auto options = owners(12, test_seed());
  options.timing = *timing::profile("wan");
  simulated_cluster cluster{options, counter_service};
  ASSERT_TRUE(owners_begin(cluster, 60s));
  cluster.network().set_delay(150ms, 160ms);
  cluster.advance(10s);
  for (int i = 0; i < 5; ++i)
    for (const auto& node : cluster.nodes()) {
      const auto begin = cluster.now();
      add_now(cluster, node, "x");
      EXPECT_LT(cluster.now() - begin, 2s) << node;
    }
}

// No frames but heartbeats and what each owner has; nothing is written.
TEST(Leaderless, RestsWhileNobodyAsks) {
  simulated_cluster cluster{owners(5, test_seed()), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  for (const auto& node : cluster.nodes()) add_now(cluster, node, "x");
  cluster.advance(5s);
  std::map<std::uint64_t, int> frames;
  cluster.network().set_observer([&](const sim::frame_event& seen) { ++frames[seen.type]; });
  const auto writes = [&] {
    std::uint64_t sum = 0;
    for (const auto& node : cluster.nodes()) {
      const auto& disk = cluster.node(node).disk().stats();
      sum += disk.writes + disk.syncs;
    }
    return sum;
  };
  const auto before = writes();
  cluster.advance(60s);
  EXPECT_EQ(writes(), before);
  EXPECT_GT(frames[capnp::typeId<message::Heartbeat>()], 0);
  // Each of three tells two others, three times in heartbeat_silence_max (400 ms).
  EXPECT_LE(frames[capnp::typeId<message::SyncStatus>()], 3 * 2 * 60 * 1000 / 133 + 6);
  EXPECT_EQ(frames.size(), 2u);
}

/// That node is replaced by one with an empty disk and a file that says this.
void replace(simulated_cluster& cluster, const std::string& node, const cluster_options& wrong) {
  cluster.node(node).crash();
  cluster.node(node).set_next_program(make_program(
      {.name = "counter", .services = {counter_service()}}, simulated_config("counter", wrong)));
  cluster.node(node).upgrade();
  cluster.node(node).restart_empty();
  cluster.advance(2s);
}

// b was set up again with a configuration that says two owners instead of three. It takes part in
// nothing: one that counts to another majority than the others would break every promise.
TEST(Leaderless, OwnersThatGoByAnotherTableDoNotCount) {
  simulated_cluster cluster{owners(4, test_seed()), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  add_now(cluster, "d", "x");
  replace(cluster, "b", owners(4, test_seed(), 2));
  add_now(cluster, "d", "x");
  EXPECT_FALSE(leads(cluster, "b"));
  cluster.node("c").crash();
  cluster.advance(1s);
  auto refused = add(cluster, "a", "x");
  ASSERT_TRUE(cluster.advance_until([&] { return refused.completed(); }, 5s));
  EXPECT_EQ(refused.error_message(), "2 of 3 replicas needed, 1 reachable");
}

// By its own file a is the only owner. It must not answer from a second, empty store.
TEST(Leaderless, ANodeWhoseFileMakesItTheOnlyOwnerFoundsNothing) {
  simulated_cluster cluster{owners(3, test_seed()), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  add_now(cluster, "b", "x");
  replace(cluster, "a", owners(3, test_seed(), 1));
  auto refused = add(cluster, "a", "x");
  ASSERT_TRUE(cluster.advance_until([&] { return refused.completed(); }, 10s));
  EXPECT_FALSE(refused.done());
  EXPECT_TRUE(told(cluster, "differ in nodes, replicas or partitions"));
  EXPECT_EQ(value_at(cluster, "b", "x"), 1);
}

TEST(Leaderless, FewOwnersBeginOnceAMajorityOfTheNodesAgrees) {
  simulated_cluster cluster{owners(5, test_seed(), 1), counter_service};
  for (const auto* node : {"c", "d", "e"}) cluster.node(node).kill();
  cluster.advance(2s);
  EXPECT_FALSE(leads(cluster, "a"));
  cluster.node("e").start();
  add_now(cluster, "b", "x");
}

// a speaks of its entries as owners do, and answers none of their questions.
TEST(Leaderless, ANodeOfAnotherPatternHoldsNobodyUp) {
  simulated_cluster cluster{owners(3, test_seed()), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  replace(cluster, "a", leaders(3, test_seed()));
  cluster.node("b").kill();
  cluster.node("b").start();
  add_at_last(cluster, "c", "x");
  EXPECT_FALSE(leads(cluster, "a"));
}

// Every clock is an hour ahead for a while. What is set to expire later must not wait for that
// hour.
TEST(Leaderless, TimeGoesOnOnceWrongClocksAreRight) {
  simulated_cluster cluster{owners(3, test_seed()), kv::make_service};
  ASSERT_TRUE(owners_begin(cluster));
  const auto jump = [&](std::chrono::milliseconds by) {
    for (const auto& node : cluster.nodes()) cluster.node(node).clock().jump(by);
    cluster.advance(11s);  // until each has forgotten what the others' clocks showed
  };
  jump(1h);
  EXPECT_EQ(run_command(cluster, "a", {"SET", "other", "1"}), "OK");
  jump(-1h);
  EXPECT_EQ(run_command(cluster, "a", {"SET", "k", "1", "PX", "1000"}), "OK");
  EXPECT_EQ(run_command(cluster, "a", {"GET", "k"}), "1");
  cluster.advance(2s);
  EXPECT_EQ(run_command(cluster, "a", {"GET", "k"}), "nil");
}

TEST(Leaderless, KvAnswers) {
  simulated_cluster cluster{owners(5, test_seed()), kv::make_service};
  ASSERT_TRUE(owners_begin(cluster));
  EXPECT_EQ(run_command(cluster, "a", {"SET", "k", "7"}), "OK");
  EXPECT_EQ(run_command(cluster, "e", {"INCR", "k"}), "8");
  EXPECT_EQ(run_command(cluster, "b", {"GET", "k"}), "8");
  EXPECT_EQ(run_command(cluster, "d", {"DEL", "k"}), "1");
  EXPECT_EQ(run_command(cluster, "c", {"GET", "k"}), "nil");
  EXPECT_TRUE(agree(cluster));
}

}  // namespace
}  // namespace understudy
