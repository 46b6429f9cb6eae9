// Tests how a node's TCP links handle foreign nodes and misbehaving peers. The node under test is
// "b". A raw socket plays the dialing node "a".
#include "runtime/live/net/links/link_hello.hpp"
#include "runtime/live/net/links/link_network.hpp"
#include "runtime/live/net/unauthenticated_connections.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/node/telemetry/metrics.hpp"
#include "tests/runtime/live/live_cluster.hpp"
#include "tests/runtime/live/net/links/raw_peer.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy {
namespace {

using test::hello_parameters;
using test::raw_peer;

struct HostilePeer : testing::Test {
  test::temporary_directory home;
  live_system system;
  cluster_config cluster = test::make_cluster({"a", "b"}, home.path());
  test::running_node b;

  void start_b() { b = test::start_node(system, cluster, "b"); }
  std::uint16_t port() const { return cluster.nodes[1].address.port; }
  raw_peer connect_as_a() {
    raw_peer a{port()};
    a.send(test::make_hello(
        {.node = "a", .expects = "b", .address = to_string(cluster.nodes[0].address)}));
    EXPECT_TRUE(a.receive());
    EXPECT_TRUE(b.log->wait_for("link_up peer=a"));
    return a;
  }
  std::string rejection_reason(const hello_parameters& fields) {
    raw_peer foreign{port()};
    foreign.send(test::make_hello(fields));
    auto response = foreign.receive();
    foreign.await_close();
    return response ? read_rejection(*response).value_or(link_rejection{"no refusal"}).reason
                    : "nothing";
  }
  /// Starts node b with a stored cluster id.
  void start_b_with(cluster_id id) {
    std::filesystem::create_directories(cluster.nodes[1].data);
    ASSERT_TRUE(store_cluster_id(**live_disk::open_directory(cluster.nodes[1].data), id));
    ASSERT_NO_FATAL_FAILURE(start_b());
  }
};

TEST_F(HostilePeer, FromAnotherClusterIsRejectedWithAReason) {
  start_b();
  EXPECT_EQ(rejection_reason({.cluster = "other", .node = "a", .expects = "b"}),
            "this is cluster 'demo', not 'other'");
  EXPECT_TRUE(b.log->wait_for("link_rejected"));
}

TEST_F(HostilePeer, WithAnUnknownNodeNameIsRejected) {
  start_b();
  EXPECT_EQ(rejection_reason({.node = "x", .expects = "b"}),
            "node 'x' is not a node of cluster 'demo'");
}

TEST_F(HostilePeer, ThatExpectsAnotherNodeIsRejected) {
  start_b();
  EXPECT_EQ(rejection_reason({.node = "a", .expects = "c"}), "this is node 'b', not 'c'");
}

TEST_F(HostilePeer, WithTheSameNameIsRejected) {
  start_b();
  EXPECT_EQ(rejection_reason({.node = "b", .expects = "b"}), "both nodes are named 'b'");
}

// A test cluster was configured from a copy of the production configuration file, and one address
// was left unchanged (hashicorp/consul#843, hashicorp/nomad#3837).
TEST_F(HostilePeer, WithTheSameClusterNameButAnotherIdIsRejected) {
  start_b_with({1});
  EXPECT_THAT(rejection_reason({.node = "a", .expects = "b", .cluster_id = 2}),
              testing::HasSubstr("belong to two clusters that are both named 'demo'"));
  EXPECT_TRUE(b.log->wait_for("b is not linked with"));
  EXPECT_THAT(b.node()->identity->foreign_reason(node_id_of("a"), b.node()->ports.clock->now()),
              testing::HasSubstr("two clusters"));
}

TEST_F(HostilePeer, WithoutAClusterIdIsRejectedAtAnUnexpectedAddress) {
  start_b_with({1});
  EXPECT_THAT(rejection_reason({.node = "a", .expects = "b", .address = "127.0.0.1:1"}),
              testing::HasSubstr("has the address 127.0.0.1:1 in its own configuration file"));
}

// A peer has no cluster id if its disk is new or if the cluster has not chosen an id yet.
TEST_F(HostilePeer, WithoutAClusterIdIsAcceptedAtItsConfiguredAddress) {
  start_b_with({1});
  raw_peer a{port()};
  a.send(test::make_hello(
      {.node = "a", .expects = "b", .address = to_string(cluster.nodes[0].address)}));
  EXPECT_TRUE(b.log->wait_for("link_up peer=a"));
}

TEST_F(HostilePeer, WithoutAnAddressIsRejected) {
  start_b_with({1});
  raw_peer a{port()};
  a.send(test::make_hello({.node = "a", .expects = "b", .address = ""}));
  const auto reply = a.receive();
  EXPECT_FALSE(reply && read_hello(*reply));
}

TEST_F(HostilePeer, WithTheClusterIdIsAcceptedAtAnotherAddress) {
  start_b_with({1});
  raw_peer a{port()};
  a.send(
      test::make_hello({.node = "a", .expects = "b", .cluster_id = 1, .address = "127.0.0.1:1"}));
  EXPECT_TRUE(b.log->wait_for("link_up peer=a"));
}

// With address translation (NAT), the address that a node reports differs from the configured
// address. A cluster without an id must still be able to form, so node b eventually accepts the
// peer if no peer connects with the configured address.
TEST_F(HostilePeer, AtAnUnexpectedAddressIsEventuallyAcceptedBeforeAnIdExists) {
  start_b();
  const hello_parameters fields{.node = "a", .expects = "b", .address = "127.0.0.1:1"};
  EXPECT_THAT(rejection_reason(fields), testing::HasSubstr("has the address 127.0.0.1:1"));
  for (bool linked = false; !linked;) {
    raw_peer a{port()};
    a.send(test::make_hello(fields));
    const auto response = a.receive();
    linked = response && read_hello(*response);
  }
}

// The production data directories were copied to a test cluster, so the copies have the production
// cluster id.
TEST_F(HostilePeer, WithADuplicateNameIsRejectedUntilTheFirstPeerDisconnects) {
  start_b_with({1});
  const auto hello = [](std::uint64_t incarnation, const std::string& address) {
    return hello_parameters{.node = "a",
                            .expects = "b",
                            .incarnation = incarnation,
                            .cluster_id = 1,
                            .address = address};
  };
  {
    raw_peer a{port()};
    a.send(test::make_hello(hello(1, "127.0.0.1:1")));
    ASSERT_TRUE(b.log->wait_for("link_up peer=a"));
    EXPECT_THAT(rejection_reason(hello(2, "127.0.0.1:2")),
                testing::HasSubstr("only one of them may run"));
    EXPECT_FALSE(a.closed());
  }
  ASSERT_TRUE(b.log->wait_for("link_down peer=a"));
  raw_peer second{port()};
  second.send(test::make_hello(hello(2, "127.0.0.1:2")));
  ASSERT_TRUE(b.log->wait_for("link_up peer=a"));
  raw_peer expected{port()};
  expected.send(test::make_hello(hello(3, to_string(cluster.nodes[0].address))));
  EXPECT_TRUE(b.log->wait_for("link_up peer=a"))
      << "the peer with the configured address takes precedence";
}

TEST_F(HostilePeer, WithAnObsoleteProtocolVersionIsRejected) {
  start_b();
  EXPECT_EQ(rejection_reason({.node = "a", .expects = "b", .version = 0}),
            "protocol version 0 is too old");
}

TEST_F(HostilePeer, ThatDoesNotStartWithHelloIsRejected) {
  start_b();
  raw_peer foreign{port()};
  foreign.send(test::make_heartbeat(b.node(), "x", "y", 1));
  foreign.await_close();
  EXPECT_TRUE(b.log->wait_for("link_rejected"));
}

TEST_F(HostilePeer, ThatSendsGarbageIsDisconnected) {
  start_b();
  raw_peer foreign{port()};
  std::vector<std::byte> garbage(4096, std::byte{0x5a});
  foreign.send(garbage);
  foreign.await_close();
  EXPECT_TRUE(b.log->wait_for("invalid frame"));
}

TEST_F(HostilePeer, ThatAnnouncesALargeFrameBeforeHelloIsDisconnected) {
  start_b();
  raw_peer foreign{port()};
  const std::uint32_t header[2] = {32u << 20, 0};
  foreign.send(std::as_bytes(std::span{header}));
  std::vector<std::byte> some(hello_bytes_max, std::byte{});
  foreign.send(some);
  foreign.await_close();
}

TEST_F(HostilePeer, ThatSendsNothingIsDisconnectedAfterTheTimeout) {
  start_b();
  raw_peer{port()}.await_close();
}

TEST_F(HostilePeer, CannotKeepANodeOutWithSilentConnections) {
  start_b();
  std::deque<raw_peer> silent;
  while (silent.size() < unauthenticated_connections::count_max + 50) silent.emplace_back(port());
  connect_as_a();
}

TEST(UnauthenticatedConnections, EvictTheOldestConnectionOfTheHostWithTheMost) {
  constexpr auto count_max = static_cast<std::int64_t>(unauthenticated_connections::count_max);
  unauthenticated_connections table;
  EXPECT_FALSE(table.add(0, "node"));
  for (std::int64_t id = 1; id < count_max; ++id) EXPECT_FALSE(table.add(id, "attacker"));
  EXPECT_EQ(table.add(1000, "attacker"), 1);
  EXPECT_EQ(table.add(1001, "another node"), 2);
  EXPECT_EQ(table.next_to_serve([](auto id) { return id != 1001; }), 0);
  EXPECT_EQ(table.next_to_serve([](auto id) { return id == 7 || id == 9; }), 9);
  EXPECT_EQ(table.next_to_serve([](auto id) { return id == 9 || id == 11; }), 9);
  table.remove(0);
  EXPECT_FALSE(table.add(1002, "attacker"));
}

TEST_F(HostilePeer, CannotDeliverFramesWithAForgedSender) {
  start_b();
  auto events = std::make_shared<test::event_recorder>();
  auto listener = test::spawn_listener(system, b.node(), "listener", events);
  auto a = connect_as_a();
  a.send(test::make_heartbeat(b.node(), "x", "listener", 1));  // the frame names b as its sender
  EXPECT_TRUE(b.log->wait_for("frame_dropped reason=forged_sender"));
  EXPECT_EQ(events->count("received"), 0u);
  test::stop_actors(system, {listener});
}

TEST_F(HostilePeer, ThatAnnouncesAnOversizedFrameIsDisconnected) {
  start_b();
  auto a = connect_as_a();
  const std::uint32_t header[2] = {0xfffffff8u, 0};
  a.send(std::as_bytes(std::span{header}));
  a.await_close();
  EXPECT_TRUE(b.log->wait_for("link_down peer=a"));
}

TEST_F(HostilePeer, ThatSendsAWrongChecksumIsDisconnected) {
  start_b();
  auto a = connect_as_a();
  auto f = test::make_hello({.node = "a"});
  const std::uint32_t header[2] = {static_cast<std::uint32_t>(f.size()), 12345};
  a.send(std::as_bytes(std::span{header}));
  a.send(f.payload());
  a.await_close();
}

// The peer completes the handshake and then stops reading. The node's send queue must stay within
// max_inflight. When the peer resumes reading, the peer must receive every accepted frame.
TEST_F(HostilePeer, ThatNeverReadsCannotGrowTheSendQueuePastItsLimit) {
  cluster.link.max_inflight = 4u << 20;
  cluster.timing.heartbeat_timeout = std::chrono::minutes{5};
  start_b();
  auto a = connect_as_a();
  auto& out =
      *std::dynamic_pointer_cast<link_network>(b.node()->ports.network)->find(node_id_of("a"));
  auto large = make_frame<message::Hello>(
      {0, {b.node()->id, {}}, actor_key_of("x"), {}},
      [](message::Hello::Builder hello) { hello.initCluster(100u << 10); });
  // The kernel's socket buffers fill first. The send queue counts as full once sends have failed
  // for 500 ms.
  auto full_since = std::chrono::steady_clock::time_point{};
  std::uint64_t accepted = 0;
  for (bool full = false; !full;) {
    const auto response = b.node()->send(node_id_of("a"), large);
    ASSERT_LE(out.inflight_bytes(), cluster.link.max_inflight);
    const auto now = std::chrono::steady_clock::now();
    if (response == errc::none) {
      ++accepted;
      full_since = {};
      ASSERT_LE(accepted * large.size(), 64u << 20);
      continue;
    }
    ASSERT_EQ(response, errc::overloaded);
    if (full_since == std::chrono::steady_clock::time_point{}) full_since = now;
    full = now - full_since >= std::chrono::milliseconds{500};
    std::this_thread::yield();
  }
  for (std::uint64_t i = 0; i < accepted; ++i) ASSERT_TRUE(a.receive());
  // The peer can receive the last bytes before the node has counted the bytes as sent.
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds{30};
  while (out.inflight_bytes() > 0 && std::chrono::steady_clock::now() < deadline)
    std::this_thread::yield();
  EXPECT_EQ(out.inflight_bytes(), 0u);
}

TEST(SendQueueMemory, RefusesOnlyTheLargeFramesOfASlowPeer) {
  const auto account = std::make_shared<memory_account>(256u << 20);
  account->fit_to(0);
  const auto frame_of_size = [](unsigned bytes) {
    return make_frame<message::Hello>({}, [bytes](auto body) { body.initCluster(bytes); });
  };
  const auto large = frame_of_size(10u << 20);
  send_queue slow{64u << 20, account};
  send_queue fast{64u << 20, account};
  slow.open();
  fast.open();
  EXPECT_EQ(slow.push(large), errc::none);
  EXPECT_EQ(slow.push(large), errc::overloaded);
  EXPECT_EQ(slow.push(frame_of_size(100)), errc::none);
  EXPECT_EQ(fast.push(large), errc::none);
  EXPECT_GT(account->held(memory_use::links), 20u << 20);
  slow.close();
  fast.on_written(fast.inflight_bytes());
  EXPECT_EQ(account->total_held(), 0u);
}

TEST(SendQueueMemory, FitsManySlowPeersIntoTheAccountOfAFullNode) {
  for (const unsigned bytes : {2000u, 200'000u}) {
    const auto account = std::make_shared<memory_account>(256u << 20);
    account->fit_to(80u << 20);
    const auto sent =
        make_frame<message::Hello>({}, [bytes](auto body) { body.initCluster(bytes); });
    std::deque<send_queue> peers;
    while (peers.size() < 10) {
      auto& slow = peers.emplace_back(64u << 20, account);
      slow.open();
      while (slow.push(sent) == errc::none) continue;
      EXPECT_GT(slow.inflight_bytes(), 0u);
    }
    EXPECT_LE(account->total_held(), account->size()) << bytes;
  }
}

TEST_F(HostilePeer, ThatNeverReadsDoesNotBlockShutdown) {
  cluster.timing.heartbeat_timeout = std::chrono::minutes{5};
  start_b();
  auto a = connect_as_a();
  auto large = make_frame<message::Hello>(
      {0, {b.node()->id, {}}, actor_key_of("x"), {}},
      [](message::Hello::Builder hello) { hello.initCluster(1u << 20); });
  while (b.node()->send(node_id_of("a"), large) == errc::none) {
  }
  b.live->stop();
}

// Node c has restarted at an address that the DNS cache of node b does not know yet. The connection
// of the new incarnation becomes the link, and shows that the previous link is dead.
TEST_F(HostilePeer, ThatDialsAfterARestartReplacesItsLink) {
  cluster = test::make_cluster({"b", "c"}, home.path());
  b = test::start_node(system, cluster, "b");
  auto first = raw_peer::accept_on(cluster.nodes[1].address.port);
  ASSERT_TRUE(first.receive());
  first.send(test::make_hello({.node = "c", .incarnation = 1}));
  ASSERT_TRUE(b.log->wait_for("link_up peer=c"));
  raw_peer second{cluster.nodes[0].address.port};
  second.send(test::make_hello({.node = "c", .expects = "b", .incarnation = 2}));
  const auto reply = second.receive();
  ASSERT_TRUE(reply && read_hello(*reply));
  first.await_close();
  EXPECT_TRUE(b.log->wait_for("link_up peer=c"));
}

// If each node accepted the other's dial and closed its own, no link would remain.
TEST_F(HostilePeer, WithALargerNameLosesIfTheDialsCross) {
  cluster = test::make_cluster({"b", "c"}, home.path());
  b = test::start_node(system, cluster, "b");
  const auto hello = test::make_hello({.node = "c",
                                       .expects = "b",
                                       .incarnation = 1,
                                       .address = to_string(cluster.nodes[1].address)});
  const auto is_accepted = [&] {
    raw_peer crossing{cluster.nodes[0].address.port};
    crossing.send(hello);
    return crossing.receive().has_value();
  };
  auto dialed = raw_peer::accept_on(cluster.nodes[1].address.port);
  ASSERT_TRUE(dialed.receive());
  EXPECT_FALSE(is_accepted());
  dialed.send(hello);
  ASSERT_TRUE(b.log->wait_for("link_up peer=c"));
  EXPECT_FALSE(is_accepted());
}

}  // namespace
}  // namespace understudy
