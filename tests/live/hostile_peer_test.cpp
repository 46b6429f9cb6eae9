// What strangers and broken peers do to a node's links. The node under test is "b": "a", the
// smaller name, is the one that dials, and here a raw socket.
#include "runtime/live/live_disk.hpp"
#include "runtime/metrics.hpp"
#include "runtime/net/links/link_hello.hpp"
#include "runtime/net/links/link_network.hpp"
#include "tests/live/live_cluster.hpp"
#include "tests/live/raw_peer.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy {
namespace {

using test::hello_words;
using test::raw_peer;

struct HostilePeer : testing::Test {
  test::temporary_directory home;
  live_system system;
  cluster_config cluster = test::make_cluster({"a", "b"}, home.path());
  test::running_node b;

  void start_b() { b = test::start_node(system, cluster, "b"); }
  std::uint16_t port() const { return cluster.nodes[1].address.port; }
  raw_peer linked() {
    raw_peer a{port()};
    a.send(test::make_hello(
        {.node = "a", .expects = "b", .address = to_string(cluster.nodes[0].address)}));
    EXPECT_TRUE(a.receive());
    EXPECT_TRUE(b.log->wait_for("link_up peer=a"));
    return a;
  }
  std::string refused(const hello_words& words) {
    raw_peer foreign{port()};
    foreign.send(test::make_hello(words));
    auto answer = foreign.receive();
    foreign.await_close();
    return answer ? read_rejection(*answer).value_or(link_rejection{"no refusal"}).reason
                  : "nothing";
  }
  /// b knows its cluster's id.
  void start_b_with(cluster_id id) {
    std::filesystem::create_directories(cluster.nodes[1].data);
    ASSERT_TRUE(store_cluster_id(**live_disk::open_directory(cluster.nodes[1].data), id));
    ASSERT_NO_FATAL_FAILURE(start_b());
  }
};

TEST_F(HostilePeer, OfAnotherClusterIsRefusedWithTheReason) {
  start_b();
  EXPECT_EQ(refused({.cluster = "other", .node = "a", .expects = "b"}),
            "this is cluster 'demo', not 'other'");
  EXPECT_TRUE(b.log->wait_for("link_refused"));
}

TEST_F(HostilePeer, ThatIsNoMemberIsRefused) {
  start_b();
  EXPECT_EQ(refused({.node = "x", .expects = "b"}), "node 'x' is no member of cluster 'demo'");
}

TEST_F(HostilePeer, ThatWantsAnotherNodeIsRefused) {
  start_b();
  EXPECT_EQ(refused({.node = "a", .expects = "c"}), "this is node 'b', not 'c'");
}

TEST_F(HostilePeer, WithTheSameNameIsRefused) {
  start_b();
  EXPECT_EQ(refused({.node = "b", .expects = "b"}), "both nodes are named 'b'");
}

// A test system made from production's configuration file, with one address forgotten
// (hashicorp/consul#843, hashicorp/nomad#3837).
TEST_F(HostilePeer, OfAnotherClusterOfTheSameNameIsRefused) {
  start_b_with({1});
  EXPECT_THAT(refused({.node = "a", .expects = "b", .cluster_id = 2}),
              testing::HasSubstr("belong to two clusters that are both named 'demo'"));
  EXPECT_TRUE(b.log->wait_for("b is not linked with"));
  EXPECT_THAT(b.node()->identity->foreign_reason(node_id_of("a"), b.node()->ports.clock->now()),
              testing::HasSubstr("two clusters"));
}

TEST_F(HostilePeer, ThatIsNewAndElsewhereIsRefused) {
  start_b_with({1});
  EXPECT_THAT(refused({.node = "a", .expects = "b", .address = "127.0.0.1:1"}),
              testing::HasSubstr("is at 127.0.0.1:1 by its own configuration file"));
}

// Its disk is new, or nobody has an id yet.
TEST_F(HostilePeer, ThatIsNewAndWhereItShouldBeIsLinked) {
  start_b_with({1});
  raw_peer a{port()};
  a.send(test::make_hello(
      {.node = "a", .expects = "b", .address = to_string(cluster.nodes[0].address)}));
  EXPECT_TRUE(b.log->wait_for("link_up peer=a"));
}

TEST_F(HostilePeer, WithoutAnAddressIsNotLinked) {
  start_b_with({1});
  raw_peer a{port()};
  a.send(test::make_hello({.node = "a", .expects = "b", .address = ""}));
  const auto reply = a.receive();
  EXPECT_FALSE(reply && read_hello(*reply));
}

TEST_F(HostilePeer, ThatHasMovedIsLinked) {
  start_b_with({1});
  raw_peer a{port()};
  a.send(
      test::make_hello({.node = "a", .expects = "b", .cluster_id = 1, .address = "127.0.0.1:1"}));
  EXPECT_TRUE(b.log->wait_for("link_up peer=a"));
}

// Addresses are translated on the way: until there is an id nobody is where he says, and it must go
// on as before.
TEST_F(HostilePeer, ThatIsElsewhereWhileNobodyHasAnIdIsLinkedIfNoneComesFromTheRightPlace) {
  start_b();
  const hello_words words{.node = "a", .expects = "b", .address = "127.0.0.1:1"};
  EXPECT_THAT(refused(words), testing::HasSubstr("is at 127.0.0.1:1"));
  for (bool linked = false; !linked;) {
    raw_peer a{port()};
    a.send(test::make_hello(words));
    const auto answer = a.receive();
    linked = answer && read_hello(*answer);
  }
}

// Production's data directories were copied for a test system: the copies have its id.
TEST_F(HostilePeer, WhoseNameIsThereAlreadyIsRefusedUntilThatOneHasEnded) {
  start_b_with({1});
  const auto hello = [](std::uint64_t incarnation, const std::string& address) {
    return hello_words{.node = "a",
                       .expects = "b",
                       .incarnation = incarnation,
                       .cluster_id = 1,
                       .address = address};
  };
  {
    raw_peer a{port()};
    a.send(test::make_hello(hello(1, "127.0.0.1:1")));
    ASSERT_TRUE(b.log->wait_for("link_up peer=a"));
    EXPECT_THAT(refused(hello(2, "127.0.0.1:2")), testing::HasSubstr("only one of them may run"));
    EXPECT_FALSE(a.closed());
  }
  ASSERT_TRUE(b.log->wait_for("link_down peer=a"));
  raw_peer second{port()};
  second.send(test::make_hello(hello(2, "127.0.0.1:2")));
  ASSERT_TRUE(b.log->wait_for("link_up peer=a"));
  raw_peer expected{port()};
  expected.send(test::make_hello(hello(3, to_string(cluster.nodes[0].address))));
  EXPECT_TRUE(b.log->wait_for("link_up peer=a")) << "where the configuration file has it";
}

TEST_F(HostilePeer, OfAProtocolThatIsTooOldIsRefused) {
  start_b();
  EXPECT_EQ(refused({.node = "a", .expects = "b", .version = 0}), "protocol version 0 is too old");
}

TEST_F(HostilePeer, ThatStartsWithAnotherFrameIsRefused) {
  start_b();
  raw_peer foreign{port()};
  foreign.send(test::make_heartbeat(b.node(), "x", "y", 1));
  foreign.await_close();
  EXPECT_TRUE(b.log->wait_for("link_refused"));
}

TEST_F(HostilePeer, ThatSendsGarbageIsClosed) {
  start_b();
  raw_peer foreign{port()};
  std::vector<std::byte> garbage(4096, std::byte{0x5a});
  foreign.send(garbage);
  foreign.await_close();
  EXPECT_TRUE(b.log->wait_for("no frame"));
}

TEST_F(HostilePeer, ThatClaimsALongFrameBeforeItsHelloIsClosedAfterAFewBytes) {
  start_b();
  raw_peer foreign{port()};
  const std::uint32_t header[2] = {32u << 20, 0};
  foreign.send(std::as_bytes(std::span{header}));
  std::vector<std::byte> some(hello_bytes_max, std::byte{});
  foreign.send(some);
  foreign.await_close();
}

TEST_F(HostilePeer, ThatSaysNothingIsClosedAfterTheDeadline) {
  start_b();
  raw_peer{port()}.await_close();
}

TEST_F(HostilePeer, IsOneOfAFewStrangersOnly) {
  start_b();
  std::vector<std::unique_ptr<raw_peer>> foreign_nodes;
  for (int i = 0; i < 100; ++i) foreign_nodes.push_back(std::make_unique<raw_peer>(port()));
  // The last ones are over the bound and closed at once; members are still let in after the
  // strangers' deadline.
  foreign_nodes.back()->await_close();
  for (auto& each : foreign_nodes) each->await_close();
  linked();
}

TEST_F(HostilePeer, ThatForgesItsSenderIsNotDelivered) {
  start_b();
  auto heard = std::make_shared<test::happenings>();
  auto listener = test::spawn_listener(system, b.node(), "listener", heard);
  auto a = linked();
  a.send(test::make_heartbeat(b.node(), "x", "listener", 1));  // says that it is from b
  EXPECT_TRUE(b.log->wait_for("frame_dropped reason=forged_sender"));
  EXPECT_EQ(heard->count("heard"), 0u);
  test::end_actors(system, {listener});
}

TEST_F(HostilePeer, ThatClaimsAnOversizedFrameIsClosed) {
  start_b();
  auto a = linked();
  const std::uint32_t header[2] = {0xfffffff8u, 0};
  a.send(std::as_bytes(std::span{header}));
  a.await_close();
  EXPECT_TRUE(b.log->wait_for("link_down peer=a"));
}

TEST_F(HostilePeer, ThatSendsAWrongChecksumIsClosed) {
  start_b();
  auto a = linked();
  auto f = test::make_hello({.node = "a"});
  const std::uint32_t header[2] = {static_cast<std::uint32_t>(f.size()), 12345};
  a.send(std::as_bytes(std::span{header}));
  a.send(f.payload());
  a.await_close();
}

// It connects, says hello and never reads. What the node keeps for it is bounded; the others
// are not held up, and what it would have got first is still in order when it reads at last.
TEST_F(HostilePeer, ThatNeverReadsCostsNoMoreThanItsBound) {
  cluster.link.max_inflight = 4u << 20;
  cluster.timing.heartbeat_timeout = std::chrono::minutes{5};
  start_b();
  auto a = linked();
  auto& out =
      *std::dynamic_pointer_cast<link_network>(b.node()->ports.network)->find(node_id_of("a"));
  auto large = make_frame<message::Hello>(
      {0, {b.node()->id, {}}, actor_key_of("x"), {}},
      [](message::Hello::Builder hello) { hello.initCluster(100u << 10); });
  // The kernel's buffers fill first. The node is full when it stays so for a while.
  auto full_since = std::chrono::steady_clock::time_point{};
  std::uint64_t taken = 0;
  for (bool full = false; !full;) {
    const auto answer = b.node()->send(node_id_of("a"), large);
    ASSERT_LE(out.inflight_bytes(), cluster.link.max_inflight);
    const auto now = std::chrono::steady_clock::now();
    if (answer == errc::none) {
      ++taken;
      full_since = {};
      ASSERT_LE(taken * large.size(), 64u << 20);
      continue;
    }
    ASSERT_EQ(answer, errc::overloaded);
    if (full_since == std::chrono::steady_clock::time_point{}) full_since = now;
    full = now - full_since >= std::chrono::milliseconds{500};
    std::this_thread::yield();
  }
  for (std::uint64_t i = 0; i < taken; ++i) ASSERT_TRUE(a.receive());
  // The peer can have the last bytes before the node has counted them as sent.
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds{30};
  while (out.inflight_bytes() > 0 && std::chrono::steady_clock::now() < deadline)
    std::this_thread::yield();
  EXPECT_EQ(out.inflight_bytes(), 0u);
}

TEST_F(HostilePeer, ThatNeverReadsDoesNotHoldUpTheEnd) {
  cluster.timing.heartbeat_timeout = std::chrono::minutes{5};
  start_b();
  auto a = linked();
  auto large = make_frame<message::Hello>(
      {0, {b.node()->id, {}}, actor_key_of("x"), {}},
      [](message::Hello::Builder hello) { hello.initCluster(1u << 20); });
  while (b.node()->send(node_id_of("a"), large) == errc::none) {
  }
  b.live->stop();
}

// b dials c. When c, which only knocks, comes with a new incarnation while a connection to
// its old one still stands, the old one is dead: b ends it and dials.
TEST_F(HostilePeer, ThatKnocksWithANewIncarnationIsDialledAnew) {
  cluster = test::make_cluster({"b", "c"}, home.path());
  auto& c_port = cluster.nodes[1].address.port;
  b = test::start_node(system, cluster, "b");
  auto first = raw_peer::accept_on(c_port);
  ASSERT_TRUE(first.receive());
  first.send(test::make_hello({.node = "c", .incarnation = 1}));
  ASSERT_TRUE(b.log->wait_for("link_up peer=c"));
  raw_peer knock{cluster.nodes[0].address.port};
  knock.send(test::make_hello({.node = "c", .expects = "b", .incarnation = 2}));
  first.await_close();
  auto second = raw_peer::accept_on(c_port);
  ASSERT_TRUE(second.receive());
  second.send(test::make_hello({.node = "c", .incarnation = 2}));
  EXPECT_TRUE(b.log->wait_for("link_up peer=c"));
}

}  // namespace
}  // namespace understudy
