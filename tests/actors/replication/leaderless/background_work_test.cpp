// Tests periodic tasks, expiry under wrong clocks, and the traffic between replicas.
#include "tests/actors/replication/leaderless/cluster_fixture.hpp"

#include <map>

#include "messages/cluster.capnp.h"
#include "messages/link.capnp.h"
#include "messages/multi_writer.capnp.h"

namespace understudy::leaderless {
namespace {

using namespace std::chrono_literals;

/// Returns the counter service with a task that increments the counter "ticks" every 100 ms.
service ticking_service() {
  auto ticking = record_counter_service();
  ticking.every(100ms, [](records<counter::Total>& totals) {
    totals["ticks"].edit().setValue(totals["ticks"].read().getValue() + 1);
  });
  return ticking;
}

/// Returns the number of task runs that `node` sees during the next second.
std::int64_t ticks_per_second(simulated_cluster& cluster, const std::string& node) {
  const auto before = get(cluster, node, "ticks", {read_policy::kind::local});
  cluster.advance(1s);
  return get(cluster, node, "ticks", {read_policy::kind::local}) - before;
}

TEST(LeaderlessPeriodicTasks, RunOnOneReplicaAndNeedTheLevelsOfTheService) {
  const auto about_ten = testing::AllOf(testing::Ge(9), testing::Le(11));
  for (const auto acknowledge : {acknowledgement::quorum, acknowledgement::async}) {
    auto cluster = make_cluster(leaderless_options(3), ticking_service, acknowledge);
    ASSERT_TRUE(wait_until_serving(cluster));
    cluster.advance(1s);
    EXPECT_THAT(ticks_per_second(cluster, "c"), about_ten);
    cluster.network().isolate({"a"});
    cluster.advance(1s);
    EXPECT_THAT(ticks_per_second(cluster, "c"), about_ten);
    if (acknowledge == acknowledgement::quorum)
      EXPECT_EQ(ticks_per_second(cluster, "a"), 0);
    else
      EXPECT_THAT(ticks_per_second(cluster, "a"), about_ten);
  }
}

/// Boots each node in turn with a clock that is two days ahead, and connects the node three seconds
/// later. Expects that all keys with a lifetime of one hour survive, and then expire on time.
void expect_keys_to_survive_a_wrong_clock(const cluster_options& options,
                                          acknowledgement acknowledge) {
  auto cluster = make_cluster(options, kv::make_service, acknowledge);
  ASSERT_TRUE(wait_until_serving(cluster));
  for (int i = 0; i < 20; ++i)
    ASSERT_EQ(run_command(cluster, "a", {"SET", std::to_string(i), "1", "EX", "3600"}), "OK");
  for (const auto& node : cluster.nodes()) {
    ASSERT_TRUE(converges(cluster));
    cluster.node(node).kill();
    cluster.network().isolate({node});
    cluster.node(node).clock().jump(48h);
    cluster.node(node).start();
    cluster.advance(3s);
    cluster.network().heal();
    cluster.advance(2s);
    for (const auto& each : cluster.nodes())
      EXPECT_EQ(run_command(cluster, each, {"DBSIZE"}), "20") << node << " had the wrong clock";
    cluster.node(node).clock().jump(-48h);
    cluster.advance(1s);  // The corrected clock must not form a majority with the next wrong clock.
  }
  for (const auto& node : cluster.nodes()) cluster.node(node).clock().jump(2h);
  cluster.advance(3s);
  EXPECT_EQ(run_command(cluster, "a", {"DBSIZE"}), "0");
  if (acknowledge != acknowledgement::async) return;
  // No peer can have renewed a key that only node a has, so only the rule for clocks protects it.
  cluster.node("a").kill();
  cluster.network().isolate({"a"});
  cluster.node("a").start();
  cluster.advance(3s);
  ASSERT_EQ(run_command(cluster, "a", {"SET", "own", "1", "EX", "3600"}), "OK");
  cluster.node("a").clock().jump(48h);
  cluster.advance(15s);
  EXPECT_EQ(run_command(cluster, "a", {"DBSIZE"}), "1");
}

TEST(LeaderlessExpiry, OneWrongClockErasesNothingWithQuorums) {
  expect_keys_to_survive_a_wrong_clock(leaderless_options(3), acknowledgement::quorum);
}

TEST(LeaderlessExpiry, OneWrongClockErasesNothingWithAsyncWrites) {
  expect_keys_to_survive_a_wrong_clock(leaderless_options(3), acknowledgement::async);
}

TEST(LeaderlessExpiry, OneWrongClockErasesNothingWithLeaderLeaderReplication) {
  expect_keys_to_survive_a_wrong_clock(
      {.seed = test_seed(), .replication = replication_pattern::leader_leader},
      acknowledgement::async);
}

TEST(LeaderlessExpiry, KeysExpireOnTimeAfterAllClocksWereCorrected) {
  simulated_cluster cluster{leaderless_options(3), kv::make_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  const auto jump_all_clocks = [&](std::chrono::milliseconds offset) {
    for (const auto& node : cluster.nodes()) cluster.node(node).clock().jump(offset);
    cluster.advance(11s);
  };
  jump_all_clocks(1h);
  EXPECT_EQ(run_command(cluster, "a", {"SET", "other", "1"}), "OK");
  jump_all_clocks(-1h);
  EXPECT_EQ(run_command(cluster, "a", {"SET", "k", "1", "PX", "1000"}), "OK");
  EXPECT_EQ(run_command(cluster, "a", {"GET", "k"}), "1");
  cluster.advance(2s);
  EXPECT_EQ(run_command(cluster, "a", {"GET", "k"}), "nil");
}

/// Returns a service that replies to a small write with 100 KB of text.
service verbose_service() {
  service verbose{"verbose"};
  verbose.on<counter::Add, counter::Get>(
      [](counter::Add::Reader request) { return request.getName(); },
      [](record<counter::Total>& total, counter::Add::Reader, counter::Get::Builder reply) {
        total.edit().setValue(1);
        reply.setName(std::string(100'000, 'r'));
      });
  return verbose;
}

TEST(LeaderlessTraffic, ALargeReplyIsNotReplicated) {
  simulated_cluster cluster{leaderless_options(3), verbose_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  std::size_t bytes = 0;
  cluster.network().set_observer([&](const sim::frame_event& sent) { bytes += sent.bytes; });
  const auto call =
      finish(cluster, cluster.client_at("a").call_any<counter::Get>(add_request("x")));
  EXPECT_TRUE(converges(cluster));
  cluster.network().set_observer({});
  EXPECT_EQ(call.reply().getName().size(), 100'000u);
  EXPECT_LT(bytes, 20'000u);
}

TEST(LeaderlessTraffic, TheExpiryTaskOfAnIdlePartitionStartsNoReadQuorum) {
  auto options = leaderless_options(3);
  options.timing = *timing::profile("lan");
  simulated_cluster cluster{options, kv::make_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  ASSERT_EQ(run_command(cluster, "a", {"SET", "k", "1", "EX", "35"}), "OK");
  cluster.advance(10s);
  int statuses = 0;
  cluster.network().set_observer([&](const sim::frame_event& sent) {
    if (sent.type == capnp::typeId<message::SyncStatus>()) ++statuses;
  });
  cluster.advance(20s);
  cluster.network().set_observer({});
  EXPECT_LE(statuses, 300) << "heartbeats need 120, and read quorums would need 800";
  cluster.advance(15s);
  EXPECT_EQ(run_command(cluster, "a", {"DBSIZE"}), "0");
}

TEST(LeaderlessTraffic, AnIdleClusterWritesNothingAndSendsOnlyHeartbeats) {
  simulated_cluster cluster{leaderless_options(5), record_counter_service};
  for (const auto& node : cluster.nodes()) add(cluster, node, "x");
  cluster.advance(5s);
  const auto disk_operations = [&] {
    std::uint64_t sum = 0;
    for (const auto& node : cluster.nodes())
      sum += cluster.node(node).disk().stats().writes + cluster.node(node).disk().stats().syncs;
    return sum;
  };
  const auto before = disk_operations();
  std::map<std::uint64_t, int> frames;
  cluster.network().set_observer([&](const sim::frame_event& sent) {
    if (sent.receiver != replica_key(metadata_group_name)) ++frames[sent.type];
  });
  cluster.advance(20s);
  cluster.network().set_observer({});
  EXPECT_EQ(disk_operations(), before);
  EXPECT_GT(frames[capnp::typeId<message::Heartbeat>()], 0);
  // Each of the six links between replicas carries three statuses per heartbeat timeout (400 ms).
  EXPECT_LE(frames[capnp::typeId<message::SyncStatus>()], 6 * (20'000 / 133 + 1));
  // The controller asks each of the four other nodes for its room once per second.
  EXPECT_LE(frames[capnp::typeId<message::NodeRoom>()], 4 * 21);
  EXPECT_EQ(frames.size(), 4u);
}

}  // namespace
}  // namespace understudy::leaderless
