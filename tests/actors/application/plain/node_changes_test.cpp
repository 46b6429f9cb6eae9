// Tests actor::watch_nodes() with the real failure detector, and with the script of `alone`.
#include "tests/actors/application/plain/puppet.hpp"

#include <regex>

namespace plain {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;

struct change_log {
  script start() {
    return [this](puppet& self) {
      self.watch_nodes([this](const std::string& name, us::node_change change) {
        seen.push_back(name + " " + to_string(change));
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
  EXPECT_THAT(log.take(), ElementsAre("a joined", "a reachable", "b joined", "b reachable",
                                      "c joined", "c reachable"));
  EXPECT_THAT(changes_of([&] { cluster.node("b").crash(); }), ElementsAre("b unreachable"));
  EXPECT_THAT(changes_of([&] { puppets.run(log.start()); }),
              ElementsAre("a joined", "a reachable", "b joined", "b unreachable", "c joined",
                          "c reachable"));
}

TEST_F(NodeChanges, TellAPartitionFromARestart) {
  EXPECT_THAT(changes_of([&] { cluster.network().isolate({"b"}); }), ElementsAre("b unreachable"));
  EXPECT_THAT(changes_of([&] { cluster.network().heal(); }), ElementsAre("b reachable"));
  EXPECT_THAT(changes_of([&] { ASSERT_TRUE(cluster.node("b").stop()); }),
              ElementsAre("b unreachable"));
  EXPECT_THAT(changes_of([&] { cluster.node("b").start(); }),
              ElementsAre("b restarted", "b reachable"));
}

TEST_F(NodeChanges, ShowARestartThatTheFailureDetectorMisses) {
  EXPECT_THAT(changes_of([&] { cluster.node("b").restart(); }),
              ElementsAre("b unreachable", "b restarted", "b reachable"));
  EXPECT_THAT(cluster.world().timeline().text(),
              testing::Not(testing::HasSubstr("b sent no heartbeat")));
}

TEST_F(NodeChanges, ShowANodeThatWasNeverHeardAsUnreachable) {
  cluster.node("b").crash();
  cluster.advance(1s);
  cluster.node("a").restart();
  cluster.advance(500ms);
  EXPECT_THAT(changes_of([&] { puppets.run(log.start()); }),
              ElementsAre("a joined", "a reachable", "b joined", "c joined", "c reachable",
                          "b unreachable"));
}

TEST_F(NodeChanges, FollowAJoinADrainAndARemoval) {
  const auto change_membership = [&](us::node_membership next) {
    cluster.set_membership("d", next);
    ASSERT_TRUE(cluster.wait_for_moves());
  };
  EXPECT_THAT(changes_of([&] { cluster.join("d"); }), ElementsAre("d joined", "d reachable"));
  EXPECT_THAT(changes_of([&] { change_membership(us::node_membership::draining); }), ElementsAre());
  EXPECT_THAT(changes_of([&] { change_membership(us::node_membership::leaving); }),
              ElementsAre("d unreachable", "d removed"));
}

TEST_F(NodeChanges, EndWithTheirActor) {
  puppets.crash();
  EXPECT_THAT(changes_of([&] { cluster.node("b").crash(); }), ElementsAre());
}

/// Checks the order of the changes, and keeps the last change of each node.
struct order_checker : us::actor {
  using last_changes = std::map<std::string, std::map<std::string, us::node_change>>;
  explicit order_checker(last_changes* all) : by_watcher(all) {}

  void start() override {
    (*by_watcher)[node().name].clear();
    watch_nodes([this](const std::string& name, us::node_change change) {
      static const std::regex steps{
          "removed joined|joined (un)?reachable|reachable unreachable|restarted reachable|"
          "unreachable (reachable|restarted|removed)"};
      auto& last = (*by_watcher)[node().name].emplace(name, us::node_change::removed).first->second;
      const auto step = to_string(std::exchange(last, change)) + " " + to_string(change);
      if (!std::regex_match(step, steps)) throw std::logic_error{name + ": " + step};
    });
  }

  last_changes* by_watcher;
};

TEST(NodeChangeOrder, HoldsUnderFaultsAndEndsWithAllNodesReachable) {
  us::sweep({.nodes = 3}, 5, [](const us::cluster_options& options) {
    order_checker::last_changes last;
    const us::app_factory program = [&] {
      return us::app{.name = "x", .actors = {us::on_each_node<order_checker>("checker", &last)}};
    };
    us::simulated_cluster cluster{options, program};
    cluster.run_safety_phase();
    cluster.run_liveness_phase();
    cluster.advance(3s);
    for (const auto& watcher : cluster.nodes())
      for (const auto& name : cluster.nodes())
        EXPECT_EQ(last.at(watcher).at(name), us::node_change::reachable) << watcher << name;
  });
}

TEST(AloneNodes, ChangeInTheSameOrderAsInACluster) {
  change_log log;
  lone_puppet lone{{.node = "b", .other_nodes = {"a"}}};
  lone.run(log.start());
  EXPECT_THAT(log.take(), ElementsAre("b joined", "b reachable", "a joined", "a reachable"));
  lone.it.change_node("a", us::node_change::restarted);
  EXPECT_THAT(log.take(), ElementsAre("a unreachable", "a restarted", "a reachable"));
  lone.it.change_node("c", us::node_change::reachable);
  lone.it.change_node("a", us::node_change::removed);
  EXPECT_THAT(log.take(), ElementsAre("c joined", "c reachable", "a unreachable", "a removed"));
  lone.run([](puppet& self) {
    EXPECT_THAT(self.node().nodes(), ElementsAre(testing::Field(&us::peer::name, "b"),
                                                 testing::Field(&us::peer::name, "c")));
  });
  EXPECT_THROW(lone.it.change_node("b", us::node_change::removed), std::invalid_argument);
}

}  // namespace
}  // namespace plain
