// Tests the memory limit in the simulated cluster, with the same tests for each replication
// pattern.
#include "runtime/node/context.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "tests/actors/entity/courier_cluster.hpp"

#include "messages/snapshot.capnp.h"

namespace courier {
namespace {

using namespace std::chrono_literals;

/// A cluster whose sinks are records of about 500 bytes.
class limited_cluster : public courier_cluster {
 public:
  using courier_cluster::courier_cluster;

  static us::ref<sink> sink_at(int number) {
    return us::ref<sink>{std::to_string(number) + std::string(450, '.')};
  }
  /// Creates or overwrites a sink, and returns the error message, or an empty string.
  std::string add(int number, const std::string& at = "a") {
    const auto call =
        client_at(at).call<Add>(sink_at(number), [](auto add) { add.setAmount(1); }).wait();
    return call.done() ? "" : call.error_message();
  }
  bool erase(int number) { return client_at("a").call<Erase>(sink_at(number)).wait().done(); }
  void fill(int count) {
    for (int i = 0; i < count; ++i) ASSERT_EQ(add(i), "");
  }
  /// Creates sinks from `first` on, and returns the number of the first sink that is rejected.
  int fill_until_rejected(int first = 0) {
    for (; first < 100 && add(first).empty(); ++first) advance(300ms);
    return first;
  }
  void limit(const std::vector<std::string>& names, std::optional<std::uint64_t> record_bytes) {
    for (const auto& name : names) {
      limit_memory(node(name), record_bytes);
      (void)node(name).context()->memory->poll();  // Does not wait for the next heartbeat.
    }
    advance(1s);
  }
};

class MemoryLimit : public testing::TestWithParam<us::replication_pattern> {
 protected:
  limited_cluster cluster{{.seed = us::test_seed(), .replication = GetParam()}};
};

TEST_P(MemoryLimit, RejectsOnlyWritesThatAddData) {
  cluster.fill(3);
  for (const auto& name : cluster.nodes()) limit_memory(cluster.node(name), 0);
  cluster.advance(1s);
  EXPECT_THAT(cluster.add(3), HasSubstr("does not fit into the memory limit"));
  EXPECT_FALSE(cluster.client_at("a").read(cluster.sink_at(3)).wait().exists());
  EXPECT_EQ(cluster.add(0), "");
  EXPECT_EQ(cluster.client_at("a").read(cluster.sink_at(0)).wait().reply().getCount(), 2u);
  EXPECT_TRUE(cluster.erase(1));
  EXPECT_TRUE(cluster.has_logged("a has reached its memory limit"));
  cluster.run_liveness_phase();
}

TEST_P(MemoryLimit, AcceptsWritesAgainAfterDeletes) {
  cluster.limit(cluster.nodes(), 5000);
  const auto count = cluster.fill_until_rejected();
  EXPECT_THAT(count, testing::AllOf(testing::Gt(5), testing::Lt(15)));
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(cluster.erase(i));
  cluster.advance(1s);
  EXPECT_EQ(cluster.add(count), "");
}

// redis/redis#3865: a replica with less memory silently stops replicating.
TEST_P(MemoryLimit, OfASmallerPeerAppliesEvenWhileThePeerIsDown) {
  const std::string small = cluster.leader() == "c" ? "b" : "c";
  cluster.limit(cluster.nodes(), 1u << 30);
  cluster.limit({small}, 5000);
  cluster.node(small).kill();
  cluster.advance(3s);
  const auto count = cluster.fill_until_rejected();
  EXPECT_THAT(count, testing::AllOf(testing::Gt(5), testing::Lt(15)));
  EXPECT_THAT(cluster.add(count), HasSubstr("memory limit of node " + small));
  cluster.node(small).start();
  cluster.run_liveness_phase();
}

TEST_P(MemoryLimit, OfAnEqualPeerAppliesOnlyWhileThePeerRuns) {
  const std::string full = cluster.leader() == "c" ? "b" : "c";
  cluster.limit(cluster.nodes(), 1u << 20);
  cluster.limit({full}, 0);
  EXPECT_THAT(cluster.add(0), HasSubstr("memory limit of node " + full));
  cluster.node(full).kill();
  cluster.advance(3s);
  EXPECT_EQ(cluster.add(0), "");
}

TEST_P(MemoryLimit, DelaysMessagesAndTimersButLosesNone) {
  cluster.fill(20);
  ASSERT_TRUE(cluster.arm("alarm", 3000).done());
  cluster.advance(1s);
  ASSERT_TRUE(cluster.emit("from", std::string(450, 't')).done());
  cluster.limit(cluster.nodes(), 0);
  cluster.advance(10s);
  EXPECT_TRUE(cluster.has_logged("messages of courier are waiting"));
  EXPECT_EQ(cluster.state<source>("from").getAnswered(), 0u);
  cluster.limit(cluster.nodes(), std::nullopt);
  cluster.run_liveness_phase();
  EXPECT_GE(cluster.state<source>("from").getAnswered(), 1u);
  EXPECT_EQ(cluster.state<source>("from").getRejected(), 0u);
  EXPECT_EQ(cluster.state<source>("alarm").getRings(), 1u);
  EXPECT_EQ(cluster.dead_letter_count(), 0u);
}

TEST_P(MemoryLimit, RejectsTheImportOfRecords) {
  cluster.limit(cluster.nodes(), 0);
  const auto call = cluster.client_at("a").call<us::message::ImportRecords, capnp::AnyPointer>(
      [](auto request) { request.setBegin(); });
  EXPECT_THAT(call.wait().error_message(), HasSubstr("memory limit"));
}

INSTANTIATE_TEST_SUITE_P(Patterns, MemoryLimit,
                         testing::Values(us::replication_pattern::leader_follower,
                                         us::replication_pattern::leader_leader,
                                         us::replication_pattern::leaderless));

TEST(MemoryLimitOfAWitness, DoesNotStopWrites) {
  limited_cluster cluster{{.witnesses = 1}};
  cluster.limit({"c"}, 0);
  EXPECT_EQ(cluster.add(0), "");
}

// Faults hit the follower while the follower verifies the snapshot and reopens its replica.
TEST(MemoryLimitSweep, AFollowerFreesItsRecordsBeforeLoadingASnapshot) {
  us::sweep({}, 3, [](const us::cluster_options& options) {
    limited_cluster cluster{options};
    const auto behind = cluster.follower();
    const auto leader = cluster.leader();
    cluster.fill(20);
    cluster.limit({behind}, 0);
    cluster.node(behind).kill();
    for (int i = 0; i < 1500; ++i) ASSERT_EQ(cluster.add(i % 20, leader), "");
    cluster.advance(2s);
    cluster.node(behind).start();
    ASSERT_TRUE(
        cluster.advance_until([&] { return cluster.has_logged(behind + " reopens"); }, 10s));
    if (options.seed % 3 == 0) cluster.node(behind).restart();
    if (options.seed % 3 == 1) cluster.node(leader).restart();
    cluster.run_liveness_phase();
  });
}

}  // namespace
}  // namespace courier
