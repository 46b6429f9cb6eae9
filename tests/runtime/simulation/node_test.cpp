/// Tests the lifecycle of simulated nodes: crash, kill, pause, stop and restart.

#include "runtime/simulation/gtest.hpp"
#include "tests/runtime/simulation/toy.hpp"

namespace understudy {
namespace {

using namespace std::chrono_literals;

struct SimulatedNode : testing::Test {
  std::shared_ptr<toy::observations> seen = std::make_shared<toy::observations>();
  simulation sim{{.nodes = {"a", "b", "c"}, .seed = test_seed()},
                 toy::heartbeat_program(seen, 10ms, true)};
};

TEST_F(SimulatedNode, SendsNothingAfterACrashAndRestartsWithNewIncarnation) {
  sim.run_for(1s);
  auto old = sim.node("a").context();
  sim.node("a").crash();
  EXPECT_FALSE(sim.node("a").running());
  EXPECT_EQ(sim.node("a").context(), nullptr);
  sim.run_for(10ms);  // Deliver the frames in flight.
  const auto received = seen->heartbeats_from[{"a", "b"}];
  sim.run_for(1s);
  EXPECT_EQ(seen->heartbeats_from[(std::pair{std::string{"a"}, std::string{"b"}})], received);
  sim.node("a").start();
  EXPECT_NE(sim.node("a").context()->incarnation, old->incarnation);
  sim.run_for(1s);
  EXPECT_GT((seen->heartbeats_from[{"a", "b"}]), received + 90);
  EXPECT_EQ(sim.node("a").start_count(), 2u);
}

TEST_F(SimulatedNode, DisablesThePortsOfAPreviousIncarnation) {
  sim.run_for(100ms);
  auto old = sim.node("a").context();
  auto actor = sim.node("a").root();
  sim.node("a").restart();
  auto fired = false;
  old->ports.clock->after(1ms, sim.node("a").root(), task{[&] { fired = true; }});
  old->ports.executor->run(
      lane::log, [&] { fired = true; }, actor, task{});
  EXPECT_FALSE(old->ports.disk->open("heartbeats", open_mode::read));
  auto f = make_frame<message::Heartbeat>({0, {old->id, {}}, toy::heartbeat_actor_key(), {}},
                                          [](message::Heartbeat::Builder) {});
  EXPECT_EQ(old->ports.network->send(sim.node("b").id(), f), errc::unreachable);
  const auto lines = sim.timeline().entries().size();
  old->ports.log->write(severity::info, "ghost");
  EXPECT_EQ(sim.timeline().entries().size(), lines);
  const auto then = old->ports.clock->now();
  sim.run_for(1s);
  EXPECT_FALSE(fired);
  EXPECT_EQ(old->ports.clock->now(), then);
}

TEST_F(SimulatedNode, FiresNoTimerOfACrashedIncarnation) {
  auto fired = 0;
  auto& d = sim.add_node("d", toy::scripted_program([&](toy::scripted& self) {
                           self.after(500ms, [&] { ++fired; });
                         }));
  d.start();
  sim.run_for(400ms);
  d.restart();
  sim.run_for(400ms);
  EXPECT_EQ(fired, 0);
  sim.run_for(200ms);
  EXPECT_EQ(fired, 1);
}

TEST_F(SimulatedNode, LosesUnsyncedWritesOnPowerLossButNotOnKill) {
  auto lost = 0;
  for (int i = 0; i < 30; ++i) {
    for (const auto power_loss : {true, false}) {
      auto& a = sim.node("a");
      auto f = std::move(*a.context()->ports.disk->open("mine", open_mode::create));
      ASSERT_TRUE(a.context()->ports.disk->sync_directory(""));
      ASSERT_TRUE(f->truncate(0));
      ASSERT_TRUE(f->sync());
      const std::array<std::byte, 8> some{};
      ASSERT_TRUE(f->write_at(0, some));
      power_loss ? a.crash() : a.kill();
      a.start();
      auto again = std::move(*a.context()->ports.disk->open("mine", open_mode::read));
      if (!power_loss) {
        ASSERT_EQ(*again->size(), 8u);
      }
      lost += *again->size() == 0;
    }
  }
  EXPECT_GT(lost, 0);
}

TEST_F(SimulatedNode, RestartsWithAnEmptyDiskWhenItIsReplaced) {
  sim.run_for(1s);
  EXPECT_GT(sim.node("a").disk().used_bytes(), 0u);
  sim.node("a").restart_empty();
  EXPECT_EQ(sim.node("a").disk().used_bytes(), 0u);
}

TEST_F(SimulatedNode, DoesNothingWhilePausedAndCatchesUpWhenResumed) {
  sim.run_for(100ms);
  auto& a = sim.node("a");
  a.pause();
  sim.run_for(5ms);
  const auto ticks = seen->ticks["a"];
  const auto received = seen->heartbeats_received["a"];
  const auto before = a.context()->ports.clock->now();
  sim.run_for(1s);
  EXPECT_EQ(seen->ticks["a"], ticks);
  EXPECT_EQ(seen->heartbeats_received["a"], received);
  EXPECT_EQ(a.context()->ports.clock->now() - before, 1s) << "clocks keep running during a pause";
  a.resume();
  sim.run_for(1ms);
  EXPECT_GT(seen->heartbeats_received["a"], received + 190);
  EXPECT_EQ(seen->ticks["a"], ticks + 1) << "one timer was due";
}

TEST_F(SimulatedNode, DropsQueuedFramesWhenCrashingWhilePaused) {
  sim.node("a").pause();
  sim.run_for(1s);
  const auto received = seen->heartbeats_received["a"];
  sim.node("a").crash();
  sim.run_for(1ms);
  sim.node("a").start();
  sim.run_for(1ms);
  EXPECT_LE(seen->heartbeats_received["a"], received + 4);
}

TEST_F(SimulatedNode, StopsGracefully) {
  EXPECT_TRUE(sim.node("a").stop());
  EXPECT_FALSE(sim.node("a").running());
  sim.run_for(10s);
  EXPECT_EQ(sim.node("a").start_count(), 1u);
}

TEST(NodeExit, TriggersARestartAfterTheRestartDelay) {
  simulation sim{{.nodes = {"a"}, .restart_delay = 300ms},
                 toy::scripted_program([](toy::scripted& self) {
                   self.after(1s, [&self] { self.quit(caf::sec::runtime_error); });
                 })};
  sim.run_for(1100ms);
  EXPECT_FALSE(sim.node("a").running());
  EXPECT_NE(sim.node("a").exit_message(), "");
  sim.run_for(300ms);
  EXPECT_TRUE(sim.node("a").running());
  EXPECT_EQ(sim.node("a").start_count(), 2u);
}

TEST(NodeExit, ReportsAProgramThatFailsToStart) {
  simulation sim{{.nodes = {"a"}}, [](caf::actor_system&, const node_ptr&) -> caf::actor {
                   throw std::runtime_error{"data directory of another cluster"};
                 }};
  EXPECT_FALSE(sim.node("a").running());
  EXPECT_NE(sim.node("a").exit_message().find("another cluster"), std::string::npos);
}

TEST(NodeActors, TerminateWhenTheNodeCrashes) {
  auto seen = std::make_shared<toy::observations>();
  simulation sim{{.nodes = {"a"}}, toy::scripted_program([&](toy::scripted& self) {
                   for (int i = 0; i < 10; ++i)
                     self.link_to(self.spawn<toy::heartbeat_actor>(self.shared_node(), seen,
                                                                   duration{1ms}, false));
                 })};
  sim.run_for(10ms);
  EXPECT_NO_THROW(sim.node("a").crash());
}

TEST(NodeActors, ThatSurviveACrashFailTheRun) {
  auto seen = std::make_shared<toy::observations>();
  caf::actor stray;
  simulation sim{{.nodes = {"a"}}, toy::scripted_program([&](toy::scripted& self) {
                   stray = self.spawn<toy::heartbeat_actor>(self.shared_node(), seen, duration{1ms},
                                                            false);
                 })};
  sim.run_for(10ms);
  EXPECT_THROW(sim.node("a").crash(), simulation_failure);
  // Terminate the stray actor, so that the actor does not outlive the actor system.
  caf::anon_send_exit(stray, caf::exit_reason::kill);
  stray = {};
}

TEST(NodeActors, SpawnedByATestTerminateWithTheNode) {
  auto seen = std::make_shared<toy::observations>();
  simulation sim{{.nodes = {"a"}}, toy::scripted_program({})};
  auto guest = sim.node("a").spawn([&](caf::actor_system& system, const node_ptr& node) {
    return caf::actor_cast<caf::actor>(
        system.spawn<toy::heartbeat_actor>(node, seen, duration{1ms}, false));
  });
  sim.run_for(10ms);
  EXPECT_GT(seen->ticks["a"], 8u);
  EXPECT_NO_THROW(sim.node("a").restart());
  const auto ticks = seen->ticks["a"];
  sim.run_for(10ms);
  EXPECT_EQ(seen->ticks["a"], ticks);
}

TEST(NodeMembers, AreKnownToEveryNodeSortedByName) {
  simulation sim{{.nodes = {"c", "a", "b"}, .auto_start = false}, toy::scripted_program({})};
  sim.add_node("client", toy::scripted_program({}), false);
  sim.node("a").start();
  std::vector<std::string> names;
  for (const auto& member : sim.node("a").context()->nodes()) names.push_back(member.name);
  EXPECT_EQ(names, (std::vector<std::string>{"a", "b", "c"}));
}

// Regression test: heal_all() during a node's shutdown used to leave the node down.
TEST(SimNode, RestartsIfHealedWhileStopping) {
  simulation sim{{.nodes = {"a"}}, toy::scripted_program([](toy::scripted& self) {
                   self.set_exit_handler([&self](const caf::exit_msg& exit) {
                     self.after(200ms, [&self, reason = exit.reason] { self.quit(reason); });
                   });
                 })};
  sim.node("a").request_stop();
  sim.run_for(10ms);
  sim.heal_all();
  EXPECT_EQ(sim.node("a").start_count(), 1u) << "the node is still shutting down";
  sim.run_for(1s);
  EXPECT_TRUE(sim.node("a").running());
  EXPECT_EQ(sim.node("a").start_count(), 2u);
}

}  // namespace
}  // namespace understudy
