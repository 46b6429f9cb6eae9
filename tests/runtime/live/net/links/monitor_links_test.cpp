// Tests the heartbeat monitor over real TCP links: the detection of crashes, clean shutdowns and
// restarts.
#include "actors/heartbeat/heartbeat_monitor.hpp"
#include "tests/runtime/live/live_cluster.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

struct MonitorOverLinks : testing::Test {
  test::temporary_directory home;
  live_system system;
  cluster_config cluster = test::make_cluster({"a", "b"}, home.path());

  struct watched_node : test::running_node {
    caf::actor monitor;
  };
  watched_node start(const std::string& name) {
    watched_node started{test::start_node(system, cluster, name), {}};
    started.monitor = spawn_heartbeat_monitor(system.actors(), started.node(), nullptr);
    return started;
  }
  // Stops the node without a Leave message, as if the process had been killed.
  void crash(watched_node& n) {
    n.live->stop();
    caf::anon_send_exit(n.monitor, caf::exit_reason::kill);
    caf::scoped_actor self{system.actors()};
    self->wait_for(n.monitor);
  }
  void end(watched_node& n) { test::stop_actors(system, {n.monitor}); }
};

// The heartbeat timeout is one minute, so the monitor must detect the crash from the link's state.
TEST_F(MonitorOverLinks, DetectsACrashOfTheAcceptingNode) {
  cluster.timing.heartbeat_timeout = std::chrono::minutes{1};
  cluster.timing.phi_threshold = 1e9;
  auto a = start("a");
  auto b = start("b");
  ASSERT_TRUE(a.log->wait_for("b is reachable (seen from a)"));
  crash(b);
  EXPECT_TRUE(a.log->wait_for("b is gone"));
  end(a);
}

TEST_F(MonitorOverLinks, DetectsACrashOfTheDialingNode) {
  cluster.timing.heartbeat_timeout = std::chrono::minutes{1};
  cluster.timing.phi_threshold = 1e9;
  auto a = start("a");
  auto b = start("b");
  ASSERT_TRUE(b.log->wait_for("a is reachable (seen from b)"));
  crash(a);
  EXPECT_TRUE(b.log->wait_for("a is gone"));
  end(b);
}

TEST_F(MonitorOverLinks, DetectsACleanShutdownFromTheLeaveMessage) {
  auto a = start("a");
  auto b = start("b");
  ASSERT_TRUE(b.log->wait_for("a is reachable (seen from b)"));
  ASSERT_TRUE(a.log->wait_for("b is reachable (seen from a)"));
  end(a);
  a.live->stop();
  EXPECT_TRUE(b.log->wait_for("a has shut down"));
  end(b);
}

TEST_F(MonitorOverLinks, DetectsARestartedNode) {
  auto a = start("a");
  for (int round = 0; round < 2; ++round) {
    auto b = start("b");
    ASSERT_TRUE(a.log->wait_for(round == 0 ? "b is reachable" : "b was restarted"));
    crash(b);
    ASSERT_TRUE(a.log->wait_for("b is gone"));
  }
  end(a);
}

}  // namespace
}  // namespace understudy
