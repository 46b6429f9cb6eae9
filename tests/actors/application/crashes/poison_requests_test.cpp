// Tests requests whose handlers crash or hang their node, in the simulated cluster.
#include <understudy/testing.hpp>

#include "runtime/core/coverage.hpp"
#include "runtime/node/crashes/crash_ledger.hpp"
#include "tests/support/provocation.hpp"
#include "tests/support/simulated_console.hpp"

#include <gmock/gmock.h>

namespace understudy::fragile {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

class fragile_cluster : public simulated_cluster {
 public:
  explicit fragile_cluster(replication_pattern pattern = replication_pattern::leader_follower,
                           std::size_t node_count = 3, std::uint32_t partitions = 1)
      : simulated_cluster({.nodes = node_count,
                           .timing = *timing::profile("lan"),
                           .restart_delay = 1s,
                           .partitions = partitions,
                           .replication = pattern},
                          app_factory{make_fragile_app}) {
    allow_failure("aborts, because");
    advance(10s);
  }

  std::size_t crash_count() { return world().timeline().count("aborts, because"); }
  sim::node& follower() { return node(leader() == "a" ? "b" : "a"); }

  /// Sends `request` through the next node in turn. The client gives up after the request timeout.
  void repeat(const provocation& request) {
    request.run(node(nodes()[++sent_count_ % nodes().size()]), 5s);
    advance(500ms);
  }
  /// Crashes a node with a request, and waits until the cluster has recovered.
  void crash(const std::string& key, const std::string& user = "ann") {
    provocation{.key = key, .bug = Bug::DIVISION, .user = user}.run(follower());
    advance(5s);
  }
  /// Returns true if a harmless request is parked. Any other failure fails the test.
  bool is_parked(const std::string& key, const std::string& user = "ann", const char* entry = "c") {
    const auto result = provocation{.key = key, .user = user}.run(node(entry));
    const bool parked = result.reason == message::Reason::PARKED;
    EXPECT_EQ(result.kind, parked ? outcome_kind::rejected : outcome_kind::done) << result.text;
    return parked;
  }

