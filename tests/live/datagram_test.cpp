// Heartbeats over UDP between two nodes of this process: who belongs to another cluster is not
// heard.
#include "runtime/net/datagrams/datagram_network.hpp"
#include "tests/live/live_cluster.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

using test::happenings;

struct Datagrams : testing::Test {
  test::temporary_directory home;
  live_system system;
  cluster_config cluster = test::make_cluster({"a", "b"}, home.path());
  std::shared_ptr<happenings> heard = std::make_shared<happenings>();

  struct running {
    std::shared_ptr<happenings> log = std::make_shared<happenings>();
    std::shared_ptr<datagram_network> network;
    std::unique_ptr<live_node> live;
    ~running() { network->stop(); }
    const node_ptr& node() const { return live->node(); }
  };

  std::unique_ptr<running> start(std::size_t which, const std::string& name_of_cluster) {
    auto made = std::make_unique<running>();
    auto config = cluster;
    config.name = name_of_cluster;
    const auto& own = config.nodes[which];
    const auto& other = config.nodes[1 - which];
    made->network =
        *datagram_network::open({{own.address, {{node_id_of(other.name), other.address}}}});
    live_node_options options;
    options.network = made->network;
    options.log = std::make_shared<test::log_to_happenings>(made->log);
    made->live = std::move(*make_live_node(system, config, own, options));
    made->network->start(made->node(), {});
    return made;
  }
};

TEST_F(Datagrams, AreHeardFromANodeOfTheCluster) {
  auto a = start(0, "demo");
  auto b = start(1, "demo");
  auto listener = test::spawn_listener(system, b->node(), "listener", heard);
  EXPECT_EQ(a->node()->send(b->node()->id, test::make_heartbeat(a->node(), "x", "listener", 1)),
            errc::none);
  EXPECT_TRUE(heard->wait_for("heard 1."));
  test::end_actors(system, {listener});
}

// One machine has the configuration file of another group.
TEST_F(Datagrams, OfAnotherClusterAreNotDelivered) {
  auto a = start(0, "shop");
  auto b = start(1, "demo");
  (void)a->node()->send(b->node()->id, test::make_heartbeat(a->node(), "x", "listener", 1));
  EXPECT_TRUE(b->log->wait_for("this is cluster 'demo', not 'shop'"));
  EXPECT_FALSE(
      b->node()->identity->foreign_reason(node_id_of("a"), b->node()->ports.clock->now()).empty());
}

// A test system's configuration file has the address of one of these nodes.
TEST_F(Datagrams, FromAnUnknownAddressAreNotDeliveredAndToldOf) {
  auto b = start(1, "demo");
  cluster.nodes[0].address.port = test::free_port();
  auto foreign = start(0, "demo");
  (void)foreign->node()->send(b->node()->id,
                              test::make_heartbeat(foreign->node(), "x", "listener", 1));
  EXPECT_TRUE(b->log->wait_for("it says that it is node 'a', which is at"));
}

}  // namespace
}  // namespace understudy
