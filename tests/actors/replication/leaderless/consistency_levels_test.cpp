// Tests the guarantees of each choice of R and W, session tokens, and client-side coordination.
#include "tests/actors/replication/leaderless/cluster_fixture.hpp"

namespace understudy::leaderless {
namespace {

using namespace std::chrono_literals;

const read_policy local_reads{read_policy::kind::local};
const read_policy quorum_reads{read_policy::kind::quorum};
const read_policy all_reads{read_policy::kind::all};

TEST(LeaderlessLevels, EveryNodeAcceptsRequestsWithOrWithoutAReplica) {
  for (const std::size_t nodes : {3u, 5u}) {
    simulated_cluster cluster{leaderless_options(nodes), record_counter_service};
    std::int64_t total = 0;
    for (const auto& node : cluster.nodes()) EXPECT_EQ(add(cluster, node, "x"), ++total);
    for (const auto& node : cluster.nodes()) EXPECT_EQ(get(cluster, node, "x"), total);
    EXPECT_THAT(cluster.members(), testing::ElementsAre("a", "b", "c"));
    EXPECT_TRUE(converges(cluster));
  }
}

TEST(LeaderlessLevels, EachPatternRefusesTheOptionsThatItCannotKeep) {
  using enum replication_pattern;
  const submit_options linearizable{.reads = {read_policy::kind::linearizable}};
  const std::pair<replication_pattern, std::vector<submit_options>> refused[]{
      {leaderless, {linearizable, {.if_match = 7}, {.reads = {.min_index = {1}}}}},
      {leader_leader,
       {linearizable, {.if_match = 7}, {.reads = quorum_reads}, {.reads = all_reads}}},
      {leader_follower, {{.reads = all_reads}, {.reads = {.min_vector = {0, 0, 1}}}}}};
  for (const auto& [pattern, choices] : refused) {
    simulated_cluster cluster{{.seed = test_seed(), .replication = pattern},
                              record_counter_service};
    cluster.advance(3s);
    const service_ref through_gateway{record_counter_service().name()};
    for (const auto& options : choices)
      for (const auto& call : {begin_add(cluster, "a", "x", options),
                               cluster.client_at("a").call<counter::Add, counter::Total>(
                                   through_gateway, [](auto) {}, options)})
        EXPECT_EQ(call.wait().state()->result().reason, message::Reason::MALFORMED)
            << traits_of(pattern).name << ", choice " << &options - choices.data();
  }
}

TEST(LeaderlessLevels, EveryNodeServesEveryPartition) {
  auto options = leaderless_options(5);
  options.partitions = 4;
  simulated_cluster cluster{options, kv::make_service};
  for (const auto* key : {"k1", "k2", "k3", "k4", "k5", "k6"}) {
    EXPECT_EQ(run_command(cluster, "a", {"SET", key, "7"}), "OK");
    EXPECT_EQ(run_command(cluster, "e", {"INCR", key}), "8");
    EXPECT_EQ(run_command(cluster, "b", {"GET", key}), "8");
    EXPECT_EQ(run_command(cluster, "d", {"DEL", key}), "1");
    EXPECT_EQ(run_command(cluster, "c", {"GET", key}), "nil");
  }
  EXPECT_TRUE(converges(cluster));
}

TEST(LeaderlessLevels, ALoneReplicaOfAnAsyncServiceAcceptsWritesAlsoAfterARestart) {
  auto cluster =
      make_cluster(leaderless_options(4), record_counter_service, acknowledgement::async);
  ASSERT_TRUE(wait_until_serving(cluster));
  for (const auto* node : {"a", "b"}) cluster.node(node).crash();
  EXPECT_EQ(add(cluster, "c", "x"), 1);
  cluster.node("c").restart();
  EXPECT_EQ(add(cluster, "c", "x"), 2);
  EXPECT_EQ(add(cluster, "d", "x"), 3);
  EXPECT_EQ(get(cluster, "d", "x"), 3);
  EXPECT_EQ(outcome_of(cluster, begin_get(cluster, "c", "x", quorum_reads)),
            "rejected: 2 of 3 replicas needed, 1 reachable");
  for (const auto* node : {"a", "b"}) cluster.node(node).start();
  ASSERT_TRUE(wait_until_serving(cluster));
  ASSERT_TRUE(converges(cluster));
  EXPECT_EQ(get(cluster, "a", "x"), 3);
}

TEST(LeaderlessLevels, BothSidesOfAPartitionAcceptAsyncWritesAndConverge) {
  auto cluster =
      make_cluster(leaderless_options(5), record_counter_service, acknowledgement::async);
  ASSERT_TRUE(wait_until_serving(cluster));
  cluster.network().split({"a", "b", "d"}, {"c", "e"});
  for (const auto* node : {"a", "b", "c"}) add(cluster, node, "x");
  cluster.advance(1s);
  for (const auto& node : cluster.nodes()) add(cluster, node, "x");
  EXPECT_EQ(get(cluster, "e", "x"), 3);
  cluster.network().heal();
  ASSERT_TRUE(converges(cluster));
  for (const auto& node : cluster.nodes()) EXPECT_EQ(get(cluster, node, "x"), 8);
}

TEST(LeaderlessLevels, TheFirstRequestOfAClientCanLowerBothLevels) {
  simulated_cluster cluster{leaderless_options(4), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  for (const auto* node : {"a", "b"}) cluster.node(node).crash();
  cluster.advance(1s);
  EXPECT_EQ(add(cluster, "c", "x", one_replica), 1);
  EXPECT_EQ(add(cluster, "d", "x", one_replica), 2);
  const std::string too_few = "rejected: 2 of 3 replicas needed, 1 reachable";
  for (const auto* node : {"c", "d"}) {
    EXPECT_EQ(get(cluster, node, "x", local_reads), 2);
    EXPECT_EQ(outcome_of(cluster, begin_get(cluster, node, "x")), too_few);
    EXPECT_EQ(outcome_of(cluster, begin_add(cluster, node, "x", {.reads = local_reads})), too_few);
    EXPECT_EQ(
        outcome_of(cluster, begin_add(cluster, node, "x", {.acknowledge = acknowledgement::async})),
        too_few + ", for the read quorum; to write at one replica, also set reads to local");
  }
}

TEST(LeaderlessLevels, ReadLevelAllSeesAWriteThatOnlyOneReplicaHas) {
  auto cluster =
      make_cluster(leaderless_options(3), record_counter_service, acknowledgement::async);
  ASSERT_TRUE(wait_until_serving(cluster));
  for (const auto* node : {"b", "c"}) cluster.network().clog("a", node, 50ms);
  add(cluster, "a", "x");
  EXPECT_EQ(get(cluster, "b", "x"), 0);
  const auto read = begin_get(cluster, "b", "x", all_reads);
  EXPECT_EQ(add(cluster, "c", "x", {.reads = all_reads}), 2);
  EXPECT_GE(value_of(cluster, read), 1);
}

TEST(LeaderlessLevels, AQuorumRequestSeesAWriteThatTheLocalReplicaHasMissed) {
  simulated_cluster cluster{leaderless_options(3), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  EXPECT_EQ(get(cluster, "c", "x"), 0);
  cluster.network().split({"a"}, {"c"});
  for (int i = 1; i < 40; i += 2) {
    EXPECT_EQ(add(cluster, "a", "x"), i);
    EXPECT_EQ(get(cluster, "c", "x"), i);
    EXPECT_EQ(add(cluster, "c", "x"), i + 1);
    cluster.advance(50ms);
  }
}

// If the read returned early and node a then failed, a later read could go back.
TEST(LeaderlessLevels, AQuorumReadWaitsUntilAMajorityHasStoredTheVersion) {
  simulated_cluster cluster{leaderless_options(3), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  for (const auto* node : {"b", "c"}) cluster.node(node).disk().hang();
  add(cluster, "a", "x", one_replica);
  const auto read = begin_get(cluster, "a", "x");
  cluster.advance(200ms);
  EXPECT_FALSE(read.completed());
  cluster.node("b").disk().unhang();
  EXPECT_EQ(value_of(cluster, read), 1);
}

TEST(LeaderlessLevels, AReadWhoseVersionNeverReachesAMajorityIsRejected) {
  simulated_cluster cluster{leaderless_options(3), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  for (const auto* node : {"b", "c"}) cluster.node(node).disk().hang();
  add(cluster, "a", "x", one_replica);
  // The client does not declare the request as read-only, and retries the request several times.
  const auto read = cluster.client_at("a").call<counter::Get, counter::Total>(
      [](counter::Get::Builder request) { request.setName("x"); });
  EXPECT_EQ(outcome_of(cluster, read),
            "rejected: too few replicas have stored the data that the request read");
}

TEST(LeaderlessLevels, TooFewReachableReplicasGiveARejectionWithTheNumbers) {
  simulated_cluster cluster{leaderless_options(3), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  cluster.network().isolate({"a"});
  EXPECT_EQ(outcome_of(cluster, begin_add(cluster, "a", "x")),
            "rejected: 2 of 3 replicas needed, 1 reachable");
  EXPECT_EQ(
      outcome_of(cluster, begin_add(cluster, "b", "x", {.acknowledge = acknowledgement::all})),
      "rejected: 3 of 3 replicas needed, 2 reachable");
  EXPECT_EQ(outcome_of(cluster, begin_get(cluster, "b", "x", all_reads)),
            "rejected: 3 of 3 replicas needed, 2 reachable");
  EXPECT_EQ(add(cluster, "b", "x"), 1);
  cluster.network().heal();
  cluster.advance(1s);
  for (const auto& node : cluster.nodes()) EXPECT_EQ(get(cluster, node, "x", all_reads), 1);
}

TEST(LeaderlessLevels, TooFewAcknowledgementsGiveAnUnknownOutcomeWithTheNumbers) {
  simulated_cluster cluster{leaderless_options(3), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  cluster.node("c").disk().hang();
  EXPECT_THAT(
      outcome_of(cluster, begin_add(cluster, "a", "x", {.acknowledge = acknowledgement::all})),
      testing::MatchesRegex("unknown: .*2 of 3 replicas have stored the write"));
  EXPECT_EQ(get(cluster, "b", "x"), 1);
}

TEST(LeaderlessSessions, ALocalReadWithATokenSeesTheWriteOfAnotherNode) {
  simulated_cluster cluster{leaderless_options(3), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  for (const auto* node : {"a", "b"}) cluster.network().clog(node, "c", 300ms);
  const auto write = finish(cluster, begin_add(cluster, "a", "x"));
  EXPECT_EQ(get(cluster, "c", "x", local_reads), 0);
  EXPECT_EQ(get(cluster, "c", "x", {.mode = local_reads.mode, .min_vector = write.session_token()}),
            1);
  cluster.advance(2s);
  EXPECT_EQ(finish(cluster, begin_get(cluster, "a", "x")).session_token(), "")
      << "a write that all replicas have stored needs no token";
}

TEST(LeaderlessSessions, ATokenForWritesThatNoReplicaHasIsRejected) {
  simulated_cluster other{leaderless_options(3, 1), record_counter_service};
  simulated_cluster cluster{leaderless_options(3, 2), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  ASSERT_TRUE(wait_until_serving(other));
  const auto token = finish(other, begin_add(other, "a", "x")).session_token();
  ASSERT_NE(token, "");
  for (const auto mode : {local_reads.mode, quorum_reads.mode})
    EXPECT_EQ(
        outcome_of(cluster, begin_get(cluster, "c", "x", {.mode = mode, .min_vector = token})),
        "rejected: no reachable replica has all writes that this client has seen");
}

/// Returns the latency of a quorum write at a node without a replica, if each hop takes 10 ms.
duration forwarded_write_latency(bool clients_coordinate) {
  auto options = leaderless_options(4);
  options.clients_coordinate = clients_coordinate;
  simulated_cluster cluster{options, record_counter_service};
  cluster.network().set_delay(10ms, 10ms);
  EXPECT_TRUE(wait_until_serving(cluster));
  add(cluster, "d", "x");
  cluster.advance(1s);
  const auto begin = cluster.now();
  add(cluster, "d", "x");
  return cluster.now() - begin;
}

TEST(LeaderlessClientCoordinator, SavesOneHop) {
  const auto saved = forwarded_write_latency(false) - forwarded_write_latency(true);
  EXPECT_NEAR(static_cast<double>(saved / 1ms), 10, 3);
}

TEST(LeaderlessClientCoordinator, RepeatsTheReplyOfAnOldIdempotencyKeyWithoutDelay) {
  auto options = leaderless_options(3);
  options.clients_coordinate = true;
  simulated_cluster cluster{options, record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  EXPECT_EQ(add(cluster, "a", "x", {.idempotency_key = 7}), 1);
  cluster.advance(1s);
  const auto retry = begin_add(cluster, "b", "x", {.idempotency_key = 7});
  EXPECT_TRUE(cluster.advance_until([&] { return retry.done(); }, 50ms));
}

TEST(LeaderlessClientCoordinator, WaitsForTheWriteQuorum) {
  auto options = leaderless_options(4);
  options.clients_coordinate = true;
  simulated_cluster cluster{options, record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  for (const auto* node : {"b", "c"}) cluster.node(node).disk().hang();
  EXPECT_THAT(outcome_of(cluster, begin_add(cluster, "d", "x")),
              testing::MatchesRegex("unknown: .*1 of 2 replicas have stored the write"));
  const auto write = begin_add(cluster, "d", "x");
  cluster.advance(100ms);
  EXPECT_FALSE(write.completed());
  cluster.node("c").disk().unhang();
  EXPECT_TRUE(cluster.advance_until([&] { return write.done(); }, 50ms));
}

}  // namespace
}  // namespace understudy::leaderless
