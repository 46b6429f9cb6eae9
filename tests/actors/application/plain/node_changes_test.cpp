// Tests actor::watch_nodes() with the real failure detector, and with the script of `alone`.
#include "runtime/node/cluster/cluster_view.hpp"
#include "tests/actors/application/plain/puppet.hpp"

#include <numeric>

namespace plain {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;

struct change_log {
  script start() {
    return [this](puppet& self) {
      self.watch_nodes([this](const std::set<std::string>& reachable) {
        seen.push_back(std::accumulate(reachable.begin(), reachable.end(), std::string{}));
      });
    };
  }
  std::vector<std::string> take() { return std::exchange(seen, {}); }

  std::vector<std::string> seen;
};

struct NodeChanges : testing::Test {
  void SetUp() override { puppets.run(log.start()); }
  std::vector<std::string> changes_of(const std::function<void()>& fault) {
    log.take();
    fault();
    cluster.advance(3s);
    return log.take();
  }

  change_log log;
  puppet_cluster puppets;
  us::simulated_cluster& cluster = puppets.cluster;
};

TEST_F(NodeChanges, StartWithThePresentNodesForEachWatch) {
  EXPECT_THAT(log.take(), ElementsAre("a", "ab", "abc"));
  EXPECT_THAT(changes_of([&] { cluster.node("b").crash(); }), ElementsAre("ac"));
  EXPECT_THAT(changes_of([&] { puppets.run(log.start()); }), ElementsAre("a", "ac"));
}

TEST_F(NodeChanges, FollowAPartitionAndAShutdown) {
  EXPECT_THAT(changes_of([&] { cluster.network().isolate({"b"}); }), ElementsAre("ac"));
  EXPECT_THAT(changes_of([&] { cluster.network().heal(); }), ElementsAre("abc"));
  EXPECT_THAT(changes_of([&] { ASSERT_TRUE(cluster.node("b").stop()); }), ElementsAre("ac"));
  EXPECT_THAT(changes_of([&] { cluster.node("b").start(); }), ElementsAre("abc"));
}

TEST_F(NodeChanges, ShowARestartThatTheFailureDetectorMisses) {
  EXPECT_THAT(changes_of([&] { cluster.node("b").restart(); }), ElementsAre("ac", "abc"));
  EXPECT_THAT(cluster.world().timeline().text(),
              testing::Not(testing::HasSubstr("b sent no heartbeat")));
}

TEST_F(NodeChanges, OmitANodeThatWasNeverHeard) {
  cluster.node("b").crash();
  cluster.advance(1s);
  cluster.node("a").restart();
  cluster.advance(500ms);
  EXPECT_THAT(changes_of([&] { puppets.run(log.start()); }), ElementsAre("a", "ac"));
}

TEST_F(NodeChanges, FollowAJoinADrainAndARemoval) {
  const auto change_membership = [&](us::node_membership next) {
    cluster.set_membership("d", next);
    ASSERT_TRUE(cluster.wait_for_moves());
  };
  EXPECT_THAT(changes_of([&] { cluster.join("d"); }), ElementsAre("abcd"));
  EXPECT_THAT(changes_of([&] { change_membership(us::node_membership::draining); }), ElementsAre());
  EXPECT_THAT(changes_of([&] { change_membership(us::node_membership::leaving); }),
              ElementsAre("abc"));
}

TEST_F(NodeChanges, EndWithTheirActor) {
  puppets.crash();
  EXPECT_THAT(changes_of([&] { cluster.node("b").crash(); }), ElementsAre());
}

/// Keeps the last set of each node.
struct set_keeper : us::actor {
  using last_sets = std::map<std::string, std::set<std::string>>;
  explicit set_keeper(last_sets* all) : by_watcher(all) {}

  void start() {
    watch_nodes([this](const auto& reachable) { (*by_watcher)[node().name] = reachable; });
  }

  last_sets* by_watcher;
};

TEST(ReachableNodes, AreCompleteAgainAfterFaults) {
  us::sweep({.nodes = 3}, 5, [](const us::cluster_options& options) {
    set_keeper::last_sets last;
    const us::app_factory program = [&] {
      return us::app{.name = "x", .actors = {us::on_each_node<set_keeper>("keeper", &last)}};
    };
    us::simulated_cluster cluster{options, program};
    cluster.run_safety_phase();
    cluster.run_liveness_phase();
    cluster.advance(3s);
    for (const auto& watcher : cluster.nodes())
      EXPECT_THAT(last.at(watcher), ElementsAre("a", "b", "c")) << watcher;
  });
}

TEST(AloneNodes, ChangeAsInACluster) {
  change_log log;
  lone_puppet lone{{.node = "b", .other_nodes = {"a"}}};
  lone.run(log.start());
  lone.it.set_reachable("c", true);
  lone.it.set_reachable("a", false);
  EXPECT_THAT(log.take(), ElementsAre("b", "ab", "abc", "bc"));
  lone.run([](puppet& self) { EXPECT_THAT(self.node().node_names(), ElementsAre("a", "b", "c")); });
  EXPECT_THROW(lone.it.set_reachable("b", false), std::invalid_argument);
}

}  // namespace
}  // namespace plain
