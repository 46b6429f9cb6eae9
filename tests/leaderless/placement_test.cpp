#include "actors/leaderless/placement.hpp"
#include "actors/leaderless/preference_list.hpp"
#include "runtime/simulation/ports/sim_disk.hpp"

#include <gtest/gtest.h>

#include <map>
#include <set>

namespace understudy::leaderless {
namespace {

const std::vector<node_id> five{{1}, {2}, {3}, {4}, {5}};

TEST(Owners, AreSpreadEvenly) {
  std::map<node_id, int> owned;
  std::map<node_id, int> first;
  for (std::uint32_t i = 0; i < 10; ++i) {
    const auto owners = replicas_of({i, 10}, five, 3);
    ASSERT_EQ(owners.size(), 3u);
    EXPECT_EQ(std::set<node_id>(owners.begin(), owners.end()).size(), 3u);
    for (const auto each : owners) ++owned[each];
    ++first[owners.front()];
  }
  for (const auto each : five) {
    EXPECT_EQ(owned[each], 6) << "three fifths of all";
    EXPECT_EQ(first[each], 2);
  }
}

TEST(Owners, AreAllNodesWhenNothingIsSaid) {
  EXPECT_EQ(replicas_of({0, 1}, five, 0), five);
  EXPECT_EQ(replicas_of({0, 1}, five, 9), five);
}

TEST(Owners, TheFirstThatCanExecutes) {
  using able = message::ReplicaAvailability::Readiness;
  EXPECT_EQ(select_executor({{{1}, able::READY}, {{2}, able::READY}}), node_id{1});
  EXPECT_EQ(select_executor({{{1}, able::UNAVAILABLE}, {{2}, able::READY}}), node_id{2});
  EXPECT_EQ(select_executor({{{1}, able::REJECTING}, {{2}, able::READY}}), node_id{2});
  EXPECT_EQ(select_executor({{{1}, able::UNAVAILABLE}, {{2}, able::REJECTING}}), node_id{2})
      << "it can say why";
  EXPECT_EQ(select_executor({{{1}, able::UNAVAILABLE}, {{2}, able::UNAVAILABLE}}), node_id{});
}

class OwnerTable : public testing::Test {
 protected:
  std::string refused(const placement& configured) {
    const auto claimed = store_or_verify_placement(*disk_, "kv/owners", configured);
    return claimed ? "" : claimed.error().text;
  }

  sim::disk_image image_{sim::random_stream{1}};
  std::shared_ptr<disk> disk_ = sim::make_disk_port(std::make_shared<sim::disk_access>(image_));
};

// Copies do not move yet: requests would go to nodes that have no records.
TEST_F(OwnerTable, IsRefusedWhenNodesOrReplicasHaveChanged) {
  const auto first = make_placement({"b", "a", "c"}, 0, 4);
  EXPECT_EQ(refused(first), "");
  image_.lose_unsynced();
  EXPECT_EQ(refused(make_placement({"a", "b", "c"}, 3, 4)), "") << "the same in other words";
  EXPECT_EQ(refused(make_placement({"a", "b", "c", "d"}, 3, 4)),
            "the records of kv are on 3 of the nodes a, b, c, but the configuration places them on "
            "3 of the nodes a, b, c, d"
            ": rebalancing is not supported. Restore the previous nodes and replicas settings. If "
            "a wrong configuration file "
            "created only this directory, empty only this directory");
  EXPECT_NE(refused(make_placement({"a", "b", "c"}, 2, 4)), "");
  EXPECT_NE(placement_hash(first), placement_hash(make_placement({"a", "b", "c"}, 2, 4)));
}

TEST_F(OwnerTable, ThatIsDamagedIsNotTakenForAnother) {
  EXPECT_EQ(refused(make_placement({"a"}, 0, 1)), "");
  auto file = disk_->open("kv/owners/table", open_mode::create);
  ASSERT_TRUE(file && (*file)->truncate(20));
  EXPECT_EQ(refused(make_placement({"a"}, 0, 1)), "kv/owners/table: is damaged");
}

}  // namespace
}  // namespace understudy::leaderless
