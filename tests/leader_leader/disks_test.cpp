// Disks that are lost, that go back in time, and logs that do not reach back far enough.
#include "runtime/cluster/cluster_identity.hpp"
#include "runtime/simulation/ports/sim_disk.hpp"
#include "tests/leader_leader/cluster_fixture.hpp"

namespace understudy {
namespace {

using namespace std::chrono_literals;

// b's disk is as it was before it wrote 3 to 5, which a and c have. Its next entries are of a new
// origin: the old one's next numbers are taken.
TEST(LeaderLeaderDisks, ANodeWhoseDiskWasSetBackGetsWhatOthersHaveOfIt) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(3, seed), counter_service};
    ASSERT_TRUE(all_lead(cluster));
    for (int i = 1; i <= 2; ++i) add_now(cluster, "b", std::to_string(i));
    cluster.advance(1s);
    const auto then = cluster.node("b").disk().back_up();
    for (int i = 3; i <= 5; ++i) add_now(cluster, "b", std::to_string(i));
    ASSERT_TRUE(agree(cluster));
    cluster.node("b").crash();
    cluster.node("b").disk().restore(then, seed % 2 == 0);
    cluster.node("b").start();
    ASSERT_TRUE(all_lead(cluster));
    add_now(cluster, "b", "6");
    ASSERT_TRUE(agree(cluster));
    for (int i = 1; i <= 6; ++i) EXPECT_EQ(value_at(cluster, "c", std::to_string(i)), 1) << i;
  });
}

// The same while b is cut off: what it writes now is not taken for its lost 3 to 5.
TEST(LeaderLeaderDisks, ANodeWhoseDiskWasSetBackWritesUnderAnotherOrigin) {
  simulated_cluster cluster{leaders(3, test_seed()), counter_service};
  ASSERT_TRUE(all_lead(cluster));
  for (int i = 1; i <= 2; ++i) add_now(cluster, "b", std::to_string(i));
  const auto then = cluster.node("b").disk().back_up();
  for (int i = 3; i <= 5; ++i) add_now(cluster, "b", std::to_string(i));
  ASSERT_TRUE(agree(cluster));
  cluster.node("b").crash();
  cluster.node("b").disk().restore(then, false);
  cluster.network().isolate({"b"});
  cluster.node("b").start();
  ASSERT_TRUE(all_lead(cluster));
  for (int i = 6; i <= 7; ++i) add_now(cluster, "b", std::to_string(i));
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster));
  for (int i = 1; i <= 7; ++i) EXPECT_EQ(value_at(cluster, "c", std::to_string(i)), 1) << i;
}

// An empty directory takes no requests before it has what others have: its clients would read
// nothing where there is something.
TEST(LeaderLeaderDisks, AnEmptyNodeAnswersOnceItHasEverything) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(3, seed), counter_service};
    ASSERT_TRUE(all_lead(cluster));
    for (int i = 0; i < 10; ++i) add_now(cluster, "a", std::to_string(i));
    ASSERT_TRUE(agree(cluster));
    cluster.network().isolate({"c"});
    cluster.node("c").restart_empty();
    cluster.advance(5s);
    EXPECT_FALSE(leads(cluster, "c")) << "it has nothing, and does not know it";
    cluster.network().heal();
    ASSERT_TRUE(all_lead(cluster));
    for (int i = 0; i < 10; ++i) EXPECT_EQ(value_at(cluster, "c", std::to_string(i)), 1) << i;
  });
}

// Many times more is written than logs keep: c, away meanwhile, then empty, gets the records.
TEST(LeaderLeaderDisks, WhoWasAwayForLongerThanLogsReachGetsAllRecords) {
  for_each_seed(1, 3, [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(3, seed), counter_service};
    ASSERT_TRUE(all_lead(cluster));
    add_now(cluster, "c", "before");
    ASSERT_TRUE(agree(cluster));
    cluster.node("c").crash();
    writers clients{cluster, 10ms, 2000};
    cluster.advance(15s);
    cluster.node("c").start();
    ASSERT_TRUE(cluster.advance_until([&] { return leads(cluster, "c"); }, 5s));
    cluster.advance(2s);
    clients.end();
    ASSERT_TRUE(agree(cluster, 10s));
    cluster.node("c").restart_empty();
    ASSERT_TRUE(all_lead(cluster, 10s));
    ASSERT_TRUE(agree(cluster, 10s));
    clients.expect_all_at("c");
    cluster.node("c").restart();  // from a log with records that were received
    ASSERT_TRUE(all_lead(cluster));
    ASSERT_TRUE(agree(cluster));
    EXPECT_EQ(value_at(cluster, "c", "before"), 1);
  });
}

