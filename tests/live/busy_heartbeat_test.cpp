// A node's pulse, over real sockets: each node here has a loop of its own.
#include "actors/node/health/heartbeat_monitor.hpp"
#include "tests/live/live_cluster.hpp"

#include <gtest/gtest.h>

#include <future>

namespace understudy {
namespace {

using namespace std::chrono_literals;

class worker final : public node_actor {
 public:
  using node_actor::node_actor;
  caf::behavior make_behavior() override { return serve(dispatch_table{}); }
};

struct BusyHeartbeat : testing::Test {
  struct own_loop : test::running_node {
    std::unique_ptr<live_system> system;
    caf::actor monitor;
    caf::actor works;
  };
  own_loop start(const std::string& name) {
    auto system = std::make_unique<live_system>();
    own_loop made{test::start_node(*system, cluster, name), std::move(system), {}, {}};
    made.monitor = spawn_heartbeat_monitor(made.system->actors(), made.node(), nullptr);
    made.works = made.system->actors().spawn<worker>(made.node());
    return made;
  }
  static void end(own_loop& n) {
    test::end_actors(*n.system, {n.monitor, n.works});
    n.live->stop();
    n.live.reset();
  }
  static time_point now() { return std::chrono::steady_clock::now(); }

  test::temporary_directory home;
  cluster_config cluster = test::make_cluster({"a", "b"}, home.path());
};

// Whichever of the two has made the link.
TEST_F(BusyHeartbeat, TellsTheOthersThatANodeIsAtWork) {
  auto a = start("a");
  auto b = start("b");
  ASSERT_TRUE(a.log->wait_for("b is heard (seen from a)"));
  ASSERT_TRUE(b.log->wait_for("a is heard (seen from b)"));
  for (auto* at_work : {&a, &b}) {
    auto& other = at_work == &a ? b : a;
    const auto heard_of = [&] {
      return other.node()->ports.busy_heartbeat->last_busy_at(at_work->node()->id);
    };
    EXPECT_EQ(heard_of(), time_point{});
    std::promise<void> over;
    caf::anon_send(at_work->works, task{[done = over.get_future().share()] { done.wait(); }});
    const auto until = now() + 3 * cluster.timing.heartbeat_timeout;
    const auto limit = now() + 30s;
    while (heard_of() < until && now() < limit) std::this_thread::yield();
    EXPECT_GE(heard_of(), until);
    over.set_value();
  }
  EXPECT_EQ(a.log->count("b was not heard") + b.log->count("a was not heard"), 0u);
  end(a);
  end(b);
}

}  // namespace
}  // namespace understudy
