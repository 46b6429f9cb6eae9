// Tests busy heartbeats, which a node sends while a long handler blocks its event loop. The nodes
// use real sockets, and each node has its own event loop.
#include "actors/heartbeat/heartbeat_monitor.hpp"
#include "runtime/live/net/datagrams/datagram_transport.hpp"
#include "tests/runtime/live/live_cluster.hpp"
#include "tests/support/test_authority.hpp"

#include <gtest/gtest.h>

#include <future>

namespace understudy {
namespace {

using namespace std::chrono_literals;

class busy_worker final : public node_actor {
 public:
  using node_actor::node_actor;
  caf::behavior make_behavior() override { return serve(dispatch_table{}); }
};

struct BusyHeartbeat : testing::TestWithParam<bool> {
  BusyHeartbeat() {
    if (GetParam())
      for (auto& node : cluster.nodes) node.tls = authority.issue_node(node.name);
  }
  struct node_with_loop : test::running_node {
    std::unique_ptr<live_system> system;
    caf::actor monitor;
    caf::actor worker_actor;
  };
  node_with_loop start(const std::string& name) {
    auto system = std::make_unique<live_system>();
    node_with_loop created{test::start_node(*system, cluster, name), std::move(system), {}, {}};
    created.monitor = spawn_heartbeat_monitor(created.system->actors(), created.node(), nullptr);
    created.worker_actor = created.system->actors().spawn<busy_worker>(created.node());
    return created;
  }
  static void stop_node(node_with_loop& n) {
    test::stop_actors(*n.system, {n.monitor, n.worker_actor});
    n.live->stop();
    n.live.reset();
  }
  static time_point now() { return std::chrono::steady_clock::now(); }

  test::test_authority authority{"demo"};
  test::temporary_directory home;
  cluster_config cluster = test::make_cluster({"a", "b"}, home.path());
};

// Each node is busy once, so the test covers both the dialing and the accepting side of the link.
TEST_P(BusyHeartbeat, NotifiesPeersThatANodeIsBusy) {
  auto a = start("a");
  auto b = start("b");
  ASSERT_TRUE(a.log->wait_for("b is reachable (seen from a)"));
  ASSERT_TRUE(b.log->wait_for("a is reachable (seen from b)"));
  for (auto* busy : {&a, &b}) {
    auto& other = busy == &a ? b : a;
    const auto last_busy = [&] {
      return other.node()->ports.busy_heartbeat->last_busy_at(busy->node()->id);
    };
    std::promise<void> over;
    caf::anon_send(busy->worker_actor, task{[done = over.get_future().share()] { done.wait(); }});
    const auto until = now() + 3 * cluster.timing.heartbeat_timeout;
    const auto limit = now() + 30s;
    while (last_busy() < until && now() < limit) std::this_thread::yield();
    EXPECT_GE(last_busy(), until);
    over.set_value();
  }
  EXPECT_EQ(a.log->count("b sent no heartbeat") + b.log->count("a sent no heartbeat"), 0u);
  stop_node(a);
  stop_node(b);
}

// The event loop of a stops for good, and an attacker keeps claiming that a is only busy. The
// attacker knows the incarnation of a from an earlier datagram.
TEST_P(BusyHeartbeat, ThatAreForgedCannotHideAFailure) {
  cluster.timing.stall_timeout = 1s;
  auto a = start("a");
  auto b = start("b");
  ASSERT_TRUE(b.log->wait_for("a is reachable (seen from b)"));
  const auto forged = make_frame<message::BusyHeartbeat>(
      {0, {a.node()->id, {}}, {}, {}}, [&](message::BusyHeartbeat::Builder body) {
        body.setIncarnation(a.node()->incarnation);
        body.setBusyMillis(100);
      });
  datagram_transport attacker;
  ASSERT_TRUE(attacker.bind({"127.0.0.1", 0}));
  const auto target = resolve_host(cluster.nodes[1].address)->front();
  attacker.start({.on_frame = [](auto&&...) {},
                  .on_timer =
                      [&] {
                        (void)attacker.send(0, {}, target, forged);
                        return 5ms;
                      }});
  std::promise<void> over;
  caf::anon_send(a.worker_actor, task{[done = over.get_future().share()] { done.wait(); }});
  EXPECT_TRUE(b.log->wait_for("a sent no heartbeat", 15s));
  EXPECT_EQ(b.node()->metrics->text().find("{reason=\"unauthenticated\"}") != std::string::npos,
            GetParam());
  over.set_value();
  attacker.stop();
  stop_node(a);
  stop_node(b);
}

INSTANTIATE_TEST_SUITE_P(WithAndWithoutTls, BusyHeartbeat, testing::Bool());

}  // namespace
}  // namespace understudy