// The disk of an empty node is too small for the records: it takes no requests, and has everything
// once there is space.
TEST(LeaderLeaderDisks, ANodeWithoutSpaceForTheRecordsWaitsForIt) {
  simulated_cluster cluster{leaders(3, test_seed()), counter_service};
  ASSERT_TRUE(all_lead(cluster));
  writers clients{cluster, 10ms, 2000};
  cluster.advance(10s);
  clients.end();
  cluster.advance(6s);
  cluster.node("c").disk().capacity(1u << 20);
  cluster.node("c").restart_empty();
  cluster.advance(20s);
  EXPECT_FALSE(leads(cluster, "c"));
  cluster.node("c").disk().heal();
  ASSERT_TRUE(all_lead(cluster, 20s));
  ASSERT_TRUE(agree(cluster, 10s));
  EXPECT_LT(cluster.node("c").disk().used_bytes(), 64u << 20)
      << "the records were taken again and again";
  clients.expect_all_at("c");
}

// d joins while everybody writes: it is in the others' configuration once they have been restarted,
// one after another.
TEST(LeaderLeaderDisks, AddedLeaderGetsEverythingAndLeads) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    auto options = leaders(3, seed);
    options.spares = 1;
    simulated_cluster cluster{options, counter_service};
    ASSERT_TRUE(all_lead(cluster));
    writers clients{cluster};
    cluster.advance(1s);
    cluster.start_spares();
    for (const auto* node : {"a", "b", "c"}) {
      ASSERT_TRUE(cluster.node(node).stop());
      cluster.node(node).start();
      cluster.advance(1s);
    }
    ASSERT_TRUE(all_lead(cluster));
    add_now(cluster, "d", "by d");
    clients.end();
    cluster.advance(6s);
    ASSERT_TRUE(agree(cluster));
    clients.expect_all_at("d");
    EXPECT_EQ(value_at(cluster, "a", "by d"), 1);
  });
}

// {a} | {b, c}: a writes, restarts, and the cut heals. Nobody makes entries of its former start
// any more: the others ask for them as soon as they hear of them.
TEST(LeaderLeaderDisks, WhatAFormerStartWroteIsFetchedAtOnce) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(3, seed), counter_service};
    ASSERT_TRUE(all_lead(cluster));
    cluster.network().isolate({"a"});
    add_now(cluster, "a", "x");
    cluster.node("a").restart();
    ASSERT_TRUE(cluster.advance_until([&] { return leads(cluster, "a"); }, 5s));
    cluster.network().heal();
    EXPECT_TRUE(agree(cluster, 250ms));
  });
}

/// As if a volume of another cluster of the same name were mounted there.
void put_into_another_cluster(simulated_cluster& cluster, const std::string& node) {
  auto disk = sim::make_disk_port(std::make_shared<sim::disk_access>(cluster.node(node).disk()));
  ASSERT_TRUE(store_cluster_id(*disk, {7}));
}

// c has the data directory of another cluster. It answers nobody from that, whether it is started
// after the others or before them.
TEST(LeaderLeaderDisks, DataOfAnotherClusterIsNotServed) {
  for (const bool before : {false, true}) {
    simulated_cluster cluster{leaders(3, test_seed()), counter_service};
    ASSERT_TRUE(all_lead(cluster));
    cluster.advance(5s);
    cluster.node("c").crash();
    put_into_another_cluster(cluster, "c");
    if (before)
      for (const auto* node : {"a", "b"}) cluster.node(node).crash();
    cluster.node("c").start();
    cluster.advance(5s);
    EXPECT_EQ(leads(cluster, "c"), before) << "alone it cannot know";
    for (const auto* node : {"a", "b"}) cluster.node(node).start();
    cluster.advance(5s);
    EXPECT_FALSE(leads(cluster, "c"));
    for (const auto* node : {"a", "b"}) EXPECT_TRUE(leads(cluster, node));
  }
}

// Of two nodes that refuse each other, either may be the wrong one: the one that is there goes on.
TEST(LeaderLeaderDisks, ANodeOfAnotherClusterStopsNobody) {
  simulated_cluster cluster{leaders(2, test_seed()), counter_service};
  ASSERT_TRUE(all_lead(cluster));
  cluster.advance(5s);
  cluster.node("b").crash();
  put_into_another_cluster(cluster, "b");
  cluster.node("b").start();
  cluster.advance(5s);
  EXPECT_TRUE(leads(cluster, "a"));
  EXPECT_FALSE(leads(cluster, "b"));
  cluster.node("a").restart();
  cluster.advance(5s);
  EXPECT_FALSE(leads(cluster, "a"));
  cluster.node("b").crash();
  cluster.advance(15s);
  EXPECT_TRUE(leads(cluster, "a")) << "nobody refuses it any more";
}

