// Tests quiescence in a simulated cluster. An idle Raft group sends no heartbeats, and still
// detects a failure as fast as the node-level heartbeat monitor.
#include <understudy/testing.hpp>

#include "runtime/node/context.hpp"
#include "tests/support/record_counter.hpp"

#include <caf/send.hpp>

#include "messages/leader_follower.capnp.h"
#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;
using counter::Add;
using counter::Get;
using counter::Total;

constexpr std::uint32_t partition_count = 8;

class QuiescentGroups : public testing::Test {
 protected:
  QuiescentGroups() {
    cluster_.network().set_observer([this](const sim::frame_event& seen) {
      // The metadata group has one partition, and such a group never quiesces.
      if (seen.receiver == replica_key(metadata_group_name)) return;
      if (seen.type == capnp::typeId<message::AppendRequest>()) ++heartbeats_;
    });
  }

  void settle() {
    ASSERT_TRUE(cluster_.wait_for_leader());
    cluster_.advance(5s);
  }
  std::size_t heartbeats_during(duration length) {
    const auto before = heartbeats_;
    cluster_.advance(length);
    return heartbeats_ - before;
  }
  static std::string name_in(std::uint32_t partition) {
    for (int i = 0;; ++i)
      if (auto name = std::to_string(i); partition_of(name, partition_count) == partition)
        return name;
  }
  call_result<Total> add(const std::string& at, std::uint32_t partition,
                         const submit_options& options = {}) {
    return cluster_.client_at(at).call<Add, Total>(
        [&](Add::Builder add) {
          add.setName(name_in(partition));
          add.setAmount(1);
        },
        options);
  }
  call_result<Total> get(const std::string& at, std::uint32_t partition) {
    return cluster_.client_at(at).call<Get, Total>(
        [&](Get::Builder get) { get.setName(name_in(partition)); });
  }

  simulated_cluster cluster_{{.seed = test_seed(), .partitions = partition_count},
                             record_counter_service()};
  std::size_t heartbeats_ = 0;
};

TEST_F(QuiescentGroups, SendNoHeartbeats) {
  settle();
  EXPECT_EQ(heartbeats_during(1min), 0u);
}

TEST_F(QuiescentGroups, ServeRequestsAndQuiesceAgain) {
  settle();
  for (const auto& node : cluster_.nodes()) {
    auto added = add(node, 3);
    ASSERT_TRUE(cluster_.advance_until([&] { return added.completed(); }, 500ms)) << node;
    EXPECT_TRUE(added.done());
  }
  cluster_.advance(1s);
  EXPECT_EQ(heartbeats_during(10s), 0u);
  auto read = get("b", 3);
  ASSERT_TRUE(cluster_.advance_until([&] { return read.completed(); }, 500ms));
  EXPECT_EQ(read.reply().getValue(), 3);
  EXPECT_EQ(cluster_.describe_divergence(), "");
}

TEST_F(QuiescentGroups, RequestUnquiescesOnlyOneGroup) {
  settle();
  auto added = add("a", 3);
  ASSERT_TRUE(cluster_.advance_until([&] { return added.completed(); }, 500ms));
  cluster_.advance(1s);
  // Only one group sends heartbeats: about fifteen to each of two followers.
  EXPECT_LT(heartbeats_, 8u * 1000u);
  const auto before = heartbeats_;
  auto again = add("a", 3);
  cluster_.advance(2s);
  EXPECT_TRUE(again.done());
  EXPECT_LT(heartbeats_ - before, 100u);
}

TEST_F(QuiescentGroups, DetectTheCrashOfTheLeadersNode) {
  settle();
  const auto gone = cluster_.leader(2);
  cluster_.node(gone).crash();
  EXPECT_TRUE(cluster_.advance_until(
      [&] { return !cluster_.leader(2).empty() && cluster_.leader(2) != gone; }, 1s));
  cluster_.node(gone).start();
  EXPECT_TRUE(cluster_.advance_until([&] { return cluster_.leader(2) == gone; }, 30s))
      << "leader balancing returns the partition";
  cluster_.advance(5s);
  EXPECT_EQ(heartbeats_during(10s), 0u);
}

// The restart is too fast for the failure detector. Only the new incarnation number reveals the
// restart.
TEST_F(QuiescentGroups, DetectAFastRestartOfTheLeadersProcess) {
  settle();
  const auto node = cluster_.leader(2);
  const auto before = cluster_.latest_leadership(2)->epoch;
  cluster_.node(node).crash();
  cluster_.node(node).start();
  EXPECT_TRUE(cluster_.advance_until(
      [&] { return cluster_.latest_leadership(2)->epoch > before && !cluster_.leader(2).empty(); },
      2s));
  cluster_.advance(10s);
  EXPECT_EQ(cluster_.describe_divergence(), "");
}

