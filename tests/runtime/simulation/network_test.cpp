/// Tests the fault injection of the simulated network: delay, loss, duplication, reordering,
/// partitions, corruption and bandwidth limits.

#include "runtime/simulation/gtest.hpp"
#include "runtime/simulation/simulate_work.hpp"
#include "tests/runtime/simulation/toy.hpp"

#include <algorithm>

namespace understudy {
namespace {

using namespace std::chrono_literals;

struct SimulatedNetwork : testing::Test {
  std::shared_ptr<toy::observations> seen = std::make_shared<toy::observations>();
  simulation sim{{.nodes = {"a", "b", "c"}, .seed = test_seed()},
                 toy::heartbeat_program(seen, 1ms)};

  std::uint64_t received(const std::string& from, const std::string& to) {
    return seen->heartbeats_from[{from, to}];
  }
  /// Runs for `length` and returns the number of frames delivered during that time.
  std::uint64_t received_during(duration length, const std::string& from, const std::string& to) {
    const auto before = received(from, to);
    sim.run_for(length);
    return received(from, to) - before;
  }
};

TEST_F(SimulatedNetwork, DeliversAllFramesInOrderWithoutFaults) {
  sim.run_for(2s);
  const auto& order = seen->order[{"a", "b"}];
  ASSERT_GT(order.size(), 1990u);
  EXPECT_TRUE(std::is_sorted(order.begin(), order.end()));
  const auto counts = sim.network().stats();
  EXPECT_EQ(counts.lost + counts.cut + counts.duplicated + counts.corrupted, 0u);
  EXPECT_LE(counts.rejected, 3u) << "sends are rejected only while the nodes start";
}

TEST_F(SimulatedNetwork, DropsTheConfiguredFractionOfFrames) {
  sim.network().set_loss(0.1);
  sim.run_for(10s);
  const auto counts = sim.network().stats("a", "b");
  EXPECT_NEAR(static_cast<double>(counts.lost) / static_cast<double>(counts.sent), 0.1, 0.02);
  sim.network().heal();
  EXPECT_GE(received_during(1s, "a", "b"), 999u);
}

TEST_F(SimulatedNetwork, ARestartLosesTheFramesThatWaitedForTheProcess) {
  sim.node("b").call([] { simulate_work(500ms); });
  sim.run_for(400ms);
  sim.node("b").restart();
  EXPECT_LE(received_during(200ms, "a", "b"), 201u);
  sim.node("b").pause();
  sim.run_for(400ms);
  sim.node("b").restart();
  EXPECT_LE(received_during(200ms, "a", "b"), 201u);
}

TEST_F(SimulatedNetwork, AProcessThatEndsInASlowHandlerSendsNothingMore) {
  const auto send_late = [a = sim.node("a").context(), b = sim.node("b").id()] {
    simulate_work(500ms);
    (void)a->send(b, make_frame<message::Heartbeat>(
                         {0, {a->id, {}}, toy::heartbeat_actor_key(), {}},
                         [](message::Heartbeat::Builder out) { out.setSequence(1'000'000); }));
  };
  sim.node("a").call(send_late);
  sim.node("a").restart();
  EXPECT_GE(received_during(100ms, "a", "b"), 99u) << "the new process has a new connection";
  sim.run_for(1s);
  const auto& order = seen->order[{"a", "b"}];
  EXPECT_LT(std::ranges::max(order), 1'000'000u);
}

TEST_F(SimulatedNetwork, AppliesTheConfiguredDelay) {
  sim.network().set_delay(30ms, 50ms);
  sim.run_for(100ms);
  const auto before = received("a", "b");
  sim.network().isolate({"b"});
  EXPECT_EQ(received_during(100ms, "a", "b"), 0u) << "a partition drops the frames in flight";
  sim.network().heal();
  EXPECT_EQ(received_during(29ms, "a", "b"), 0u);
  EXPECT_GT(received_during(40ms, "a", "b"), 0u);
  EXPECT_GT(before, 0u);
}

TEST_F(SimulatedNetwork, PreservesOrderUnlessReorderingIsEnabled) {
  sim.network().set_delay(0ms, 20ms);
  sim.run_for(1s);
  auto& order = seen->order[{"a", "b"}];
  EXPECT_TRUE(std::is_sorted(order.begin(), order.end()));
  sim.network().set_reordering(0.2);
  sim.run_for(1s);
  EXPECT_FALSE(std::is_sorted(order.begin(), order.end()));
}

TEST_F(SimulatedNetwork, DuplicatesTheConfiguredFractionOfFrames) {
  sim.network().set_duplication(0.25);
  sim.run_for(4s);
  const auto counts = sim.network().stats("a", "b");
  EXPECT_NEAR(static_cast<double>(counts.duplicated) / static_cast<double>(counts.sent), 0.25,
              0.04);
  auto order = seen->order[{"a", "b"}];
  std::sort(order.begin(), order.end());
  EXPECT_NE(std::adjacent_find(order.begin(), order.end()), order.end());
}

// {a} | {b, c}
TEST_F(SimulatedNetwork, SplitsBothWaysAndHeals) {
  sim.run_for(100ms);
  sim.network().split({"a"}, {"b", "c"});
  EXPECT_EQ(received_during(500ms, "a", "b"), 0u);
  EXPECT_EQ(received_during(500ms, "c", "a"), 0u);
  EXPECT_GT(received_during(500ms, "b", "c"), 490u);
  sim.network().heal();
  EXPECT_GT(received_during(500ms, "a", "b"), 490u);
}

// a -/-> b, b -> a
TEST_F(SimulatedNetwork, CutsOneWay) {
  sim.network().cut("a", "b");
  sim.run_for(1s);
  EXPECT_EQ(received("a", "b"), 0u);
  EXPECT_GT(received("b", "a"), 990u);
  sim.network().heal_link("a", "b");
  EXPECT_GT(received_during(500ms, "a", "b"), 490u);
}

TEST_F(SimulatedNetwork, HoldsFramesOfACloggedLinkAndThenDeliversThemInOrder) {
  sim.run_for(10ms);
  sim.network().clog("a", "b", 300ms);
  const auto before = received("a", "b");
  EXPECT_LE(received_during(299ms, "a", "b"), 1u)
      << "only a frame that was already in flight arrives";
  sim.run_for(2ms);
  EXPECT_GT(received("a", "b"), before + 290);
  const auto& order = seen->order[{"a", "b"}];
  EXPECT_TRUE(std::is_sorted(order.begin(), order.end()));
}

TEST_F(SimulatedNetwork, DetectsCorruptedFramesByChecksum) {
  sim.network().set_corruption(0.5);
  sim.run_for(4s);
  const auto counts = sim.network().stats();
  EXPECT_GT(counts.corrupted, 10'000u);
  EXPECT_EQ(counts.corruption_detected, counts.corrupted);
  EXPECT_GT(sim.timeline().count("frame_dropped reason=corrupted"), 0u);
}

TEST_F(SimulatedNetwork, EnforcesTheBandwidthLimit) {
  sim.network().heal();
  auto context = sim.node("a").context();
  const auto to = sim.node("b").id();
  std::size_t size = 0;
  auto f = make_frame<message::Heartbeat>({0, {context->id, {}}, toy::heartbeat_actor_key(), {}},
                                          [](message::Heartbeat::Builder) {});
  size = f.size();
  sim.network().rules_for("a", "b").bytes_per_second = size * 100;
  sim.run_for(1s);
  EXPECT_NEAR(static_cast<double>(received("a", "b")), 100, 3);
  // Frames beyond the bandwidth are queued. Beyond the in-flight limit, send() fails.
  errc answer = errc::none;
  for (std::size_t i = 0; i < (80u << 20) / size && answer == errc::none; ++i)
    answer = context->send(to, f);
  EXPECT_EQ(answer, errc::overloaded);
}

TEST_F(SimulatedNetwork, ReturnsUnreachableForANodeThatIsDownOrUnknown) {
  auto context = sim.node("a").context();
  auto f = make_frame<message::Heartbeat>({0, {context->id, {}}, toy::heartbeat_actor_key(), {}},
                                          [](message::Heartbeat::Builder) {});
  sim.node("b").crash();
  EXPECT_EQ(context->send(sim.node("b").id(), f), errc::unreachable);
  EXPECT_EQ(context->send(node_id_of("nobody"), f), errc::unreachable);
  EXPECT_EQ(context->send(sim.node("c").id(), f), errc::none);
}

TEST_F(SimulatedNetwork, CountsFramesWithoutAReceivingActor) {
  auto context = sim.node("a").context();
  auto f = make_frame<message::Heartbeat>({0, {context->id, {}}, actor_key_of("nobody"), {}},
                                          [](message::Heartbeat::Builder) {});
  EXPECT_EQ(context->send(sim.node("b").id(), f), errc::none);
  sim.run_for(10ms);
  EXPECT_EQ(sim.network().stats("a", "b").no_receiver, 1u);
  EXPECT_EQ(sim.timeline().count("frame_dropped reason=no_receiver"), 1u);
}

}  // namespace
}  // namespace understudy
