// Tests the heartbeat monitor, a node's failure detector, with a manual clock and injected
// heartbeats: suspicion, local pauses, restarts, clock offsets and notifications to watchers.
#include "actors/heartbeat/heartbeat_monitor.hpp"
#include "runtime/node/cluster/node_discovered.hpp"
#include "runtime/node/node_watcher.hpp"
#include "tests/actors/heartbeat/monitored_node.hpp"

#include <caf/event_based_actor.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "messages/link.capnp.h"

namespace understudy {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class watcher_actor final : public caf::event_based_actor {
 public:
  watcher_actor(caf::actor_config& config, std::vector<node_status_changed>& to)
      : event_based_actor(config), to_(to) {}
  caf::behavior make_behavior() override {
    return {local_handlers{[this](const node_status_changed& change) { to_.push_back(change); }},
            [](const task& work) { work(); }};
  }

 private:
  std::vector<node_status_changed>& to_;
};

// The monitor runs on node a of the cluster {a, b, c}, with the timing of the "local" profile.
struct HeartbeatMonitor : testing::Test {
  test::monitored_node a{{"a", "b", "c"}};
  std::shared_ptr<node_status_table> table = std::make_shared<node_status_table>();
  caf::actor monitor = spawn_heartbeat_monitor(a.system.actors(), a.node, table);
  std::vector<node_status_changed> changes;

  void SetUp() override { a.run(); }
  void TearDown() override {
    caf::anon_send_exit(monitor, caf::exit_reason::kill);
    a.run();
  }