// {a, b, c: damaged}: the old files are kept, and c goes on as one that lost its disk.
TEST(LeaderLeaderDisks, ADamagedLogIsRebuiltFromTheOthers) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(3, seed), counter_service};
    ASSERT_TRUE(all_lead(cluster));
    for (int i = 0; i < 20; ++i) add_now(cluster, i % 2 == 0 ? "a" : "c", std::to_string(i));
    ASSERT_TRUE(agree(cluster));
    cluster.node("c").crash();
    damage_log(cluster, "c");
    cluster.node("c").start();
    ASSERT_TRUE(all_lead(cluster));
    EXPECT_TRUE(set_aside(cluster, "c"));
    ASSERT_TRUE(agree(cluster));
    for (int i = 0; i < 20; ++i) EXPECT_EQ(value_at(cluster, "c", std::to_string(i)), 1) << i;
  });
}

// {a, b} | {c}: what c wrote meanwhile is only in its log, and older entries there are damaged.
TEST(LeaderLeaderDisks, WhatOnlyADamagedLogHadComesBack) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(3, seed), counter_service};
    ASSERT_TRUE(all_lead(cluster));
    for (int i = 0; i < 20; ++i) add_now(cluster, "c", std::to_string(i));
    ASSERT_TRUE(agree(cluster));
    cluster.network().isolate({"c"});
    cluster.advance(1s);
    for (int i = 10; i < 30; ++i) add_now(cluster, "c", std::to_string(i));
    cluster.node("c").crash();
    damage_log(cluster, "c");
    cluster.network().heal();
    if (seed % 2 == 0) cluster.node("b").crash();  // and comes later
    cluster.node("c").start();
    ASSERT_TRUE(cluster.advance_until([&] { return leads(cluster, "c"); }, 5s));
    if (seed % 3 == 0) cluster.node("c").restart();
    cluster.advance(2s);
    for (int i = 0; i < 30; ++i)
      EXPECT_EQ(value_at(cluster, "a", std::to_string(i)), i < 10 || i >= 20 ? 1 : 2) << i;
    if (seed % 2 == 0) cluster.node("b").start();
    ASSERT_TRUE(all_lead(cluster));
    ASSERT_TRUE(agree(cluster));
    EXPECT_TRUE(set_aside(cluster, "c"));
  });
}

// All are damaged: nobody can give the records, so nothing is given up before one has a sound log.
TEST(LeaderLeaderDisks, DamagedLogsAreKeptWhileNobodyElseHasTheRecords) {
  simulated_cluster cluster{leaders(3, test_seed()), counter_service};
  ASSERT_TRUE(all_lead(cluster));
  for (int i = 0; i < 20; ++i) add_now(cluster, "a", std::to_string(i));
  ASSERT_TRUE(agree(cluster));
  for (const auto& node : cluster.nodes()) cluster.node(node).crash();
  const auto sound = cluster.node("a").disk().back_up();
  for (const auto& node : cluster.nodes()) damage_log(cluster, node);
  for (const auto& node : cluster.nodes()) cluster.node(node).start();
  cluster.advance(60s);
  for (const auto& node : cluster.nodes()) {
    EXPECT_FALSE(leads(cluster, node));
    EXPECT_FALSE(set_aside(cluster, node));
  }
  cluster.node("a").crash();
  cluster.node("a").disk().restore(sound, true);
  cluster.node("a").start();
  ASSERT_TRUE(all_lead(cluster));
  ASSERT_TRUE(agree(cluster));
  EXPECT_EQ(value_at(cluster, "c", "7"), 1);
}

// A bus that errs: whatever is read is wrong somewhere, each time elsewhere.
TEST(LeaderLeaderDisks, WhatIsOnlyReadWronglyIsNotGivenUp) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(3, seed), counter_service};
    ASSERT_TRUE(all_lead(cluster));
    for (int i = 0; i < 20; ++i) add_now(cluster, "c", std::to_string(i));
    ASSERT_TRUE(agree(cluster));
    cluster.node("c").crash();
    cluster.node("c").disk().flip_bits_on_read();
    cluster.node("c").start();
    cluster.advance(5s);
    EXPECT_FALSE(set_aside(cluster, "c"));
    cluster.node("c").disk().heal();
    ASSERT_TRUE(all_lead(cluster, 30s));
    ASSERT_TRUE(agree(cluster));
  });
}

// Nothing of what a giver has told may stay when it dies half way.
TEST(LeaderLeaderDisks, AGiverMayDieWhileItGivesItsRecords) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(2, seed), counter_service};
    ASSERT_TRUE(all_lead(cluster));
    cluster.node("b").crash();
    writers clients{cluster, 10ms, 2000};
    cluster.advance(10s);
    cluster.node("b").start();
    cluster.advance(300ms + seed * 20ms);
    cluster.node("a").crash();
    cluster.advance(3s);
    EXPECT_TRUE(leads(cluster, "b")) << "it has its own records and answers for them";
    cluster.node("a").start();
    cluster.advance(3s);
    clients.end();
    ASSERT_TRUE(all_lead(cluster));
    ASSERT_TRUE(agree(cluster, 10s));
    clients.expect_all_at("b");
  });
}

}  // namespace
}  // namespace understudy
