// Entries and questions go at once to as many owners as make a majority, and to the others a few
// milliseconds later. So one of the first that is slow, or away, costs little, and only once.
#include "tests/leaderless/cluster_fixture.hpp"
#include "tests/testkit/simulated_kv.hpp"

namespace understudy {
namespace {

using namespace std::chrono_literals;

/// How long twenty writes at a take, one after another.
duration twenty_writes(simulated_cluster& cluster) {
  const auto begin = cluster.now();
  for (int i = 0; i < 20; ++i) add_now(cluster, "a", "x");
  return cluster.now() - begin;
}

TEST(LeaderlessSlowOwners, ADiskThatHangsDelaysOneWrite) {
  for (const auto* slow : {"b", "c"}) {
    simulated_cluster cluster{owners(3, test_seed()), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    add_now(cluster, "a", "x");
    const auto usual = twenty_writes(cluster);
    cluster.node(slow).disk().hang();
    EXPECT_LT(twenty_writes(cluster), usual * 3 / 2 + 10ms) << slow;
    cluster.node(slow).disk().unhang();
    EXPECT_TRUE(agree(cluster));
  }
}

// The disks of b and c are a majority, also while a has not written what it has just caught up
// with.
TEST(LeaderlessSlowOwners, TheExecutingOwnerAnswersWhileItsOwnDiskHangs) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(3, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    add_now(cluster, "c", "x");
    cluster.node("a").kill();
    add_at_last(cluster, "c", "x");
    cluster.node("a").start();
    ASSERT_TRUE(owners_begin(cluster));
    cluster.advance((seed - 1) * (seed - 1) * 1ms);
    cluster.node("a").disk().hang();
    for (int i = 0; i < 20; ++i) {
      auto write = add(cluster, "c", "x");
      ASSERT_TRUE(cluster.advance_until([&] { return write.done(); }, 50ms)) << i;
    }
    cluster.node("a").disk().unhang();
    EXPECT_TRUE(agree(cluster));
  });
}

TEST(LeaderlessSlowOwners, OneThatHangsDelaysOneRequest) {
  for (const auto* slow : {"b", "c"}) {
    simulated_cluster cluster{owners(3, test_seed()), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    add_now(cluster, "a", "x");
    const auto usual = twenty_writes(cluster);
    cluster.node(slow).pause();
    EXPECT_LT(twenty_writes(cluster), usual * 3 / 2 + 20ms) << slow;
    cluster.node(slow).resume();
    EXPECT_TRUE(agree(cluster));
  }
}

// With five owners three have a write at once.
TEST(LeaderlessSlowOwners, TwoOfFiveDelayOneRequestEach) {
  simulated_cluster cluster{owners(5, test_seed(), 5), counter_service};
  ASSERT_TRUE(cluster.advance_until([&] { return leads(cluster, "e"); }, 5s));
  add_now(cluster, "a", "x");
  const auto usual = twenty_writes(cluster);
  for (const auto* slow : {"b", "c"}) cluster.node(slow).pause();
  EXPECT_LT(twenty_writes(cluster), usual * 3 / 2 + 30ms);
}

// The write stays, and its client hears how many have it.
TEST(LeaderlessSlowOwners, WhatNotAllHaveIsUnknownToWhoWantsAll) {
  simulated_cluster cluster{owners(3, test_seed()), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  cluster.node("c").crash();
  cluster.advance(1s);
  auto write = add(cluster, "a", "x", 1, {.acknowledge = acknowledgement::all});
  ASSERT_TRUE(cluster.advance_until([&] { return write.completed(); }, 10s));
  EXPECT_EQ(write.outcome(), outcome_kind::unknown);
  EXPECT_NE(write.error_message().find("2 of 3 replicas have stored the write"), std::string::npos)
      << write.error_message();
  EXPECT_EQ(value_at(cluster, "b", "x"), 1);
}

// c is away, so a majority needs b's disk.
TEST(LeaderlessSlowOwners, WritesAreRefusedWhenTheOnlyOtherDiskIsFull) {
  simulated_cluster cluster{owners(3, test_seed()), kv::make_service};
  ASSERT_TRUE(owners_begin(cluster));
  cluster.node("b").disk().capacity(1);
  for (int i = 0; i < 300; ++i)
    (void)run_command(cluster, "a", {"SET", "k", std::string(2000, '.')});
  cluster.node("c").kill();
  cluster.advance(1s);
  const auto answer = run_command(cluster, "a", {"SET", "k", "1"});
  EXPECT_NE(answer.find("no space left"), std::string::npos) << answer;
}

// Deletes have a reserve on full disks. Once that is used up they are refused, too, and not left
// without an outcome.
TEST(LeaderlessSlowOwners, OnDisksWithoutAnySpaceDeletesAreRefused) {
  simulated_cluster cluster{owners(3, test_seed()), kv::make_service};
  ASSERT_TRUE(owners_begin(cluster));
  std::vector<std::string> keys{"MSET"};
  for (int i = 0; i < 1000; ++i) keys.insert(keys.end(), {"k" + std::to_string(i), "1"});
  ASSERT_EQ(run_command(cluster, "a", keys), "OK");
  for (const auto* node : {"b", "c"}) cluster.node(node).disk().capacity(1);
  const std::string padding(1000, '.');
  std::string answer;  // the first that finds no space may end unknown
  for (int i = 0; i < 1000 && answer.find("reads and deletes still work") == std::string::npos; ++i)
    answer = run_command(cluster, "a", {"SET", "k", padding});
  EXPECT_NE(answer.find("reads and deletes still work"), std::string::npos) << answer;
  answer = "1";
  for (int i = 0; i < 999 && answer == "1"; ++i)
    answer = run_command(cluster, "a", {"DEL", "k" + std::to_string(i), padding});
  EXPECT_NE(answer.find("not even for deletes"), std::string::npos) << answer;
  EXPECT_EQ(run_command(cluster, "a", {"GET", "k999"}), "1");
}

}  // namespace
}  // namespace understudy
