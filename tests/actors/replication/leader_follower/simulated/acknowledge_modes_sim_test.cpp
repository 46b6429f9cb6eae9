// Tests the acknowledgement modes (async, quorum, all) in a simulated cluster: when clients receive
// replies, and how acknowledged but uncommitted writes reach the loss journal.
#include "runtime/simulation/gtest.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"
#include "tests/actors/replication/leader_follower/status_request.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <sstream>

#include "tests/actors/replication/leader_follower/test_schema.capnp.h"

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;

constexpr acknowledge_policy async{.mode = acknowledgement::async};
constexpr acknowledge_policy all{.mode = acknowledgement::all, .in_sync_lag = 600ms};

class AcknowledgeModes : public testing::Test {
 protected:
  void start(acknowledge_policy acknowledge, replica_limits limits = small_segments()) {
    cluster.emplace(cluster_options{.seed = test_seed()}, limits, acknowledge);
    cluster->observe_truncations();
    ASSERT_TRUE(cluster->wait_for_leader(2s));
    cluster->start_clients();
    cluster->sim().run_for(500ms);
  }
  std::string a_follower() { return cluster->leader() == "a" ? "b" : "a"; }
  std::size_t done() { return cluster->work().history.count(outcome_kind::done); }
  std::uint64_t reached(coverage_point point) { return cluster->sim().coverage().count(point); }
  /// Returns the number of losses with this kind and state in the node's loss journal.
  std::ptrdiff_t count_losses(const std::string& node, loss_kind kind, loss_state state) {
    const auto losses = cluster->journaled_losses(node);
    return std::count_if(losses.begin(), losses.end(), [&](const journaled_loss& loss) {
      return loss.kind == kind && loss.state == state;
    });
  }
  std::ptrdiff_t writes_done() {
    const auto& operations = cluster->work().history.operations();
    return std::count_if(operations.begin(), operations.end(), [](const operation& o) {
      return o.item != 0 && o.outcome == outcome_kind::done && o.seen.back() == o.item;
    });
  }
  /// Returns the value of the node's first metric whose line starts with `prefix`, or -1 if none
  /// does.
  double metric(const std::string& node, const std::string& prefix) {
    std::istringstream text{cluster->sim().node(node).context()->metrics->text()};
    for (std::string line; std::getline(text, line);)
      if (line.starts_with(prefix)) return std::stod(line.substr(line.rfind(' ')));
    return -1;
  }
  /// Returns the followers that the leader's status reports as in sync.
  std::set<std::string> in_sync_by_status(const std::string& leader) {
    auto answer = std::make_shared<std::optional<frame>>();
    cluster->sim().node(leader).spawn(
        [&](caf::actor_system& system, const node_ptr& context) -> caf::actor {
          return system.spawn<status_request>(context, answer);
        });
    EXPECT_TRUE(cluster->sim().run_until([&] { return answer->has_value(); }, 1s));
    if (!*answer) return {};
    opened_frame opened{**answer};
    std::set<std::string> names;
    for (auto replica : opened.body<message::ServiceStatus>().getReplicas())
      if (replica.getInSync()) names.insert(replica.getNode());
    return names;
  }

  std::optional<sim_cluster> cluster;
};

// An isolated leader keeps acknowledging writes until it steps down. finish() verifies that the
// journaled writes are exactly the lost writes.
TEST_F(AcknowledgeModes, AsyncJournalsWritesAcknowledgedByIsolatedLeader) {
  start(async);
  const auto old = cluster->leader();
  cluster->sim().network().isolate({old});
  ASSERT_TRUE(cluster->wait_for_leader(2s));
  cluster->sim().run_for(1s);
  EXPECT_EQ(count_losses(old, loss_kind::ACKNOWLEDGED, loss_state::LOST), 0)
      << "the old leader has not detected the loss yet";
  cluster->sim().network().heal();
  cluster->sim().run_for(2s);
  const auto lost = count_losses(old, loss_kind::ACKNOWLEDGED, loss_state::LOST);
  EXPECT_GT(lost, 0);
  EXPECT_GT(reached(coverage_point::replied_before_commit), 0u);
  cluster->finish();
  EXPECT_EQ(count_losses(old, loss_kind::ACKNOWLEDGED, loss_state::LOST), lost);
}

// The leader loses power while acknowledged entries exist only on the leader's disk.
TEST_F(AcknowledgeModes, AsyncJournalsLogTailOfCrashedLeader) {
  start(async);
  const auto old = cluster->leader();
  cluster->sim().network().isolate({old});
  cluster->sim().run_for(100ms);
  cluster->sim().node(old).crash();
  ASSERT_TRUE(cluster->wait_for_leader(2s));
  cluster->sim().network().heal();
  cluster->sim().run_for(1s);
  cluster->sim().node(old).start();
  cluster->sim().run_for(2s);
  EXPECT_GT(count_losses(old, loss_kind::ACKNOWLEDGED, loss_state::LOST), 0);
  cluster->finish();
}

