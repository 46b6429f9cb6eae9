/// Tests the effect of each fault kind in simulation, and that the effect ends with the fault.

#include "runtime/ports/whole_file.hpp"
#include "runtime/simulation/gtest.hpp"
#include "tests/runtime/simulation/toy.hpp"

#include <array>
#include <set>

namespace understudy {
namespace {

using namespace std::chrono_literals;

const std::vector<std::string> five_nodes{"a", "b", "c", "d", "e"};

/// A simulated cluster whose nodes send a heartbeat every millisecond.
struct heartbeat_cluster {
  explicit heartbeat_cluster(std::vector<std::string> nodes)
      : sim{{.nodes = std::move(nodes), .seed = test_seed()}, toy::heartbeat_program(seen, 1ms)} {
    sim.run_for(50ms);
  }
  void inject(fault_kind kind, std::vector<std::string> nodes, double amount = 0) {
    sim.play({{{0s, 100ms, kind, std::move(nodes), amount}}, 100ms});
    sim.run_for(10ms);
  }
  /// Runs for 50 ms and returns the pairs that delivered heartbeats. "ab" means that b received a
  /// heartbeat from a.
  std::set<std::string> connected_pairs() {
    auto before = seen->heartbeats_from;
    sim.run_for(50ms);
    std::set<std::string> pairs;
    for (const auto& [pair, count] : seen->heartbeats_from)
      if (count > before[pair]) pairs.insert(pair.first + pair.second);
    return pairs;
  }
  std::uint64_t frames_in_flight() {
    const auto counts = sim.network().stats();
    return counts.sent - counts.delivered;
  }
  void expect_recovered() {
    sim.run_for(500ms);
    const auto count = sim.nodes().size();
    EXPECT_EQ(connected_pairs().size(), count * (count - 1));
    EXPECT_LT(frames_in_flight(), count * count);
  }

