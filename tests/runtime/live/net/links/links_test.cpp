// Tests links between two nodes in this process, over loopback TCP. Node "a" dials because its name
// is smaller.
#include "runtime/live/net/links/link_broker.hpp"
#include "runtime/live/net/links/link_network.hpp"
#include "tests/runtime/live/live_cluster.hpp"
#include "tests/support/waiting.hpp"

#include <gtest/gtest.h>

#include <fcntl.h>
#include <future>
#include <sys/socket.h>
#include <thread>

namespace understudy {
namespace {

using test::event_recorder;

struct Links : testing::Test {
  test::temporary_directory home;
  live_system system;
  cluster_config cluster = test::make_cluster({"a", "b"}, home.path());
  std::shared_ptr<event_recorder> events = std::make_shared<event_recorder>();

  test::running_node start(const std::string& name) {
    return test::start_node(system, cluster, name);
  }
};

// Sends `count` numbered frames. Retries while the send queue is full, like a protocol with flow
// control.
void send_all(const node_ptr& from, node_id to, std::uint64_t count) {
  for (std::uint64_t i = 1; i <= count;) {
    auto answer = from->send(to, test::make_heartbeat(from, "sender", "listener", i));
    if (answer == errc::none)
      ++i;
    else
      std::this_thread::yield();
  }
}

TEST_F(Links, CarryFramesInBothDirections) {
  auto a = start("a");
  auto b = start("b");
  auto listener = test::spawn_listener(system, a.node(), "listener", events);
  auto echo = test::spawn_echo(system, b.node(), "echo");
  ASSERT_TRUE(a.log->wait_for("link_up peer=b"));
  EXPECT_EQ(a.node()->send(b.node()->id, test::make_heartbeat(a.node(), "listener", "echo", 1)),
            errc::none);
  EXPECT_TRUE(events->wait_for("received 1."));
  test::stop_actors(system, {listener, echo});
}

TEST_F(Links, KeepTheOrderOfAHundredThousandFramesInEachDirection) {
  constexpr std::uint64_t count = 100'000;
  auto a = start("a");
  auto b = start("b");
  auto events_at_a = std::make_shared<event_recorder>();
  auto at_a = test::spawn_listener(system, a.node(), "listener", events_at_a, count);
  auto at_b = test::spawn_listener(system, b.node(), "listener", events, count);
  ASSERT_TRUE(a.log->wait_for("link_up peer=b"));
  ASSERT_TRUE(b.log->wait_for("link_up peer=a"));
  {
    std::jthread one{[&] { send_all(a.node(), b.node()->id, count); }};
    std::jthread two{[&] { send_all(b.node(), a.node()->id, count); }};
  }
  auto last = "received " + std::to_string(count) + ".";
  EXPECT_TRUE(events->wait_for(last));
  EXPECT_TRUE(events_at_a->wait_for(last));
  test::stop_actors(system, {at_a, at_b});
}

TEST_F(Links, CarryAFrameOfManyMegabytes) {
  auto a = start("a");
  auto b = start("b");
  auto listener = test::spawn_listener(system, b.node(), "listener", events);
  ASSERT_TRUE(a.log->wait_for("link_up peer=b"));
  auto large = make_frame<message::Hello>({0, {a.node()->id, {}}, actor_key_of("listener"), {}},
                                          [](message::Hello::Builder hello) {
                                            hello.setIncarnation(1);
                                            hello.initCluster(20u << 20);
                                          });
  EXPECT_EQ(a.node()->send(b.node()->id, large), errc::none);
  EXPECT_TRUE(events->wait_for("received 1."));
  test::stop_actors(system, {listener});
}

// Node b reads nothing for longer than the link's timeout, and all socket buffers fill up. The busy
// heartbeats of b must keep the link open.
TEST_F(Links, StayUpWhileThePeerIsBusy) {
  live_system other;  // gives b its own event loop
  auto a = start("a");
  auto b = test::start_node(other, cluster, "b");
  // No heartbeat monitor runs here, so the test sets the incarnations that heartbeats would carry.
  a.node()->ports.busy_heartbeat->set_incarnation(b.node()->id, b.node()->incarnation);
  b.node()->ports.busy_heartbeat->set_incarnation(a.node()->id, a.node()->incarnation);
  auto listener = test::spawn_listener(other, b.node(), "listener", events);
  ASSERT_TRUE(a.log->wait_for("link_up peer=b"));
  ASSERT_TRUE(b.log->wait_for("link_up peer=a"));
  post(listener, task{[busy_heartbeat = b.node()->ports.busy_heartbeat] {
         busy_heartbeat->on_loop_iteration();
         std::promise<void>{}.get_future().wait_for(std::chrono::milliseconds{2500});
       }});
  for (std::uint64_t i = 1; i <= 3; ++i) {
    const auto large = make_frame<message::Hello>(
        {0, {a.node()->id, {}}, actor_key_of("listener"), {}}, [i](message::Hello::Builder hello) {
          hello.setIncarnation(i);
          hello.initCluster(20u << 20);
        });
    EXPECT_EQ(a.node()->send(b.node()->id, large), errc::none);
  }
  EXPECT_TRUE(events->wait_for("received 3."));
  EXPECT_EQ(a.log->count("link_down"), 0u);
  test::stop_actors(other, {listener});
}

// CAF leaks a socket that is added and closed in one iteration of the event loop. Here, one long
// iteration handles both the end of a dial and the exit.
TEST_F(Links, CloseASocketThatConnectsJustBeforeTheNodeStops) {
  std::array<int, 2> ends{};
  ASSERT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()), 0);
  const auto dialed = std::make_shared<dial_outcome>();
  dialed->socket = owned_socket{ends[0]};
  const owned_socket end_of_b{ends[1]};
  {
    live_system other;  // ends its event loop before the check
    std::promise<void> posted;
    const auto a = test::start_node(other, cluster, "a");
    ASSERT_TRUE(a.log->wait_for("peer_unreachable"));
    const auto broker = a.node()->registry->find(links_key());
    post(broker, task{[&] {
           post(broker, dial_finished{node_id_of("b"), dialed});
           caf::anon_send_exit(broker, caf::exit_reason::user_shutdown);
           post(broker, task{[] { test::pause_thread(std::chrono::milliseconds{100}); }});
           posted.set_value();
         }});
    posted.get_future().wait();
  }
  EXPECT_EQ(::fcntl(ends[0], F_GETFD), -1);
}

