// What commands make of the nodes' answers.
#include "actors/node/status/cluster_view.hpp"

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

/// Nodes a, b, ... that answered, each with the id of its cluster; empty: it has none yet.
struct Answers : testing::Test {
  std::unique_ptr<capnp::MallocMessageBuilder> memory =
      std::make_unique<capnp::MallocMessageBuilder>();
  message::ClusterStatus::Builder cluster = memory->initRoot<message::ClusterStatus>();

  /// Those that are not believed.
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

// A test system's file still has production's address of one node.
TEST_F(Answers, OfAnotherClusterOfTheSameNameAreLeftOut) {
  EXPECT_THAT(foreign_nodes({"1", "1", "2"}), ElementsAre("c"));
  const auto c = cluster.asReader().getNodes()[2];
  EXPECT_FALSE(c.getReachable());
  EXPECT_FALSE(c.hasStatus());
  EXPECT_THAT(c.getError().cStr(),
              HasSubstr("it belongs to another cluster named demo (id 2) than a (1)"));
  EXPECT_THAT(foreign_nodes({"1", "", "2"}), ElementsAre("a", "c")) << "nobody says which is meant";
}

TEST_F(Answers, OfOneClusterAreBelieved) {
  EXPECT_THAT(foreign_nodes({"1", "1", "1"}), IsEmpty());
  EXPECT_THAT(foreign_nodes({"1", "", "1"}), IsEmpty()) << "b is new";
}

}  // namespace
}  // namespace understudy
