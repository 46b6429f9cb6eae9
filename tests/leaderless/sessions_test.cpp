// Clients that go on at another node, and reads that ask for less.
#include "tests/leaderless/cluster_fixture.hpp"

namespace understudy {
namespace {

using namespace std::chrono_literals;

simulated_call<counter::Total> get(simulated_cluster& cluster, const std::string& node,
                                   const std::string& name, const read_policy& how) {
  auto call = cluster.client_at(node).call<counter::Get, counter::Total>(
      [&](counter::Get::Builder to) { to.setName(name); }, {.reads = how});
  EXPECT_TRUE(cluster.advance_until([&] { return call.completed(); }, 10s));
  return call;
}

// What a writes reaches c late. c alone would answer with what it has.
TEST(LeaderlessSessions, AClientThatMovesReadsWhatItHadSeen) {
  simulated_cluster cluster{owners(3, test_seed()), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  cluster.advance(1s);
  cluster.network().clog("a", "c", 300ms);
  cluster.network().clog("b", "c", 300ms);
  auto wrote = add(cluster, "a", "x");
  ASSERT_TRUE(cluster.advance_until([&] { return wrote.done(); }, 5s));
  ASSERT_FALSE(wrote.session_token().empty());
  const read_policy local{.mode = read_policy::kind::local};
  EXPECT_EQ(get(cluster, "c", "x", local).reply().getValue(), 0) << "c answers at once";
  auto own = local;
  own.min_vector = wrote.session_token();
  const auto read = get(cluster, "c", "x", own);
  ASSERT_TRUE(read.done()) << read.error_message();
  EXPECT_EQ(read.reply().getValue(), 1);
  cluster.advance(2s);
  EXPECT_TRUE(get(cluster, "a", "x", {}).session_token().empty()) << "everybody has it";
}

// a and c do not hear each other, so b executes for c, and a for itself. What a has told its client
// once its own disk had it (async) is on its way to b.
TEST(LeaderlessSessions, ReadsOfAllOwnersSeeWhatOnlyOneHas) {
  simulated_cluster cluster{owners(3, test_seed()), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  cluster.network().cut("a", "c");
  cluster.network().cut("c", "a");
  cluster.advance(1s);
  cluster.network().clog("a", "b", 200ms);
  auto wrote = cluster.client_at("a").call<counter::Add, counter::Total>(
      [](counter::Add::Builder to) {
        to.setName("x");
        to.setAmount(1);
      },
      {.acknowledge = acknowledgement::async});
  ASSERT_TRUE(cluster.advance_until([&] { return wrote.done(); }, 5s));
  const read_policy all{.mode = read_policy::kind::all};
  const auto at_b = get(cluster, "b", "x", all);
  ASSERT_TRUE(at_b.done()) << at_b.error_message();
  EXPECT_EQ(at_b.reply().getValue(), 1);
  const auto at_c = get(cluster, "c", "x", all);
  EXPECT_EQ(at_c.outcome(), outcome_kind::rejected);
  EXPECT_EQ(at_c.error_message(), "3 of 3 replicas needed, 2 reachable");
}

// As when its owner is gone that had told its client at once (async): nobody shows less instead.
TEST(LeaderlessSessions, WhatNobodyHasIsRefused) {
  simulated_cluster elsewhere{owners(3, 1), counter_service};
  simulated_cluster cluster{owners(3, 2), counter_service};
  ASSERT_TRUE(owners_begin(elsewhere));
  elsewhere.advance(1s);
  ASSERT_TRUE(owners_begin(cluster));
  auto wrote = add(elsewhere, "a", "x");
  ASSERT_TRUE(elsewhere.advance_until([&] { return wrote.done(); }, 5s));
  for (const auto who : {read_policy::kind::local, read_policy::kind::linearizable}) {
    const auto read = get(cluster, "c", "x", {.mode = who, .min_vector = wrote.session_token()});
    EXPECT_EQ(read.outcome(), outcome_kind::rejected);
    EXPECT_EQ(read.error_message(),
              "no reachable replica has all writes that this client has seen");
  }
}

}  // namespace
}  // namespace understudy