 private:
  std::size_t sent_count_ = 0;
};

void expect_bounded_crashes(replication_pattern pattern, provocation request) {
  for (const bool has_own_keys : {false, true}) {
    fragile_cluster cluster{pattern};
    for (int i = 0; i < 24 && cluster.now() < 68s; ++i) {
      if (has_own_keys) request.key = std::to_string(i);
      cluster.repeat(request);
    }
    cluster.advance(12s);
    EXPECT_EQ(cluster.crash_count(), has_own_keys ? 2u : 1u)
        << "pattern " << static_cast<int>(pattern) << ", receiver " << static_cast<int>(request.to)
        << ", bug " << static_cast<int>(request.bug) << ", place "
        << static_cast<int>(request.place);
  }
}

TEST(PoisonRequests, EndOneNodeForOneKeyAndTwoForOneCaller) {
  using enum replication_pattern;
  for (const auto bug : {Bug::DIVISION, Bug::LOOP}) {
    for (const auto pattern : {leader_follower, leader_leader, leaderless})
      for (const auto to : {receiver::entity, receiver::record})
        expect_bounded_crashes(pattern, {.to = to, .bug = bug});
    expect_bounded_crashes(leader_follower, {.to = receiver::singleton, .bug = bug});
  }
}

// A request that has waited for a failover may start just before the client's next one.
TEST(PoisonRequests, DoNotHangAThirdNodeSoonAfterTheSecond) {
  fragile_cluster cluster{replication_pattern::leader_leader};
  provocation{.key = "x", .bug = Bug::DIVISION}.run(cluster.node("a"));
  cluster.advance(5s);

  (void)provocation{.key = "y", .bug = Bug::LOOP}.send(cluster.node("b"));
  cluster.advance(600ms);
  const auto third = provocation{.key = "z", .bug = Bug::LOOP}.run(cluster.node("c"), 5s);
  EXPECT_EQ(third.reason, message::Reason::OVERLOADED) << third.text;
  EXPECT_FALSE(cluster.is_parked("z", "bob"));
  cluster.advance(15s);
  EXPECT_EQ(cluster.crash_count(), 2u);
}

TEST(PoisonRequests, DoNotHangARestartedNodeWhileItsOnlyPeerIsBlocked) {
  fragile_cluster cluster{replication_pattern::leader_leader, 2};
  (void)provocation{.key = "x", .bug = Bug::LOOP}.send(cluster.node("b"));
  cluster.advance(5s);
  (void)provocation{.key = "y", .bug = Bug::LOOP}.send(cluster.node("a"));
  cluster.advance(7s);
  (void)provocation{.key = "z", .bug = Bug::LOOP}.send(cluster.node("b"));
  cluster.advance(20s);
  EXPECT_EQ(cluster.crash_count(), 2u);
}

TEST(PoisonRequests, AreBlamedForAllCodeThatTheyStart) {
  constexpr auto pattern = replication_pattern::leader_follower;
  for (const auto place : {Place::JOB, Place::JOB_CALLBACK, Place::TIMER, Place::CALL_CALLBACK})
    expect_bounded_crashes(pattern, {.to = receiver::singleton, .bug = Bug::ABORT, .place = place});
  expect_bounded_crashes(pattern, {.to = receiver::caf_actor, .bug = Bug::ABORT});
  expect_bounded_crashes(pattern,
                         {.to = receiver::record, .bug = Bug::ABORT, .place = Place::KEY_FUNCTION});
}

TEST(PoisonRequests, ParkTheKeyThenTheCallerThenEverybody) {
  fragile_cluster cluster;
  cluster.crash("x");
  EXPECT_TRUE(cluster.is_parked("x", "bob"));
  EXPECT_FALSE(cluster.is_parked("y"));
  cluster.crash("y");
  EXPECT_TRUE(cluster.is_parked("z"));
  EXPECT_FALSE(cluster.is_parked("z", "bob"));
  cluster.crash("z", "bob");
  EXPECT_TRUE(cluster.is_parked("w", "eve"));
  EXPECT_EQ(provocation{receiver::record}.run(cluster.follower()).kind, outcome_kind::done);
  cluster.advance(62s);
  EXPECT_FALSE(cluster.is_parked("w", "bob"));
  cluster.advance(30s);
  cluster.crash("x");
  EXPECT_FALSE(cluster.is_parked("w", "eve")) << "that key says nothing new about the others";
  cluster.crash("v");
  EXPECT_TRUE(cluster.is_parked("w", "eve")) << "the earlier crashes still count";
}

TEST(PoisonRequests, SpareTheirBatchAndTheRetriesOfCommittedRequests) {
  fragile_cluster cluster;
  auto& entry = cluster.follower();
  const auto leader = cluster.leader();
  const provocation committed{.key = "7", .idempotency_key = 1};
  ASSERT_EQ(committed.run(entry).kind, outcome_kind::done);
  std::vector<call_result<Runs>> calls;
  for (int i = 0; i < 12; ++i)
    calls.push_back(
        provocation{.key = std::to_string(i), .bug = i == 7 ? Bug::ABORT : Bug::NONE}.send(entry));
  cluster.advance(4s);
  EXPECT_EQ(cluster.crash_count(), 1u);
  EXPECT_EQ(std::ranges::count_if(calls, [](const auto& each) { return each.done(); }), 11);
  EXPECT_THAT(calls[7].error_message(),
              HasSubstr("Provoke to vase of shop has crashed node " + leader));
  EXPECT_EQ(committed.run(entry).kind, outcome_kind::done);
  EXPECT_TRUE(cluster.is_parked("7"));
}

// The handlers are parallel. A burst makes the requests wait, and so run ahead of their turn.
TEST(PoisonRequests, DoNotRunAheadOfTheirTurnOnceTheyAreParked) {
  fragile_cluster cluster;
  // Parks the handler for eve. A key that has crashed would not run ahead in any case.
  for (const auto* key : {"x", "y"}) cluster.crash(key, "eve");
  const auto count_before = cluster.world().coverage().count(coverage_point::speculation_committed);
  std::vector<call_result<Runs>> calls;
  auto& entry = cluster.follower();
  for (int i = 0; i < 200; ++i) {
    const auto bug = i >= 150 && i % 2 == 0 ? Bug::ABORT : Bug::NONE;
    // A wave takes the requests of one user first, so each other request has a user of its own.
    const auto user = bug == Bug::ABORT ? "eve" : "user " + std::to_string(i);
    calls.push_back(provocation{.key = std::to_string(i), .bug = bug, .user = user}.send(entry));
  }
  cluster.advance(4s);
  EXPECT_GT(cluster.world().coverage().count(coverage_point::speculation_committed), count_before);
  EXPECT_EQ(std::ranges::count_if(calls, [](const auto& each) { return each.done(); }), 175);
  EXPECT_EQ(cluster.crash_count(), 2u);
}

TEST(PoisonRequests, ForAllPartitionsEndOneNode) {
  fragile_cluster cluster{replication_pattern::leader_follower, 3, 6};
  const auto survey = [&](const std::string& entry, Bug bug) {
    return cluster.client_at(entry)
        .call<Survey, Runs>(service_ref{"shop"}, [bug](auto out) { out.setInHandler(bug); })
        .wait();
  };
  for (const auto& entry : cluster.nodes()) {
    (void)survey(entry, Bug::LOOP);
    cluster.advance(15s);
  }
  EXPECT_EQ(cluster.crash_count(), 1u);
  EXPECT_EQ(survey("a", Bug::NONE).reply().getCount(), 6);
}

TEST(PoisonRequests, StayParkedOnNodesThatWereDownOrRestart) {
  fragile_cluster cluster{replication_pattern::leader_leader, 5};
  cluster.node("c").kill();
  provocation{.bug = Bug::ABORT}.run(cluster.node("a"));
  cluster.network().isolate({"a"});
  cluster.advance(1s);
  for (const auto* each : {"b", "d", "e", "c"}) cluster.node(each).restart();
  cluster.advance(5s);
  EXPECT_TRUE(cluster.is_parked("x"));
}

TEST(PoisonRequests, AreReportedFromTheFileIfTheAnnouncementIsLost) {
  fragile_cluster cluster{replication_pattern::leader_leader};
  cluster.network().isolate_for({"a"}, 500ms);
  provocation{.bug = Bug::ABORT}.run(cluster.node("a"));
  EXPECT_FALSE(cluster.is_parked("x"));
  cluster.advance(2s);
  EXPECT_TRUE(cluster.is_parked("x"));
}

TEST(PoisonRequests, AreResumedAlsoOnANodeThatWasDown) {
  fragile_cluster cluster{replication_pattern::leader_leader};
  cluster.crash("x");
  cluster.node("c").kill();
  resume_parked(cluster.node("a"));
  cluster.advance(1s);
  cluster.node("c").start();
  cluster.advance(5s);
  for (const auto* entry : {"a", "b", "c"}) EXPECT_FALSE(cluster.is_parked("x", "ann", entry));
}

TEST(PoisonRequests, AreNotBlamedForAKill) {
  fragile_cluster cluster{replication_pattern::leader_leader};
  (void)provocation{.bug = Bug::LOOP}.send(cluster.node("a"));
  cluster.advance(3s);
  cluster.node("a").kill();
  cluster.node("a").start();
  cluster.advance(10s);
  EXPECT_FALSE(cluster.is_parked("x"));
}

TEST(PoisonRequests, AreNamedInTheStatusWhileTheyHangAndAfterwards) {
  fragile_cluster cluster;
  simulated_console console{cluster.world(), simulated_config("shop")};
  const auto leader = cluster.leader();
  auto& entry = cluster.follower();
  const auto sent_at = cluster.now();
  (void)provocation{.bug = Bug::LOOP}.send(entry);
  cluster.advance(750ms);
  EXPECT_THAT(console.status(),
              testing::StartsWith(
                  "unavailable: the handler Provoke to vase of shop is blocking the leader " +
                  leader + " with the key \"x\""));
  EXPECT_FALSE(console.finds(finding_code::node_silent));
  while (provocation{.key = "y"}.run(entry).kind != outcome_kind::done)
    ASSERT_LT(cluster.now() - sent_at, 13s);
  EXPECT_LT(cluster.now() - sent_at, 13s);
  cluster.advance(15s);
  EXPECT_EQ(console.verdict().reason,
            "the handler Provoke to vase of shop has crashed node " + leader +
                " with the key \"x\" (it did not return), and is parked for that key");
  cluster.advance(1min);
  EXPECT_EQ(console.verdict().code, finding_code::ok);
}

}  // namespace
}  // namespace understudy::fragile