// The leader's process keeps running and sending node heartbeats. Only the replica's actors
// restart.
TEST_F(QuiescentGroups, ServeRequestsAfterTheLeadersReplicaRestarts) {
  settle();
  auto& node = cluster_.node(cluster_.leader(2));
  node.call([&] {
    caf::anon_send_exit(
        node.context()->registry->find(replica_key("counter", {2, partition_count})),
        caf::exit_reason::kill);
  });
  cluster_.advance(50ms);
  std::string other = "a";
  if (other == node.name()) other = "b";
  auto added = add(other, 2);
  EXPECT_TRUE(cluster_.advance_until([&] { return added.completed(); }, 4s));
  EXPECT_TRUE(added.done()) << added.error_message();
}

// The leader's replica restarts while no client is active. A quiescent follower still receives the
// node's heartbeats, but must abandon the leader once the restarted replica requests votes.
TEST_F(QuiescentGroups, ElectALeaderWhenTheRestartedReplicaCampaigns) {
  settle();
  const auto before = cluster_.latest_leadership(2)->epoch;
  auto& node = cluster_.node(cluster_.leader(2));
  node.call([&] {
    caf::anon_send_exit(
        node.context()->registry->find(replica_key("counter", {2, partition_count})),
        caf::exit_reason::kill);
  });
  EXPECT_TRUE(cluster_.advance_until(
      [&] { return cluster_.latest_leadership(2)->epoch > before && !cluster_.leader(2).empty(); },
      3s));
}

// One follower loses contact with the leader and requests votes. The other follower is quiescent,
// knows that the leader is alive, and rejects the request.
TEST_F(QuiescentGroups, KeepALeaderThatOnlyOneFollowerCannotReach) {
  settle();
  const auto leader = cluster_.leader(2);
  const auto before = cluster_.latest_leadership(2)->epoch;
  cluster_.network().cut(leader, leader == "a" ? "b" : "a");
  cluster_.advance(1900ms);  // After that, the link counts as cut, and the leader hands over.
  EXPECT_EQ(cluster_.leader(2), leader);
  EXPECT_EQ(cluster_.latest_leadership(2)->epoch, before);
  cluster_.run_liveness_phase();
}

// The leader acknowledges an asynchronous write while the followers' disks hang. The leader must
// keep sending heartbeats until the followers have learned of the commit.
TEST_F(QuiescentGroups, QuiesceOnlyAfterAllFollowersKnowTheCommitIndex) {
  settle();
  const auto leader = cluster_.leader(2);
  auto first = add(leader, 2);
  ASSERT_TRUE(cluster_.advance_until([&] { return first.done(); }, 500ms));
  cluster_.advance(1s);
  for (const auto& name : cluster_.nodes())
    if (name != leader) cluster_.node(name).disk().hang();
  auto added = add(leader, 2, {.acknowledge = acknowledgement::async});
  cluster_.advance(3s);
  EXPECT_TRUE(added.done()) << added.error_message();
  EXPECT_GT(heartbeats_during(1s), 0u);
  for (const auto& name : cluster_.nodes()) cluster_.node(name).disk().unhang();
  cluster_.advance(3s);
  EXPECT_EQ(cluster_.describe_divergence(), "");
  EXPECT_EQ(heartbeats_during(1s), 0u);
}

// A leader that is partitioned while the group is quiescent must not serve stale reads.
TEST_F(QuiescentGroups, ServeNoStaleReadsFromAPartitionedLeader) {
  settle();
  const auto former = cluster_.leader(2);
  auto first = add(former, 2);
  ASSERT_TRUE(cluster_.advance_until([&] { return first.completed(); }, 500ms));
  cluster_.advance(2s);
  ASSERT_EQ(heartbeats_during(1s), 0u);
  cluster_.network().isolate({former});
  auto read = get(former, 2);
  EXPECT_TRUE(cluster_.advance_until(
      [&] { return !cluster_.leader(2).empty() && cluster_.leader(2) != former; }, 2s));
  std::string other = "a";
  if (other == former) other = "b";
  auto second = add(other, 2);
  EXPECT_TRUE(cluster_.advance_until([&] { return second.done(); }, 2s));
  cluster_.advance(6s);
  EXPECT_TRUE(read.completed());
  EXPECT_FALSE(read.done()) << "the read would be stale, because the counter is now 2";
  cluster_.run_liveness_phase();
}

}  // namespace
}  // namespace understudy