  std::shared_ptr<toy::observations> seen = std::make_shared<toy::observations>();
  simulation sim;
};

/// Returns every ordered pair of distinct nodes.
std::set<std::string> all_pairs(const std::vector<std::string>& nodes) {
  std::set<std::string> pairs;
  for (const auto& x : nodes)
    for (const auto& y : nodes)
      if (x != y) pairs.insert(x + y);
  return pairs;
}

// a - b - c - d - e - a
TEST(FaultKind, RingPartitionGivesEachNodeADifferentMajority) {
  heartbeat_cluster cluster{five_nodes};
  cluster.inject(fault_kind::partition_ring, five_nodes);
  EXPECT_EQ(cluster.connected_pairs(),
            (std::set<std::string>{"ab", "ba", "bc", "cb", "cd", "dc", "de", "ed", "ea", "ae"}));
  cluster.sim.run_for(100ms);
  EXPECT_EQ(cluster.connected_pairs(), all_pairs(five_nodes));
}

// a - c - b
TEST(FaultKind, RingPartitionOfThreeNodesHasABridgeNode) {
  heartbeat_cluster cluster{{"a", "b", "c"}};
  cluster.inject(fault_kind::partition_ring, {"a", "b", "c"});
  EXPECT_EQ(cluster.connected_pairs(), (std::set<std::string>{"ac", "ca", "bc", "cb"}));
}

TEST(FaultKind, OneWayPartitionDropsOneDirection) {
  heartbeat_cluster cluster{{"a", "b", "c", "d"}};
  cluster.inject(fault_kind::partition_one_way, {"a", "b"});
  auto expected = all_pairs({"a", "b", "c", "d"});
  for (const auto* lost : {"ac", "ad", "bc", "bd"}) expected.erase(lost);
  EXPECT_EQ(cluster.connected_pairs(), expected);
  cluster.sim.run_for(100ms);
  EXPECT_EQ(cluster.connected_pairs(), all_pairs({"a", "b", "c", "d"}));
}

TEST(FaultKind, CutClientsDisconnectsOnlyClients) {
  heartbeat_cluster cluster{{"a", "b"}};
  auto& sim = cluster.sim;
  sim.add_node("client", toy::heartbeat_program(cluster.seen, 1ms), false).start();
  sim.run_for(50ms);
  EXPECT_GT(sim.network().stats("client", "a").delivered, 40u);
  cluster.inject(fault_kind::cut_clients, {});
  const auto before = sim.network().stats("client", "a").delivered;
  EXPECT_EQ(cluster.connected_pairs(), all_pairs({"a", "b"}));
  EXPECT_EQ(sim.network().stats("client", "a").delivered, before);
  sim.run_for(100ms);
  EXPECT_GT(sim.network().stats("client", "a").delivered, before);
}

TEST(FaultKind, ThrottleQueuesFramesUntilTheFaultEnds) {
  heartbeat_cluster cluster{{"a", "b"}};
  const auto sent = cluster.sim.network().stats().sent;
  cluster.inject(fault_kind::throttle, {}, 1000);
  cluster.sim.run_for(85ms);
  const auto queued = cluster.frames_in_flight();
  EXPECT_GT(queued, (cluster.sim.network().stats().sent - sent) / 2);
  cluster.expect_recovered();
}

// As on a slow link, small frames overtake a large frame unless the frames must stay in order.
TEST(FaultKind, HoldLargeLetsSmallFramesOvertake) {
  heartbeat_cluster cluster{{"a", "b"}};
  auto& sim = cluster.sim;
  std::vector<duration> arrives;
  const auto send = [&](const char* to, std::size_t bytes, bool overtakes) {
    sim.network().set_observer(
        [&](const sim::frame_event& seen) { arrives.push_back(seen.arrives_at); });
    const auto f = make_frame<message::Hello>(
        {0, {sim.node("a").id(), {}}, actor_key_of(to), {}, overtakes},
        [&](message::Hello::Builder hello) { hello.initNode(static_cast<unsigned>(bytes)); });
    EXPECT_EQ(sim.node("a").context()->send(sim.node("b").id(), f), errc::none);
    sim.network().set_observer({});
  };
  cluster.inject(fault_kind::hold_large, {}, 1000);
  const auto ends = sim.now() + 90ms;
  send("x", 2000, false);
  send("x", 10, false);
  send("x", 10, true);
  send("y", 10, false);
  send("y", 2000, false);
  ASSERT_EQ(arrives.size(), 5u);
  EXPECT_GE(arrives[0], ends);
  EXPECT_GE(arrives[1], arrives[0]);
  EXPECT_LT(arrives[2], ends);
  EXPECT_LT(arrives[3], ends);
  EXPECT_GE(arrives[4], arrives[1]);
  cluster.expect_recovered();
}

// Reordering is enabled because, on an ordered link, one late frame would delay all later frames.
TEST(FaultKind, DelayFaultsHaveTheExpectedMeanDelay) {
  const auto mean_delay_ms = [](fault_kind kind, double amount) {
    heartbeat_cluster cluster{five_nodes};
    cluster.sim.network().set_reordering(1);
    cluster.sim.play({{{0s, 4s, kind, {}, amount}}, 4s});
    cluster.sim.run_for(2s);
    double sum = 0;
    for (int i = 0; i < 100; ++i) {
      cluster.sim.run_for(10ms);
      sum += static_cast<double>(cluster.frames_in_flight());
    }
    // By Little's law, with 20 links and 1000 frames per second each. Reordering adds a factor of
    // 2.5.
    return sum / 100 / 20 / 2.5;
  };
  EXPECT_NEAR(mean_delay_ms(fault_kind::delay, 20), 10, 1);
  EXPECT_NEAR(mean_delay_ms(fault_kind::delay_tail, 20), 30, 3);
  EXPECT_NEAR(mean_delay_ms(fault_kind::delay_spikes, 500), 10, 2);
}

TEST(FaultKind, StopShutsDownGracefullyAndRestarts) {
  heartbeat_cluster cluster{{"a", "b"}};
  cluster.inject(fault_kind::stop, {"a"});
  EXPECT_FALSE(cluster.sim.node("a").running());
  EXPECT_EQ(cluster.sim.timeline().count("kill"), 0u);
  cluster.sim.run_for(100ms);
  EXPECT_TRUE(cluster.sim.node("a").running());
  EXPECT_EQ(cluster.sim.node("a").start_count(), 2u);
}

TEST(FaultKind, UpgradeStartsTheNextProgramOnce) {
  heartbeat_cluster cluster{{"a", "b"}};
  auto& sim = cluster.sim;
  auto next = std::make_shared<toy::observations>();
  sim.node("a").set_next_program(toy::heartbeat_program(next, 1ms));
  cluster.inject(fault_kind::crash, {"a"});
  sim.run_for(200ms);
  EXPECT_EQ(next->ticks["a"], 0u) << "a crash must not start the next program";
  cluster.inject(fault_kind::upgrade, {"a", "b"});
  sim.run_for(200ms);
  EXPECT_GT(next->ticks["a"], 50u);
  EXPECT_EQ(next->ticks["b"], 0u) << "a node without a next program restarts the current program";
  EXPECT_TRUE(sim.node("b").running());
}

TEST(FaultKind, ReplaceRestartsWithAnEmptyDisk) {
  auto seen = std::make_shared<toy::observations>();
  simulation sim{{.nodes = {"a", "b"}, .seed = test_seed()},
                 toy::heartbeat_program(seen, 1ms, true)};
  sim.run_for(500ms);
  const auto used = sim.node("a").disk().used_bytes();
  EXPECT_GT(used, 1000u);
  sim.play({{{0s, 100ms, fault_kind::replace, {"a"}}}, 100ms});
  sim.run_for(110ms);
  EXPECT_TRUE(sim.node("a").running());
  EXPECT_LT(sim.node("a").disk().used_bytes(), used / 2);
}

/// Writes, syncs and reads a file on node a. Returns "ok" or the error for each operation.
std::array<std::string, 3> use_disk(simulation& sim) {
  std::array<std::string, 3> outcomes;
  auto opened = sim.node("a").context()->ports.disk->open("f", open_mode::create);
  if (!opened) return {opened.error().text, "", ""};
  std::array<std::byte, 64> bytes{};
  auto& f = **opened;
  const auto describe = [](const auto& result) {
    return result ? "ok" : to_string(result.error().code);
  };
  outcomes[0] = describe(f.write_at(*f.size(), bytes));
  outcomes[1] = describe(f.sync());
  const auto read = f.read_at(0, bytes);
  outcomes[2] = describe(read);
  for (const auto b : bytes)
    if (b != std::byte{0}) outcomes[2] = "wrong";
  return outcomes;
}

TEST(FaultKind, DiskFaultFailsOnlyItsOwnOperation) {
  struct expectation {
    fault_kind kind;
    double amount;
    std::array<std::string, 3> outcomes;
  };
  const std::string ok = "ok", failed = to_string(errc::io_failed);
  const std::array<expectation, 5> all{
      {{fault_kind::full_disk, 10, {to_string(errc::disk_full), ok, ok}},
       {fault_kind::fail_writes, 1, {failed, ok, ok}},
       {fault_kind::fail_syncs, 1, {ok, failed, ok}},
       {fault_kind::fail_reads, 1, {ok, ok, failed}},
       {fault_kind::flip_bits, 1, {ok, ok, "wrong"}}}};
  for (const auto& each : all) {
    auto seen = std::make_shared<toy::observations>();
    simulation sim{{.nodes = {"a"}, .seed = test_seed()}, toy::heartbeat_program(seen)};
    EXPECT_EQ(use_disk(sim), (std::array{ok, ok, ok}));
    sim.play({{{0s, 100ms, each.kind, {"a"}, each.amount}}, 100ms});
    sim.run_for(50ms);
    EXPECT_EQ(use_disk(sim), each.outcomes) << to_string(each.kind);
    sim.run_for(60ms);
    EXPECT_EQ(use_disk(sim), (std::array{ok, ok, ok})) << to_string(each.kind);
  }
}

TEST(FaultKind, DamageToAFileIsOfEachKindAndSurvivesAPowerFailure) {
  const std::string intact(2000, 'x');
  std::set<std::string> kinds;
  for (std::uint64_t seed = 1; seed <= 40; ++seed) {
    simulation sim{{.nodes = {"a"}, .seed = seed}, toy::scripted_program({})};
    auto& node = sim.node("a");
    ASSERT_TRUE(replace_file(*node.context()->ports.disk, "f", intact));
    sim.play({{{0s, 100ms, fault_kind::damage_file, {"a"}}}, 100ms});
    sim.run_for(200ms);
    EXPECT_EQ(node.start_count(), 2u);
    node.restart();
    auto read = read_whole_file(*node.context()->ports.disk, "f", 1u << 20);
    ASSERT_TRUE(!read || *read != intact) << "seed " << seed;
    kinds.insert(!read                            ? "deleted"
                 : read->size() < intact.size()   ? "cut"
                 : read->find('\0') != read->npos ? "zeroed"
                                                  : "flipped");
  }
  EXPECT_EQ(kinds.size(), 4u);
}

TEST(FaultKind, AppliesToEveryListedNode) {
  heartbeat_cluster cluster{five_nodes};
  cluster.inject(fault_kind::crash, {"a", "c", "e"});
  for (const auto& name : five_nodes)
    EXPECT_EQ(cluster.sim.node(name).running(), name == "b" || name == "d") << name;
}

TEST(FaultKind, InvalidNodeListFailsTheRunImmediately) {
  heartbeat_cluster cluster{five_nodes};
  EXPECT_THROW(cluster.sim.play({{{1h, 1s, fault_kind::crash, {"x"}}}, 1h}), simulation_failure);
  EXPECT_THROW(cluster.sim.play({{{1h, 1s, fault_kind::clog, {"a"}}}, 1h}), simulation_failure);
}

}  // namespace
}  // namespace understudy
