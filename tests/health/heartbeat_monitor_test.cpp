#include "actors/node/health/heartbeat_monitor.hpp"
#include "tests/health/manual_node.hpp"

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
    return {local_handlers{[this](const node_status_changed& change) { to_.push_back(change); }}};
  }

 private:
  std::vector<node_status_changed>& to_;
};

// Members a (this node), b and c; timing of the local profile.
struct HeartbeatMonitor : testing::Test {
  test::manual_node a{{"a", "b", "c"}};
  std::shared_ptr<node_status_table> table = std::make_shared<node_status_table>();
  caf::actor monitor = spawn_heartbeat_monitor(a.system.actors(), a.node, table);
  std::vector<node_status_changed> changes;

  void SetUp() override { a.run(); }
  void TearDown() override {
    caf::anon_send_exit(monitor, caf::exit_reason::kill);
    a.run();
  }

  template <class Body>
  void arrives(const std::string& from, std::uint64_t incarnation) {
    a.node->registry->deliver(
        make_frame<Body>({0, {node_id_of(from), monitor_key()}, monitor_key(), {}},
                         [&](typename Body::Builder body) { body.setIncarnation(incarnation); }));
    a.run();
  }
  void heartbeat(const std::string& from, std::uint64_t incarnation = 1) {
    arrives<message::Heartbeat>(from, incarnation);
  }
  // Both others beat every 20 ms.
  void heartbeats_for(duration d) {
    for (duration passed{}; passed < d; passed += milliseconds{20}) {
      heartbeat("b");
      heartbeat("c");
      a.pass(milliseconds{20});
    }
  }
  void only_c_heartbeats_for(duration d) {
    for (duration passed{}; passed < d; passed += milliseconds{20}) {
      heartbeat("c");
      a.pass(milliseconds{20});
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
  void end(const caf::actor& who) {
    caf::anon_send_exit(who, caf::exit_reason::kill);
    a.run();
  }
};

TEST_F(HeartbeatMonitor, BeatsToEveryOtherMemberAtTheInterval) {
  a.net->sent.clear();
  a.pass(milliseconds{100});
  EXPECT_EQ(a.net->sent.size(), 2u * 5u);
  for (const auto& [to, f] : a.net->sent) {
    EXPECT_NE(to, a.node->id);
    EXPECT_EQ(f.head().to, monitor_key());
  }
}

TEST_F(HeartbeatMonitor, NamesANodeWhoseClockIsOffOnce) {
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
      a.pass(milliseconds{50});
    }
    return std::exchange(a.log->events, {});
  };
  EXPECT_THAT(heartbeats(500), ElementsAre(HasSubstr("b is heard"), HasSubstr("c is heard")));
  EXPECT_THAT(
      heartbeats(60'000),
      ElementsAre("the clock of c is 60.0 s ahead of the other nodes' clocks (seen from a)"));
  EXPECT_THAT(heartbeats(60'000), IsEmpty());
  EXPECT_THAT(a.node->metrics->text(),
              HasSubstr("understudy_clock_ahead_seconds{member=\"c\"} 60"));
  EXPECT_THAT(heartbeats(0), ElementsAre("the clock of c is right again (seen from a)"));
}

TEST_F(HeartbeatMonitor, KnowsNothingOfAMemberThatItNeverHeard) {
  a.pass(seconds{10});
  EXPECT_EQ(state_of("b").state, node_state::unknown);
  EXPECT_FALSE(state_of("b").last_contact);
  EXPECT_THAT(a.log->events, IsEmpty());
}

TEST_F(HeartbeatMonitor, CallsAMemberAliveWhenItIsHeard) {
  heartbeat("b");
  EXPECT_EQ(state_of("b").state, node_state::alive);
  EXPECT_EQ(state_of("b").last_contact, a.time->now());
  EXPECT_EQ(state_of("c").state, node_state::unknown);
}

TEST_F(HeartbeatMonitor, SuspectsAMemberThatFellSilentWithinTheMaximum) {
  heartbeats_for(seconds{2});
  only_c_heartbeats_for(milliseconds{400});
  EXPECT_EQ(state_of("b").state, node_state::suspected);
  EXPECT_THAT(state_of("b").reason, HasSubstr("was not heard for "));
  EXPECT_EQ(state_of("c").state, node_state::alive);
}

TEST_F(HeartbeatMonitor, TellsThoseEarlyWhoWantItSo) {
  std::vector<std::string> early;
  struct early_watcher final : caf::event_based_actor {
    early_watcher(caf::actor_config& config, std::vector<std::string>& to)
        : event_based_actor(config), to_(to) {}
    caf::behavior make_behavior() override {
      return {local_handlers{[this](const node_status_changed& change) {
        to_.push_back(to_string(change.state) + (change.process_ended ? ", ended" : ""));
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
  EXPECT_THAT(changes, IsEmpty()) << "the others hear nothing of all that";
  end(watcher);
  end(usual);
}

TEST_F(HeartbeatMonitor, DoesNotSuspectForASilenceOfAFewBeats) {
  heartbeats_for(seconds{2});
  only_c_heartbeats_for(milliseconds{140});
  EXPECT_EQ(state_of("b").state, node_state::alive);
}

// Its intervals vary so much that phi alone would wait for longer.
TEST_F(HeartbeatMonitor, SuspectsAtTheMaximumWhateverPhiSays) {
  for (int i = 0; i < 50; ++i) {
    heartbeat("b");
    a.pass(milliseconds{i % 2 == 0 ? 20 : 160});
  }
  heartbeat("b");
  a.pass(milliseconds{380});
  EXPECT_EQ(state_of("b").state, node_state::alive);
  a.pass(milliseconds{40});
  EXPECT_EQ(state_of("b").state, node_state::suspected);
}

TEST_F(HeartbeatMonitor, HearsAMemberAgain) {
  heartbeats_for(seconds{1});
  only_c_heartbeats_for(seconds{1});
  auto before = state_of("b").version;
  heartbeat("b");
  EXPECT_EQ(state_of("b").state, node_state::alive);
  EXPECT_GT(state_of("b").version, before);
  EXPECT_EQ(state_of("b").reason, "is heard again");
}

// SIGSTOP of this node, or a starved machine: the silence was its own.
TEST_F(HeartbeatMonitor, SuspectsNobodyAfterItWasItselfNotScheduled) {
  heartbeats_for(seconds{1});
  a.stop_for(seconds{30});
  a.pass(milliseconds{20});
  EXPECT_EQ(state_of("b").state, node_state::alive);
  heartbeats_for(seconds{1});
  EXPECT_EQ(state_of("b").state, node_state::alive);
  EXPECT_EQ(state_of("c").state, node_state::alive);
}

TEST_F(HeartbeatMonitor, SuspectsAgainOnceItHasListenedForTheMaximum) {
  heartbeats_for(seconds{1});
  a.stop_for(seconds{30});
  a.pass(milliseconds{0});
  only_c_heartbeats_for(milliseconds{380});
  EXPECT_EQ(state_of("b").state, node_state::alive);
  only_c_heartbeats_for(milliseconds{60});
  EXPECT_EQ(state_of("b").state, node_state::suspected);
  EXPECT_EQ(state_of("c").state, node_state::alive);
}

TEST_F(HeartbeatMonitor, SuspectsAtOnceWhoSaysGoodbye) {
  heartbeats_for(seconds{1});
  arrives<message::Leave>("b", 1);
  EXPECT_EQ(state_of("b").state, node_state::suspected);
  EXPECT_EQ(state_of("b").reason, "said goodbye");
  heartbeat("b");  // overtaken by the goodbye
  EXPECT_EQ(state_of("b").state, node_state::suspected);
  heartbeat("b", 2);
  EXPECT_EQ(state_of("b").state, node_state::alive);
}

TEST_F(HeartbeatMonitor, IgnoresTheGoodbyeOfAnEarlierIncarnation) {
  heartbeat("b", 2);
  arrives<message::Leave>("b", 1);
  EXPECT_EQ(state_of("b").state, node_state::alive);
}

TEST_F(HeartbeatMonitor, HearsAMemberThatSaidGoodbyeAndStayed) {
  heartbeats_for(seconds{1});
  arrives<message::Leave>("b", 1);
  a.pass(seconds{1});
  heartbeat("b");
  EXPECT_EQ(state_of("b").state, node_state::alive);
}

TEST_F(HeartbeatMonitor, TellsOfARestart) {
  heartbeat("b", 1);
  heartbeat("b", 2);
  EXPECT_EQ(state_of("b").reason, "was restarted");
  auto version = state_of("b").version;
  heartbeat("b", 1);  // late
  EXPECT_EQ(state_of("b").version, version);
}

TEST_F(HeartbeatMonitor, SuspectsAtOnceWhenNothingListensAtAMembersAddress) {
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

TEST_F(HeartbeatMonitor, SaysNothingOfAMemberThatWasNeverThere) {
  post(monitor, link_down{node_id_of("b"), true});
  a.run();
  EXPECT_EQ(state_of("b").state, node_state::unknown);
}

TEST_F(HeartbeatMonitor, IgnoresStrangersAndBeatsWithoutIncarnation) {
  heartbeat("stranger");
  heartbeat("b", 0);
  EXPECT_EQ(state_of("b").state, node_state::unknown);
  EXPECT_EQ(table->snapshot().size(), 2u);
}

TEST_F(HeartbeatMonitor, TellsAWatcherTheStatesAtOnceAndThenEveryChange) {
  heartbeat("b");
  auto watcher = watch();
  ASSERT_EQ(changes.size(), 2u);
  EXPECT_EQ(changes[0].state, node_state::alive);
  EXPECT_EQ(changes[1].state, node_state::unknown);
  heartbeat("c");
  ASSERT_EQ(changes.size(), 3u);
  EXPECT_EQ(changes[2].node, node_id_of("c"));
  EXPECT_GT(changes[2].version, changes[0].version);
  end(watcher);
  arrives<message::Leave>("b", 1);
  EXPECT_EQ(changes.size(), 3u);
}

TEST_F(HeartbeatMonitor, SaysGoodbyeWhenItsNodeStops) {
  a.net->sent.clear();
  caf::anon_send_exit(monitor, caf::exit_reason::user_shutdown);
  a.run();
  ASSERT_EQ(a.net->sent.size(), 2u);
  EXPECT_EQ(a.net->sent[0].second.type(), capnp::typeId<message::Leave>());
}

TEST_F(HeartbeatMonitor, WritesPlainSentences) {
  heartbeats_for(seconds{1});
  arrives<message::Leave>("b", 1);
  EXPECT_THAT(a.log->events, ElementsAre("b is heard (seen from a)", "c is heard (seen from a)",
                                         "b said goodbye (seen from a)"));
}

}  // namespace
}  // namespace understudy