// The leader crashes, and the other nodes compact their logs. A snapshot then replaces the old
// leader's uncommitted tail.
TEST_F(AcknowledgeModes, AsyncJournalsLogTailReplacedBySnapshot) {
  start(async, tiny_snapshots());
  const auto old = cluster->leader();
  cluster->sim().network().isolate({old});
  cluster->sim().run_for(100ms);
  cluster->sim().node(old).crash();
  ASSERT_TRUE(cluster->wait_for_leader(2s));
  cluster->sim().network().heal();
  cluster->sim().run_for(8s);
  cluster->sim().node(old).start();
  ASSERT_TRUE(cluster->sim().run_until(
      [&] { return reached(coverage_point::snapshot_installed) > 0; }, 10s));
  cluster->start_clients();
  cluster->sim().run_for(1s);
  EXPECT_GT(count_losses(old, loss_kind::ACKNOWLEDGED, loss_state::LOST) +
                count_losses(old, loss_kind::ACKNOWLEDGED, loss_state::UNCERTAIN),
            0);
  cluster->finish();
}

// The old leader loses power repeatedly while truncating its tail. finish() verifies that each loss
// is journaled exactly once.
TEST_F(AcknowledgeModes, AsyncJournalsTailOnceDespiteCrashesDuringTruncation) {
  start(async);
  const auto old = cluster->leader();
  cluster->sim().network().isolate({old});
  ASSERT_TRUE(cluster->wait_for_leader(2s));
  cluster->sim().network().heal();
  for (int i = 1; i <= 12; ++i) {
    cluster->sim().run_for(i * 1ms);
    cluster->sim().node(old).restart();
    cluster->sim().run_for(std::chrono::milliseconds{10 + 7 * i});
  }
  cluster->heal_and_expect_progress();
  EXPECT_GT(count_losses(old, loss_kind::ACKNOWLEDGED, loss_state::LOST), 0);
  cluster->finish();
}

// An isolated leader must not acknowledge a request that demands a quorum, even if the service is
// async.
TEST_F(AcknowledgeModes, RequestCanDemandStrongerModeThanService) {
  start(async);
  cluster->work().modes = {acknowledgement::quorum};
  cluster->sim().run_for(300ms);
  cluster->sim().network().isolate({cluster->leader()});
  cluster->sim().run_for(30ms);
  const auto before = done();
  cluster->sim().run_for(60ms);
  EXPECT_EQ(done(), before);
  cluster->work().modes = {acknowledgement::async};
  cluster->sim().run_for(60ms);
  EXPECT_GT(done(), before);
  cluster->sim().network().heal();
  cluster->sim().run_for(2s);
  cluster->finish();  // Verifies that no quorum write was lost.
}

TEST_F(AcknowledgeModes, AsyncStopsAcknowledgingWhileNothingCommits) {
  start(async);
  for (const auto& name : cluster->sim().nodes())
    if (name != cluster->leader()) cluster->sim().node(name).disk().hang();
  cluster->sim().run_for(6s);
  const auto before = writes_done();
  cluster->sim().run_for(2s);
  EXPECT_EQ(writes_done(), before);
  cluster->sim().heal_all();
  cluster->sim().run_for(2s);
  EXPECT_GT(writes_done(), before);
  cluster->finish();
}

// The followers' disks hang, but the followers still confirm the leadership. An async write
// completes. A quorum read that observes this write must wait for the commit, because the next
// leader could lack the write (Raft thesis, 6.4).
TEST_F(AcknowledgeModes, ReadWaitsForCommitOfObservedWrites) {
  start(async);
  cluster->work().stopped = true;
  cluster->sim().run_for(200ms);
  const auto leads = cluster->leader();
  const auto read = [&] {
    return cluster->cluster().client_at(leads).call<Read, Register>(
        [](Read::Builder point) { point.setKey("list"); },
        {.acknowledge = acknowledgement::quorum});
  };
  auto before = read();
  cluster->sim().run_for(100ms);
  ASSERT_TRUE(before.done());
  for (const auto& name : cluster->sim().nodes())
    if (name != leads) cluster->sim().node(name).disk().hang();
  auto write = cluster->cluster().client_at(leads).call<AppendOnce, Register>(
      [](AppendOnce::Builder append) {
        append.setKey("list");
        append.setItem(7);
      });
  cluster->sim().run_for(50ms);
  EXPECT_TRUE(write.done());
  auto seen = read();
  cluster->sim().run_for(200ms);
  EXPECT_FALSE(seen.completed());
  cluster->sim().heal_all();
  cluster->sim().run_for(200ms);
  ASSERT_TRUE(seen.done());
  EXPECT_EQ(seen.reply().getItems().size(), 1u);
}

