/// Tests the simulated per-node clock: offset, drift, wall-clock jumps and timers, and CAF's
/// timers.

#include "runtime/simulation/gtest.hpp"
#include "tests/runtime/simulation/toy.hpp"

#include <caf/after.hpp>
#include <caf/event_based_actor.hpp>
#include <caf/response_promise.hpp>

namespace understudy {
namespace {

using namespace std::chrono_literals;

struct SimulatedClock : testing::Test {
  simulation sim{{.nodes = {"a", "b"}, .seed = test_seed()}, toy::scripted_program({})};

  time_point now(const std::string& name) { return sim.node(name).context()->ports.clock->now(); }
  std::int64_t wall(const std::string& name) {
    return sim.node(name).context()->ports.clock->wall_ms();
  }
  /// Sets a timer on the node's clock and returns the virtual time until the timer fires.
  duration fires_after(const std::string& name, duration delay) {
    auto& node = sim.node(name);
    const auto from = sim.now();
    std::optional<duration> fired;
    node.context()->ports.clock->after(delay, node.root(), task{[&] { fired = sim.now() - from; }});
    EXPECT_TRUE(sim.run_until([&] { return fired.has_value(); }, delay * 3 + 1s));
    return fired.value_or(duration{0});
  }
};

TEST_F(SimulatedClock, CanAdvanceWithEachReading) {
  EXPECT_EQ(now("a"), now("a"));
  sim.node("a").clock().set_step_per_reading(1ns);
  const auto first = now("a");
  EXPECT_EQ(now("a"), first + 1ns);
  EXPECT_EQ(fires_after("a", 1s), 1s);
}

TEST_F(SimulatedClock, DiffersBetweenNodesAndBetweenIncarnations) {
  EXPECT_NE(now("a"), now("b"));
  const auto before = now("a");
  sim.node("a").restart();
  EXPECT_NE(now("a"), before);
}

TEST_F(SimulatedClock, AdvancesWithVirtualTime) {
  const auto before = now("a");
  const auto wall_before = wall("a");
  sim.run_for(1234ms);
  EXPECT_EQ(now("a") - before, 1234ms);
  EXPECT_EQ(wall("a") - wall_before, 1234);
  EXPECT_EQ(fires_after("a", 250ms), 250ms);
  EXPECT_EQ(fires_after("a", -5ms), 0ms);
}

TEST_F(SimulatedClock, DriftAffectsTimeAndTimers) {
  sim.node("a").clock().set_drift(100'000);  // 10% fast
  const auto before = now("a");
  sim.run_for(10s);
  EXPECT_EQ(now("a") - before, 11s);
  EXPECT_NEAR(static_cast<double>(fires_after("a", 1100ms).count()), 1e9, 10);
  sim.node("b").clock().set_drift(-500'000);
  const auto b_before = now("b");
  sim.run_for(10s);
  EXPECT_EQ(now("b") - b_before, 5s);
  EXPECT_NEAR(static_cast<double>(fires_after("b", 1s).count()), 2e9, 10);
}

TEST_F(SimulatedClock, NeverFiresATimerEarlyInLocalTime) {
  auto& a = sim.node("a");
  const auto due = now("a") + 1s;
  std::optional<time_point> fired;
  a.context()->ports.clock->after(1s, a.root(), task{[&] { fired = now("a"); }});
  sim.run_for(500ms);
  a.clock().set_drift(-900'000);  // Slow the clock while the timer is pending.
  EXPECT_TRUE(sim.run_until([&] { return fired.has_value(); }, 60s));
  EXPECT_GE(*fired, due);
  EXPECT_LT(*fired - due, 1ms);
}

TEST_F(SimulatedClock, JumpAffectsOnlyTheWallClock) {
  const auto before = now("a");
  const auto wall_before = wall("a");
  sim.node("a").clock().jump(-1h);
  EXPECT_EQ(now("a"), before);
  EXPECT_EQ(wall("a") - wall_before, -3'600'000);
  EXPECT_EQ(wall("b"), wall_before);
  sim.node("a").clock().heal();
  EXPECT_EQ(wall("a"), wall_before);
}

TEST_F(SimulatedClock, KeepsWallTimeAcrossARestart) {
  sim.run_for(10s);
  sim.node("a").clock().jump(5s);
  sim.node("a").restart();
  EXPECT_EQ(wall("a") - wall("b"), 5000);
}

/// Runs plain CAF actors, which use CAF's timers instead of the node's clock interface.
struct SimulatedCafClock : testing::Test {
  using times = std::vector<duration>;
  using plain_actor = std::function<caf::behavior(caf::event_based_actor*)>;

  times fired;  ///< The virtual times at which timers fired.
  simulation sim{{.nodes = {"a", "b"}, .seed = test_seed()}, toy::scripted_program({})};

  caf::actor spawn(const std::string& name, const plain_actor& body) {
    return sim.node(name).spawn([&](caf::actor_system& system, const node_ptr&) {
      // Without an argument, CAF 0.17 dereferences a null pointer, which UBSan reports.
      return system.spawn([body](caf::event_based_actor* self, int) { return body(self); }, 0);
    });
  }
  /// Returns an actor that sends one delayed message to itself for each of `delays`.
  plain_actor delayed_sender(const times& delays) {
    return [this, delays](caf::event_based_actor* self) -> caf::behavior {
      for (const auto delay : delays) self->delayed_send(self, delay, 1);
      return {[this](int) { fired.push_back(sim.now()); }};
    };
  }
};

TEST_F(SimulatedCafClock, DeliversDelayedMessagesOnTime) {
  spawn("a", delayed_sender({3s, 48h}));
  spawn("a", delayed_sender({1s, 0s, 3s}));
  spawn("b", delayed_sender({2s}));
  sim.run_for(72h);
  EXPECT_EQ(fired, (times{0s, 1s, 2s, 3s, 3s, 48h}));
}

TEST_F(SimulatedCafClock, TimesOutAnUnansweredRequest) {
  const auto silent = spawn("a", [](caf::event_based_actor* self) -> caf::behavior {
    auto unanswered = std::make_shared<caf::response_promise>();
    return {[self, unanswered](int) { return *unanswered = self->make_response_promise(); }};
  });
  spawn("a", [&](caf::event_based_actor* self) -> caf::behavior {
    self->request(silent, 1s, 1)
        .then([](int) { ADD_FAILURE() << "the request was answered"; },
              [this](const caf::error& reason) {
                EXPECT_TRUE(reason == caf::sec::request_timeout);
                fired.push_back(sim.now());
              });
    return {[](int) {}};
  });
  sim.run_for(60s);
  EXPECT_EQ(fired, times{1s});
}

TEST_F(SimulatedCafClock, RepeatsABehaviorTimeout) {
  spawn("a", [this](caf::event_based_actor* self) -> caf::behavior {
    return {[](int) {}, caf::after(1s) >>
                            [this, self] {
                              EXPECT_TRUE(self->clock().now() == sim.node("a").clock().now());
                              fired.push_back(sim.now());
                            }};
  });
  sim.run_for(3500ms);
  EXPECT_EQ(fired, (times{1s, 2s, 3s}));
}

TEST_F(SimulatedCafClock, FollowsTheDriftOfEachNode) {
  spawn("a", delayed_sender({1s}));
  spawn("b", delayed_sender({1s}));
  sim.run_for(500ms);
  sim.node("a").clock().set_drift(-500'000);
  sim.run_for(60s);
  EXPECT_EQ(fired, (times{1s, 1500ms}));
}

TEST_F(SimulatedCafClock, DefersTheTimersOfAPausedNode) {
  spawn("a", delayed_sender({1s, 3s, 6s}));
  spawn("b", delayed_sender({2s}));
  sim.node("a").pause();
  sim.run_for(5s);
  sim.node("a").call([] {});
  EXPECT_EQ(fired, times{2s});
  sim.node("a").resume();
  sim.run_for(60s);
  EXPECT_EQ(fired, (times{2s, 5s, 5s, 6s}));
}

// Only a timer keeps the child actor alive, so the crash must drop the timer to end the child.
TEST_F(SimulatedCafClock, DropsTheTimersOfACrashedNode) {
  spawn("a", delayed_sender({1s}));
  spawn("a", [this](caf::event_based_actor* self) -> caf::behavior {
    self->spawn(
        [body = delayed_sender({1s})](caf::event_based_actor* child, int) { return body(child); },
        0);
    return {};
  });
  spawn("b", delayed_sender({2s}));
  sim.node("a").restart();
  spawn("a", delayed_sender({3s}));
  sim.run_for(60s);
  EXPECT_EQ(fired, (times{2s, 3s}));
}

TEST_F(SimulatedCafClock, CausesEventsOnlyForTimers) {
  spawn("a", delayed_sender({}));
  const auto events_before = sim.event_count();
  sim.run_for(60s);
  EXPECT_EQ(sim.event_count(), events_before);
  spawn("a", delayed_sender({1s, 1s, 2s}));
  sim.run_for(60s);
  EXPECT_EQ(sim.event_count(), events_before + 2);
}

}  // namespace
}  // namespace understudy
