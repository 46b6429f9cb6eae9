// coordinator = "client": the clients send to all owners themselves, and count.
#include "tests/leaderless/cluster_fixture.hpp"

namespace understudy {
namespace {

using namespace std::chrono_literals;

cluster_options coordinated(bool by_clients, std::size_t nodes = 5) {
  auto how = owners(nodes, test_seed());
  how.clients_coordinate = by_clients;
  return how;
}

/// How long twenty writes at d take, one after another; d is no owner.
duration twenty_writes(bool by_clients) {
  simulated_cluster cluster{coordinated(by_clients), counter_service};
  EXPECT_TRUE(owners_begin(cluster));
  add_now(cluster, "d", "x");
  const auto begin = cluster.now();
  for (int i = 0; i < 20; ++i) add_now(cluster, "d", "x");
  return cluster.now() - begin;
}

TEST(LeaderlessCoordinator, AClientSavesAHop) {
  EXPECT_LT(twenty_writes(true), twenty_writes(false));
}

// What a sends to d is lost. b and c tell d of their disks.
TEST(LeaderlessCoordinator, AClientNeedsNoWordOfTheExecutingOwner) {
  simulated_cluster cluster{coordinated(true), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  add_now(cluster, "d", "x");
  cluster.network().cut("a", "d");
  const auto begin = cluster.now();
  add_now(cluster, "d", "x");
  EXPECT_LT(cluster.now() - begin, 20ms) << "before d takes a for dead";
}

}  // namespace
}  // namespace understudy