TEST_F(Links, RejectAFrameAboveThePeersSizeLimit) {
  cluster.link.max_frame = 1u << 20;
  auto a = start("a");
  auto b = start("b");
  ASSERT_TRUE(a.log->wait_for("link_up peer=b"));
  auto large = make_frame<message::Hello>(
      {0, {a.node()->id, {}}, actor_key_of("listener"), {}},
      [](message::Hello::Builder hello) { hello.initCluster(2u << 20); });
  EXPECT_EQ(a.node()->send(b.node()->id, large), errc::overloaded);
}

TEST_F(Links, ReportUnreachableBeforeThePeerStarts) {
  auto a = start("a");
  EXPECT_EQ(a.node()->send(node_id_of("b"), test::make_heartbeat(a.node(), "x", "y", 1)),
            errc::unreachable);
  EXPECT_EQ(a.node()->send(node_id_of("nobody"), test::make_heartbeat(a.node(), "x", "y", 1)),
            errc::unreachable);
}

// The dialing node keeps running and dials again until the accepting node is back.
TEST_F(Links, ReconnectAfterTheAcceptingNodeRestarts) {
  auto a = start("a");
  for (int round = 0; round < 3; ++round) {
    auto b = start("b");
    ASSERT_TRUE(a.log->wait_for("link_up peer=b"));
    b.live->stop();
    ASSERT_TRUE(a.log->wait_for("link_down peer=b"));
    EXPECT_EQ(a.node()->send(b.node()->id, test::make_heartbeat(a.node(), "x", "y", 1)),
              errc::unreachable);
  }
}

// The accepting node keeps running, and the restarted node dials.
TEST_F(Links, ReconnectAfterTheDialingNodeRestarts) {
  auto b = start("b");
  for (int round = 0; round < 3; ++round) {
    auto a = start("a");
    ASSERT_TRUE(b.log->wait_for("link_up peer=a"));
    a.live->stop();
    ASSERT_TRUE(b.log->wait_for("link_down peer=a"));
  }
}

TEST_F(Links, ReportFramesForActorsThatDoNotExist) {
  auto a = start("a");
  auto b = start("b");
  ASSERT_TRUE(a.log->wait_for("link_up peer=b"));
  EXPECT_EQ(a.node()->send(b.node()->id, test::make_heartbeat(a.node(), "x", "nobody", 1)),
            errc::none);
  EXPECT_TRUE(b.log->wait_for("frame_dropped reason=no_actor"));
}

TEST_F(Links, FailToStartIfTheAddressIsInUse) {
  auto a = start("a");
  auto other = cluster;
  other.nodes[0].data = home / "elsewhere";
  auto second = make_live_node(system, other, other.nodes[0]);
  ASSERT_FALSE(second);
  EXPECT_NE(second.error().text.find("in use by another program"), std::string::npos);
}

}  // namespace
}  // namespace understudy