  template <class Body>
  void receive(const std::string& from, std::uint64_t incarnation) {
    a.node->registry->deliver(
        make_frame<Body>({0, {node_id_of(from), monitor_key()}, monitor_key(), {}},
                         [&](typename Body::Builder body) { body.setIncarnation(incarnation); }));
    a.run();
  }
  void heartbeat(const std::string& from, std::uint64_t incarnation = 1) {
    receive<message::Heartbeat>(from, incarnation);
  }
  // Delivers heartbeats from b and c every 20 ms for the given duration.
  void heartbeats_for(duration d) {
    for (duration passed{}; passed < d; passed += milliseconds{20}) {
      heartbeat("b");
      heartbeat("c");
      a.advance(milliseconds{20});
    }
  }
  void only_c_heartbeats_for(duration d) {
    for (duration passed{}; passed < d; passed += milliseconds{20}) {
      heartbeat("c");
      a.advance(milliseconds{20});
    }
  }
  node_status state_of(const std::string& name) {
    for (const auto& m : table->snapshot())
      if (m.name == name) return m;
    return {};
  }
  caf::actor watch() {
    auto watcher = a.system.actors().spawn<watcher_actor>(std::ref(changes));
    post(monitor, watch_nodes{watcher});
    a.run();
    return watcher;
  }
  void kill_actor(const caf::actor& target) {
    caf::anon_send_exit(target, caf::exit_reason::kill);
    a.run();
  }
};

TEST_F(HeartbeatMonitor, FollowsTheClusterView) {
  auto watcher = watch();
  a.node->observed->clocks.record(node_id_of("b"), 5000, a.time->now());
  heartbeats_for(seconds{1});
  ASSERT_THAT(a.node->metrics->text(), HasSubstr("clock_offset_seconds{node=\"b\"}"));
  auto next = *a.node->view();
  ++next.version;
  next.nodes[1] = {node_id_of("d"), "d"};
  next.removed_nodes = {"b"};
  a.node->views->publish(next);
  changes.clear();
  a.advance(milliseconds{20});
  heartbeat("d");
  // A Raft log may still name the removed node.
  post(monitor, node_discovered{node_id_of("b"), "b", "10.0.0.2:7101"});
  heartbeat("b");

  ASSERT_EQ(changes.size(), 2u);
  EXPECT_EQ(changes[0].node, node_id_of("b"));
  EXPECT_EQ(changes[0].state, node_state::suspected);
  EXPECT_EQ(state_of("d").state, node_state::alive);
  EXPECT_EQ(table->snapshot().size(), 2u);
  EXPECT_EQ(a.node->observed->clocks.readings(*a.time).size(), 1u);
  EXPECT_THAT(a.node->metrics->text(), testing::Not(HasSubstr("node=\"b\"")));
  kill_actor(watcher);
}

TEST_F(HeartbeatMonitor, ReportsAReplacementUnderTheSameNameAsAnotherMember) {
  const auto host = watch();
  std::vector<bool> of_b;
  const node_watcher watcher{*a.node, host, [&](const std::set<std::string>& reachable) {
                               if (of_b.empty() || of_b.back() != reachable.contains("b"))
                                 of_b.push_back(reachable.contains("b"));
                             }};
  const auto publish = [&](bool is_provisional, std::uint64_t joined_at) {
    auto next = *a.node->view();
    ++next.version;
    next.is_provisional = is_provisional;
    next.nodes[1].joined_at = joined_at;
    a.node->views->publish(next);
    a.advance(milliseconds{20});
  };
  heartbeats_for(milliseconds{100});
  publish(true, 0);
  publish(false, 5);  // The configuration file has not known when node b joined.
  EXPECT_THAT(of_b, testing::ElementsAre(false, true));
  publish(false, 9);
  EXPECT_THAT(of_b, testing::ElementsAre(false, true, false, true)) << "b leaves the set first";
  kill_actor(host);
}

TEST_F(HeartbeatMonitor, SendsHeartbeatsToAllPeersEveryInterval) {
  a.net->sent.clear();
  a.advance(milliseconds{100});
  EXPECT_EQ(a.net->sent.size(), 2u * 5u);
  for (const auto& [to, f] : a.net->sent) {
    EXPECT_NE(to, a.node->id);
    EXPECT_EQ(f.head().to, monitor_key());
  }
}

TEST_F(HeartbeatMonitor, LogsClockOffsetOnce) {
  const auto heartbeats = [&](std::int64_t ahead_ms) {
    for (int i = 0; i < 300; ++i) {
      for (const std::string from : {"b", "c"})
        a.node->registry->deliver(make_frame<message::Heartbeat>(
            {0, {node_id_of(from), monitor_key()}, monitor_key(), {}},
            [&](message::Heartbeat::Builder heartbeat) {
              heartbeat.setIncarnation(1);
              heartbeat.setWallMillis(a.time->wall_ms() + (from == "c" ? ahead_ms : 0));
            }));
      a.run();
      a.advance(milliseconds{50});
    }
    return std::exchange(a.log->events, {});
  };
  EXPECT_THAT(heartbeats(500),
              ElementsAre(HasSubstr("b is reachable"), HasSubstr("c is reachable")));
  EXPECT_THAT(
      heartbeats(60'000),
      ElementsAre("the clock of c is 60.0 s ahead of the other nodes' clocks (seen from a)"));
  EXPECT_THAT(heartbeats(60'000), IsEmpty());
  EXPECT_THAT(a.node->metrics->text(), HasSubstr("understudy_clock_offset_seconds{node=\"c\"} 60"));
  EXPECT_THAT(heartbeats(0), ElementsAre("the clock of c is in sync again (seen from a)"));
}

TEST_F(HeartbeatMonitor, NodeIsUnknownBeforeFirstHeartbeat) {
  a.advance(seconds{10});
  EXPECT_EQ(state_of("b").state, node_state::unknown);
  EXPECT_FALSE(state_of("b").last_contact);
  EXPECT_THAT(a.log->events, IsEmpty());
}

TEST_F(HeartbeatMonitor, NodeIsAliveAfterHeartbeat) {
  heartbeat("b");
  EXPECT_EQ(state_of("b").state, node_state::alive);
  EXPECT_EQ(state_of("b").last_contact, a.time->now());
  EXPECT_EQ(state_of("c").state, node_state::unknown);
}

TEST_F(HeartbeatMonitor, SuspectsNodeWithinHeartbeatTimeout) {
  heartbeats_for(seconds{2});
  only_c_heartbeats_for(milliseconds{400});
  EXPECT_EQ(state_of("b").state, node_state::suspected);
  EXPECT_THAT(state_of("b").reason, HasSubstr("sent no heartbeat for "));
  EXPECT_EQ(state_of("c").state, node_state::alive);
}

TEST_F(HeartbeatMonitor, NotifiesEarlyWatchersBeforeSuspicion) {
  std::vector<std::string> early;
  struct early_watcher final : caf::event_based_actor {
    early_watcher(caf::actor_config& config, std::vector<std::string>& to)
        : event_based_actor(config), to_(to) {}
    caf::behavior make_behavior() override {
      return {local_handlers{[this](const node_status_changed& change) {
        to_.push_back(to_string(change.state) + (change.process_ended() ? ", ended" : ""));
      }}};
    }
    std::vector<std::string>& to_;
  };
  heartbeats_for(seconds{2});
  const auto usual = watch();
  const auto watcher = a.system.actors().spawn<early_watcher>(std::ref(early));
  post(monitor, watch_nodes{watcher, true});
  a.run();
  early.clear();
  changes.clear();
  only_c_heartbeats_for(milliseconds{80});
  EXPECT_THAT(early, IsEmpty());
  only_c_heartbeats_for(milliseconds{60});
  EXPECT_THAT(early, ElementsAre("unknown"));
  heartbeat("b");
  EXPECT_THAT(early, ElementsAre("unknown", "alive"));
  early.clear();
  post(monitor, link_down{node_id_of("b"), false});
  a.run();
  heartbeat("b");
  EXPECT_THAT(early, ElementsAre("unknown, ended", "alive"));
  EXPECT_THAT(changes, IsEmpty()) << "ordinary watchers must get no early notifications";
  kill_actor(watcher);
  kill_actor(usual);
}

TEST_F(HeartbeatMonitor, ToleratesAFewMissedHeartbeats) {
  heartbeats_for(seconds{2});
  only_c_heartbeats_for(milliseconds{140});
  EXPECT_EQ(state_of("b").state, node_state::alive);
}

// The heartbeat intervals of b vary so much that the phi accrual detector alone would wait longer
// than the heartbeat timeout.
TEST_F(HeartbeatMonitor, SuspectsAtHeartbeatTimeoutRegardlessOfPhi) {
  for (int i = 0; i < 50; ++i) {
    heartbeat("b");
    a.advance(milliseconds{i % 2 == 0 ? 20 : 160});
  }
  heartbeat("b");
  a.advance(milliseconds{380});
  EXPECT_EQ(state_of("b").state, node_state::alive);
  a.advance(milliseconds{40});
  EXPECT_EQ(state_of("b").state, node_state::suspected);
}

TEST_F(HeartbeatMonitor, SuspectedNodeIsAliveAfterHeartbeat) {
  heartbeats_for(seconds{1});
  only_c_heartbeats_for(seconds{1});
  auto before = state_of("b").version;
  heartbeat("b");
  EXPECT_EQ(state_of("b").state, node_state::alive);
  EXPECT_GT(state_of("b").version, before);
  EXPECT_EQ(state_of("b").reason, "is reachable again");
}

// The local node is paused, as by SIGSTOP or CPU starvation. The missing heartbeats are not the
// peers' fault.
TEST_F(HeartbeatMonitor, SuspectsNoNodeAfterLocalPause) {
  heartbeats_for(seconds{1});
  a.pause_for(seconds{30});
  a.advance(milliseconds{20});
  EXPECT_EQ(state_of("b").state, node_state::alive);
  heartbeats_for(seconds{1});
  EXPECT_EQ(state_of("b").state, node_state::alive);
  EXPECT_EQ(state_of("c").state, node_state::alive);
}

TEST_F(HeartbeatMonitor, RestartsHeartbeatTimeoutAfterLocalPause) {
  heartbeats_for(seconds{1});
  a.pause_for(seconds{30});
  a.advance(milliseconds{0});
  only_c_heartbeats_for(milliseconds{380});
  EXPECT_EQ(state_of("b").state, node_state::alive);
  only_c_heartbeats_for(milliseconds{60});
  EXPECT_EQ(state_of("b").state, node_state::suspected);
  EXPECT_EQ(state_of("c").state, node_state::alive);
}

TEST_F(HeartbeatMonitor, SuspectsASilentNodeAlthoughEveryLocalTickIsLate) {
  heartbeats_for(seconds{1});
  for (int i = 0; i < 20; ++i) {
    a.pause_for(milliseconds{250});
    a.advance(milliseconds{0});
    heartbeat("c");
    ASSERT_EQ(state_of("c").state, node_state::alive);
  }
  EXPECT_EQ(state_of("b").state, node_state::suspected);
}

TEST_F(HeartbeatMonitor, SuspectsNodeImmediatelyOnLeave) {
  heartbeats_for(seconds{1});
  receive<message::Leave>("b", 1);
  EXPECT_EQ(state_of("b").state, node_state::suspected);
  EXPECT_EQ(state_of("b").reason, "has shut down");
  heartbeat("b");  // A delayed heartbeat that was sent before the Leave message.
  EXPECT_EQ(state_of("b").state, node_state::suspected);
  heartbeat("b", 2);
  EXPECT_EQ(state_of("b").state, node_state::alive);
}

TEST_F(HeartbeatMonitor, IgnoresLeaveOfEarlierIncarnation) {
  heartbeat("b", 2);
  receive<message::Leave>("b", 1);
  EXPECT_EQ(state_of("b").state, node_state::alive);
}

TEST_F(HeartbeatMonitor, NodeIsAliveIfHeartbeatsContinueLongAfterLeave) {
  heartbeats_for(seconds{1});
  receive<message::Leave>("b", 1);
  a.advance(seconds{1});
  heartbeat("b");
  EXPECT_EQ(state_of("b").state, node_state::alive);
}

TEST_F(HeartbeatMonitor, DetectsRestart) {
  heartbeat("b", 1);
  heartbeat("b", 2);
  EXPECT_EQ(state_of("b").reason, "was restarted");
  auto version = state_of("b").version;
  heartbeat("b", 1);  // A delayed heartbeat of the previous incarnation.
  EXPECT_EQ(state_of("b").version, version);
}

TEST_F(HeartbeatMonitor, SuspectsNodeImmediatelyOnConnectionRefused) {
  heartbeats_for(seconds{1});
  post(monitor, link_down{node_id_of("b"), false});
  a.run();
  EXPECT_EQ(state_of("b").state, node_state::alive);
  post(monitor, link_down{node_id_of("b"), true});
  a.run();
  EXPECT_EQ(state_of("b").state, node_state::suspected);
  EXPECT_THAT(state_of("b").reason, HasSubstr("is gone"));
  heartbeat("b");
  EXPECT_EQ(state_of("b").state, node_state::alive);
}

TEST_F(HeartbeatMonitor, IgnoresConnectionRefusedBeforeFirstHeartbeat) {
  post(monitor, link_down{node_id_of("b"), true});
  a.run();
  EXPECT_EQ(state_of("b").state, node_state::unknown);
}

TEST_F(HeartbeatMonitor, IgnoresForeignNodesAndHeartbeatsWithoutIncarnation) {
  heartbeat("foreign");
  heartbeat("b", 0);
  EXPECT_EQ(state_of("b").state, node_state::unknown);
  EXPECT_EQ(table->snapshot().size(), 2u);
}

TEST_F(HeartbeatMonitor, SendsWatcherCurrentStatesAndThenChanges) {
  heartbeat("b");
  auto watcher = watch();
  ASSERT_EQ(changes.size(), 2u);
  EXPECT_EQ(changes[0].state, node_state::alive);
  EXPECT_EQ(changes[1].state, node_state::unknown);
  heartbeat("c");
  ASSERT_EQ(changes.size(), 3u);
  EXPECT_EQ(changes[2].node, node_id_of("c"));
  EXPECT_GT(changes[2].version, changes[0].version);
  kill_actor(watcher);
  receive<message::Leave>("b", 1);
  EXPECT_EQ(changes.size(), 3u);
}

TEST_F(HeartbeatMonitor, SendsLeaveOnShutdown) {
  a.net->sent.clear();
  caf::anon_send_exit(monitor, caf::exit_reason::user_shutdown);
  a.run();
  ASSERT_EQ(a.net->sent.size(), 2u);
  EXPECT_EQ(a.net->sent[0].second.type(), capnp::typeId<message::Leave>());
}

TEST_F(HeartbeatMonitor, LogsStateChangesAsEvents) {
  heartbeats_for(seconds{1});
  receive<message::Leave>("b", 1);
  EXPECT_THAT(a.log->events,
              ElementsAre("b is reachable (seen from a)", "c is reachable (seen from a)",
                          "b has shut down (seen from a)"));
}

}  // namespace
}  // namespace understudy
