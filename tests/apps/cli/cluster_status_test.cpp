// Unit tests for the cluster view that operator commands build from status responses: responses
// from another cluster with the same name are excluded.
#include "apps/cli/cluster_status.hpp"

#include <capnp/message.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

namespace understudy {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

/// Builds a cluster status from the responses of nodes a, b, ...
struct ClusterStatusTest : testing::Test {
  std::unique_ptr<capnp::MallocMessageBuilder> memory =
      std::make_unique<capnp::MallocMessageBuilder>();
  message::ClusterStatus::Builder cluster = memory->initRoot<message::ClusterStatus>();

  /// Creates one response per cluster id in `ids` and returns the names of the nodes that are
  /// marked as foreign. An empty id stands for a node that has no cluster id yet.
  std::vector<std::string> foreign_nodes(const std::vector<std::string>& ids) {
    cluster.setCluster("demo");
    auto nodes = cluster.initNodes(static_cast<unsigned>(ids.size()));
    for (unsigned i = 0; i < nodes.size(); ++i) {
      nodes[i].setNode(std::string(1, static_cast<char>('a' + i)));
      nodes[i].setReachable(true);
      if (!ids[i].empty()) nodes[i].getStatus().setClusterId(ids[i]);
    }
    exclude_foreign_nodes(cluster);
    std::vector<std::string> found;
    for (auto node : nodes)
      if (node.getForeign()) found.emplace_back(node.getNode().cStr());
    return found;
  }
};

// The configuration file of a test system still has the production address of one node.
TEST_F(ClusterStatusTest, ExcludesNodesOfAnotherClusterWithTheSameName) {
  EXPECT_THAT(foreign_nodes({"1", "1", "2"}), ElementsAre("c"));
  const auto c = cluster.asReader().getNodes()[2];
  EXPECT_FALSE(c.getReachable());
  EXPECT_FALSE(c.hasStatus());
  EXPECT_THAT(c.getError().cStr(),
              HasSubstr("c and a belong to different clusters named demo (ids 2 and 1)"));
  EXPECT_THAT(foreign_nodes({"1", "", "2"}), ElementsAre("a", "c"))
      << "neither cluster id has a majority";
}

TEST_F(ClusterStatusTest, IncludesAllNodesOfOneCluster) {
  EXPECT_THAT(foreign_nodes({"1", "1", "1"}), IsEmpty());
  EXPECT_THAT(foreign_nodes({"1", "", "1"}), IsEmpty()) << "b is new";
}

}  // namespace
}  // namespace understudy
