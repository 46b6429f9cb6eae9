// Tests heartbeats over UDP between two nodes in this process. Datagrams from another cluster or
// from an unknown address must be rejected.
#include "apps/guard/datagram_network.hpp"
#include "tests/runtime/live/live_cluster.hpp"
#include "tests/support/free_ports.hpp"

#include <gtest/gtest.h>

#include <stdexcept>

namespace understudy {
namespace {

using test::event_recorder;

struct Datagrams : testing::Test {
  test::temporary_directory home;
  live_system system;
  cluster_config cluster = test::make_cluster({"a", "b"}, home.path());
  std::shared_ptr<event_recorder> events = std::make_shared<event_recorder>();

  struct running {
    std::shared_ptr<event_recorder> log = std::make_shared<event_recorder>();
    std::shared_ptr<datagram_network> network;
    std::unique_ptr<live_node> live;
    ~running() {
      if (network) network->stop();
    }
    const node_ptr& node() const { return live->node(); }
  };

  std::unique_ptr<running> start(std::size_t which, const std::string& name_of_cluster) {
    auto created = std::make_unique<running>();
    auto config = cluster;
    config.name = name_of_cluster;
    const auto& own = config.nodes[which];
    const auto& other = config.nodes[1 - which];
    auto opened =
        datagram_network::open({{own.address, {{node_id_of(other.name), other.address}}}});
    if (!opened) throw std::runtime_error{opened.error().text};
    created->network = *opened;
    live_node_options options;
    options.network = created->network;
    options.log = std::make_shared<test::recording_log_sink>(created->log);
    created->live = std::move(*make_live_node(system, config, own, options));
    created->network->start(created->node(), [log = created->log](node_id peer) {
      log->add("refused by " + std::to_string(peer.value));
    });
    return created;
  }
};

TEST_F(Datagrams, FromANodeOfTheClusterAreDelivered) {
  auto a = start(0, "demo");
  auto b = start(1, "demo");
  auto listener = test::spawn_listener(system, b->node(), "listener", events);
  EXPECT_EQ(a->node()->send(b->node()->id, test::make_heartbeat(a->node(), "x", "listener", 1)),
            errc::none);
  EXPECT_TRUE(events->wait_for("received 1."));
  test::stop_actors(system, {listener});
}

// The process of node b is not running, so the kernel responds with "port unreachable".
TEST_F(Datagrams, ToAClosedPortAreReportedAsRefused) {
  auto a = start(0, "demo");
  (void)a->node()->send(node_id_of("b"), test::make_heartbeat(a->node(), "x", "listener", 1));
  EXPECT_TRUE(a->log->wait_for("refused by " + std::to_string(node_id_of("b").value)));
}

// Node a was started with the configuration file of another cluster.
TEST_F(Datagrams, FromAnotherClusterAreRejected) {
  auto a = start(0, "shop");
  auto b = start(1, "demo");
  (void)a->node()->send(b->node()->id, test::make_heartbeat(a->node(), "x", "listener", 1));
  EXPECT_TRUE(b->log->wait_for("this is cluster 'demo', not 'shop'"));
  EXPECT_FALSE(
      b->node()->identity->foreign_reason(node_id_of("a"), b->node()->ports.clock->now()).empty());
}

// The configuration file of a test cluster accidentally contains the address of node b.
TEST_F(Datagrams, FromAnUnknownAddressAreRejectedAndLogged) {
  auto b = start(1, "demo");
  cluster.nodes[0].address.port = understudy::free_ports(1).front();
  auto foreign = start(0, "demo");
  (void)foreign->node()->send(b->node()->id,
                              test::make_heartbeat(foreign->node(), "x", "listener", 1));
  EXPECT_TRUE(b->log->wait_for("the sender claims to be node 'a', whose address is"));
}

}  // namespace
}  // namespace understudy
