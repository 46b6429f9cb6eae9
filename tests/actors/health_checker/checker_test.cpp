// Tests the health checker actor with a scripted prober and a manual clock: probe scheduling and
// the reporting of state changes.
#include "actors/health_checker/health_checker.hpp"
#include "runtime/caf/post.hpp"
#include "tests/support/manual_node.hpp"

#include <caf/actor_system.hpp>
#include <caf/event_based_actor.hpp>
#include <caf/send.hpp>
#include <gtest/gtest.h>

namespace understudy {
namespace {

using namespace std::chrono_literals;

struct scripted_prober final : prober {
  bool healthy = true;
  bool unresponsive = false;
  std::vector<std::pair<endpoint, std::chrono::milliseconds>> probes;

  void run(const probe_request& request, std::chrono::milliseconds timeout, caf::actor receiver,
           std::function<void(const probe_result&)> then) override {
    probes.emplace_back(request.address, timeout);
    if (unresponsive) return;
    caf::anon_send(receiver, task{[then, result = probe_result{healthy, healthy ? "" : "refused"}] {
                     then(result);
                   }});
  }
};

caf::behavior record_changes(caf::event_based_actor*, std::vector<check_changed>* received) {
  return {local_handlers{[received](const check_changed& change) { received->push_back(change); }}};
}

struct Checker : testing::Test {
  Checker() { watcher = node.system().spawn(record_changes, &changes); }
  ~Checker() override {
    for (const auto& each : {checker, watcher}) caf::anon_send_exit(each, caf::exit_reason::kill);
    node.run();
  }
  void start(std::size_t targets) {
    std::vector<check_target> all;
    for (std::size_t i = 0; i < targets; ++i) {
      check_config check{.probe = {}, .interval = 100ms, .timeout = 40ms, .rise = 2, .fall = 3};
      check.probe.address = {"127.0.0.1", static_cast<std::uint16_t>(1000 + i)};
      all.push_back({"t" + std::to_string(i), check});
    }
    checker = spawn_checker(node.system(), node.node(), prober, all, watcher);
    node.run();
  }

  test::manual_node node;
  std::shared_ptr<scripted_prober> prober = std::make_shared<scripted_prober>();
  std::vector<check_changed> changes;
  caf::actor watcher;
  caf::actor checker;
};

TEST_F(Checker, ReportsFirstStateAndThenOnlyChanges) {
  start(1);
  node.advance(1s);
  ASSERT_EQ(changes.size(), 1u);
  EXPECT_EQ(changes[0].target, "t0");
  EXPECT_EQ(changes[0].state, check_state::up);
  EXPECT_EQ(prober->probes.size(), 11u);
  EXPECT_EQ(prober->probes[0].second, 40ms);
}

TEST_F(Checker, ReportsDownAfterFallIntervals) {
  start(1);
  node.advance(1001ms);  // Stops just after a probe.
  prober->healthy = false;
  node.advance(298ms);
  EXPECT_EQ(changes.size(), 1u);
  node.advance(1ms);
  ASSERT_EQ(changes.size(), 2u);
  EXPECT_EQ(changes[1].state, check_state::down);
  EXPECT_EQ(changes[1].reason, "refused");
}

TEST_F(Checker, ReportsUpAfterRiseIntervals) {
  prober->healthy = false;
  start(1);
  prober->healthy = true;
  node.advance(199ms);
  EXPECT_EQ(changes.size(), 1u);
  node.advance(1ms);
  ASSERT_EQ(changes.size(), 2u);
  EXPECT_EQ(changes[1].state, check_state::up);
}

TEST_F(Checker, ProbesAllTargetsAtStartThenStaggersProbes) {
  start(4);
  EXPECT_EQ(prober->probes.size(), 4u);
  node.advance(50ms);
  EXPECT_EQ(prober->probes.size(), 6u);
  node.advance(49ms);
  EXPECT_EQ(prober->probes.size(), 7u);
  node.advance(51ms);  // The last target is probed, and the next round starts.
  EXPECT_EQ(prober->probes.size(), 10u);
}

TEST_F(Checker, ReportsDownIfTheProberIsBlocked) {
  start(1);
  prober->unresponsive = true;
  node.advance(1s);
  ASSERT_EQ(changes.size(), 2u);
  EXPECT_EQ(changes[1].state, check_state::down);
  EXPECT_EQ(changes[1].reason, "the probe is stuck");
}

TEST_F(Checker, KeepsOneProbeInFlightPerTarget) {
  prober->unresponsive = true;
  start(1);
  node.advance(1s);
  EXPECT_EQ(prober->probes.size(), 1u);
}

}  // namespace
}  // namespace understudy
