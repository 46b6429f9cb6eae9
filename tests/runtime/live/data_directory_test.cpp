// Tests the ownership rules of a node's data directory on real files: the manifest, the lock,
// and the detection of deleted directories.
#include "runtime/config_file/config_origin.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/node/cluster/distrusted_addresses.hpp"
#include "tests/support/temporary_directory.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>

namespace understudy {
namespace {

using testing::AllOf;
using testing::HasSubstr;

struct DataDirectory : testing::Test {
  test::temporary_directory home;
  std::string path = home / "a";

  std::shared_ptr<live_disk> opened() { return *live_disk::open_directory(path); }
  void put(const std::string& name, const std::string& text) {
    std::filesystem::create_directories(path);
    std::ofstream{path + "/" + name} << text;
  }
};

TEST_F(DataDirectory, BelongsToTheNodeThatClaimedIt) {
  EXPECT_TRUE(claim_directory(*opened(), "demo", "a"));
  EXPECT_TRUE(claim_directory(*opened(), "demo", "a"));
}

TEST_F(DataDirectory, IsClosedToOtherUsers) {
  using std::filesystem::perms;
  std::filesystem::create_directories(path);
  std::filesystem::permissions(path, perms::all);
  opened();
  EXPECT_EQ(std::filesystem::status(path).permissions(), perms::owner_all);
}

TEST_F(DataDirectory, RejectsAnotherNode) {
  ASSERT_TRUE(claim_directory(*opened(), "demo", "a"));
  auto outcome = claim_directory(*opened(), "demo", "b");
  ASSERT_FALSE(outcome);
  EXPECT_EQ(outcome.error().code, errc::wrong_owner);
  EXPECT_THAT(outcome.error().text,
              AllOf(HasSubstr(path), HasSubstr("belongs to node a of cluster demo"),
                    HasSubstr("node b of cluster demo"), HasSubstr("'data'")));
}

TEST_F(DataDirectory, RejectsAnotherCluster) {
  ASSERT_TRUE(claim_directory(*opened(), "demo", "a"));
  EXPECT_EQ(claim_directory(*opened(), "other", "a").error().code, errc::wrong_owner);
}

TEST_F(DataDirectory, IsRejectedIfItContainsUnrelatedFiles) {
  put("notes.txt", "mine");
  EXPECT_EQ(claim_directory(*opened(), "demo", "a").error().code, errc::wrong_owner);
}

TEST_F(DataDirectory, IsClaimedAgainAfterACrashWhileClaiming) {
  put("MANIFEST.new", "MANIF");
  EXPECT_TRUE(claim_directory(*opened(), "demo", "a"));
  EXPECT_TRUE(claim_directory(*opened(), "demo", "a"));
}

TEST_F(DataDirectory, IsRejectedIfItsFormatIsNewer) {
  put("MANIFEST", std::string{"MANIFEST\2\0\0\0", 12} + "whatever that holds\n");
  EXPECT_EQ(claim_directory(*opened(), "demo", "a").error().code, errc::newer_format);
}

TEST_F(DataDirectory, IsRejectedIfItsManifestIsUnreadable) {
  put("MANIFEST", "x");
  EXPECT_EQ(claim_directory(*opened(), "demo", "a").error().code, errc::wrong_owner);
}

TEST_F(DataDirectory, CannotBeOpenedWhileLocked) {
  auto user = opened();
  auto second = live_disk::open_directory(path);
  ASSERT_FALSE(second);
  EXPECT_EQ(second.error().code, errc::wrong_owner);
  EXPECT_THAT(second.error().text, AllOf(HasSubstr(path), HasSubstr("in use")));
  user.reset();
  EXPECT_TRUE(live_disk::open_directory(path));
}

TEST_F(DataDirectory, DetectsExternalDeletionOfItselfOrASubdirectory) {
  auto user = opened();
  ASSERT_TRUE(user->make_directory("kv"));
  ASSERT_TRUE(user->make_directory("kv/log"));
  ASSERT_TRUE(user->make_directory("kv/old"));
  ASSERT_TRUE(user->remove("kv/old"));
  EXPECT_TRUE(user->is_in_place()) << "a removal through the disk port is not an external deletion";
  std::filesystem::remove_all(path + "/kv/log");
  EXPECT_FALSE(user->is_in_place());
  user.reset();
  user = opened();
  EXPECT_TRUE(user->is_in_place());
  std::filesystem::remove_all(path);
  EXPECT_FALSE(user->is_in_place());
  EXPECT_FALSE(user->make_directory("cluster_id"));
  EXPECT_FALSE(std::filesystem::exists(path));
}

TEST_F(DataDirectory, DistrustsAnAddressUntilThePeerThereHasConnected) {
  const auto storage = opened();
  cluster_config file;
  auto& moved = file.nodes.emplace_back();
  moved.name = "a";
  moved.address = {"new", 1};
  edit_origin(file).is_received = true;
  cluster_view view;
  for (const std::string name : {"a", "b", "c"})
    view.nodes.push_back({.id = node_id_of(name), .name = name, .address = name + ":1"});
  ASSERT_TRUE(distrusted_addresses(*storage, file, "a").follow(*storage, view));
  distrusted_addresses restarted{*storage, file, "a"};
  EXPECT_TRUE(restarted.is_apart_from(view));
  edit_origin(file).seeds = {{"b", 1}};
  EXPECT_FALSE(distrusted_addresses(*storage, file, "a").is_apart_from(view));
  restarted.confirm("b:1");
  ASSERT_TRUE(restarted.follow(*storage, view));
  EXPECT_THAT(load_distrusted_addresses(*storage), testing::ElementsAre("c:1"));
}

TEST_F(DataDirectory, CanBeOpenedAgainAfterRelease) {
  auto user = opened();
  user->release();
  EXPECT_TRUE(live_disk::open_directory(path));
}

TEST_F(DataDirectory, ReportsAClearErrorIfItCannotBeCreated) {
  std::ofstream{path} << "a file, no directory";
  auto outcome = live_disk::open_directory(path);
  ASSERT_FALSE(outcome);
  EXPECT_EQ(outcome.error().code, errc::io_failed);
  EXPECT_THAT(outcome.error().text, AllOf(HasSubstr(path), HasSubstr("'data'")));
}

}  // namespace
}  // namespace understudy