// In quorum mode, an isolated leader acknowledges no writes, so its tail is journaled as
// unacknowledged.
TEST_F(AcknowledgeModes, QuorumJournalsTruncatedTailAsUnacknowledged) {
  start({});
  const auto old = cluster->leader();
  cluster->sim().network().isolate({old});
  ASSERT_TRUE(cluster->wait_for_leader(2s));
  cluster->sim().network().heal();
  cluster->sim().run_for(2s);
  EXPECT_GT(count_losses(old, loss_kind::UNACKNOWLEDGED, loss_state::LOST), 0);
  EXPECT_EQ(count_losses(old, loss_kind::ACKNOWLEDGED, loss_state::LOST), 0);
  EXPECT_GT(cluster->truncations().truncated_count(), 0u);
  cluster->finish();  // Compares the journal with each truncated entry.
}

// One of two followers is isolated. Writes block until the follower leaves the in-sync set. The
// follower rejoins the set after catching up.
TEST_F(AcknowledgeModes, AllWaitsForFollowerUntilItLeavesInSyncSet) {
  start(all);
  const auto away = a_follower();
  cluster->sim().network().isolate({away});
  cluster->sim().run_for(50ms);
  const auto before = writes_done();
  cluster->sim().run_for(400ms);
  EXPECT_EQ(writes_done(), before) << "acknowledged without a follower that is in sync";
  EXPECT_EQ(reached(coverage_point::in_sync_shrunk), 0u);
  ASSERT_TRUE(
      cluster->sim().run_until([&] { return reached(coverage_point::in_sync_shrunk) > 0; }, 1s));
  cluster->sim().run_for(300ms);
  EXPECT_GT(writes_done(), before);
  cluster->sim().network().heal();
  ASSERT_TRUE(
      cluster->sim().run_until([&] { return reached(coverage_point::in_sync_expanded) > 0; }, 3s));
  cluster->sim().run_for(500ms);
  cluster->finish();
}

// Events, metrics and the leader's status show each change of the in-sync set. After a follower
// rejoins, writes wait for that follower again.
TEST_F(AcknowledgeModes, AllReportsChangesOfInSyncSet) {
  start(all);
  const auto leads = cluster->leader();
  const auto away = a_follower();
  const auto& timeline = cluster->sim().timeline();
  const auto left = away + " is no longer in sync with " + leads;
  const auto back = away + " is in sync with " + leads + " again";
  EXPECT_EQ(metric(leads, "understudy_in_sync_followers"), 2);
  EXPECT_EQ(in_sync_by_status(leads).size(), 2u);
  for (std::uint64_t times = 1; times <= 2; ++times) {
    cluster->sim().network().isolate({away});
    cluster->sim().run_for(400ms);
    EXPECT_EQ(timeline.count(left), times - 1);
    EXPECT_EQ(metric(leads, "understudy_in_sync_followers"), 2);
    ASSERT_TRUE(cluster->sim().run_until([&] { return timeline.count(left) == times; }, 1s));
    EXPECT_EQ(metric(leads, "understudy_in_sync_followers"), 1);
    EXPECT_EQ(metric(leads, "understudy_in_sync_shrinks_total{follower=\"" + away + "\""), times);
    EXPECT_FALSE(in_sync_by_status(leads).contains(away));
    EXPECT_EQ(in_sync_by_status(leads).size(), 1u);
    cluster->sim().network().heal();
    EXPECT_EQ(timeline.count(back), times - 1);
    ASSERT_TRUE(cluster->sim().run_until([&] { return timeline.count(back) == times; }, 3s));
    EXPECT_EQ(metric(leads, "understudy_in_sync_followers"), 2);
    EXPECT_TRUE(in_sync_by_status(leads).contains(away));
    cluster->sim().run_for(500ms);
  }
  cluster->sim().network().isolate({away});
  cluster->sim().run_for(50ms);
  const auto before = writes_done();
  cluster->sim().run_for(400ms);
  EXPECT_EQ(writes_done(), before) << "writes do not wait for the rejoined follower";
  cluster->sim().network().heal();
  EXPECT_EQ(cluster->leader(), leads);
  cluster->sim().run_for(1s);
  cluster->finish();
}

// Without a majority, mode `all` acknowledges no writes, however small the in-sync set becomes.
TEST_F(AcknowledgeModes, AllNeverAcknowledgesWithoutMajority) {
  start(all);
  cluster->sim().network().isolate({cluster->leader()});
  cluster->sim().run_for(50ms);
  const auto before = done();
  cluster->sim().run_for(80ms);
  EXPECT_EQ(done(), before);
  cluster->sim().network().heal();
  cluster->sim().run_for(3s);
  EXPECT_GT(done(), before);
  cluster->finish();
}

}  // namespace
}  // namespace understudy::test
