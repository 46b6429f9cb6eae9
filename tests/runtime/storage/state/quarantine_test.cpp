// Tests that setting a replica's files aside loses none of them, whenever the power fails.
#include "runtime/ports/whole_file.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "runtime/storage/quarantine.hpp"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

namespace understudy::test {
namespace {

class replica_disk {
 public:
  explicit replica_disk(std::uint64_t seed = 1) : image_(sim::random_stream{seed}) {}

  /// Durably writes `text` into one file of each directory that a quarantine takes.
  void fill(const std::string& text) const {
    for (const char* directory : {"kv", "kv/log", "kv/snapshots", "kv/records", "kv/records/1"}) {
      EXPECT_TRUE(storage->make_directory(directory) &&
                  storage->sync_directory(parent_of(directory)));
    }
    for (const auto* file : {"kv/log/file", "kv/snapshots/file", "kv/records/1/file"})
      EXPECT_TRUE(replace_file(*storage, file, text));
  }
  /// Returns the concatenated texts of the files of fill() in the directories with `suffix`.
  std::string read(const std::string& suffix) const {
    std::string all;
    for (const auto& file : {"kv/log" + suffix + "/file", "kv/snapshots" + suffix + "/file",
                             "kv/records" + suffix + "/1/file"})
      if (const auto text = read_whole_file(*storage, file, 8)) all += *text;
    return all;
  }
  result<quarantine> set_aside(quarantine_state initial = quarantine_state::unexamined) const {
    return quarantine_replica(storage, "kv", initial);
  }
  void lose_power() {
    access->close();
    image_.lose_unsynced();
    access = std::make_shared<sim::disk_access>(image_);
    storage = sim::make_disk_port(access);
  }

 private:
  sim::disk_image image_;

 public:
  std::shared_ptr<sim::disk_access> access = std::make_shared<sim::disk_access>(image_);
  std::shared_ptr<disk> storage = sim::make_disk_port(access);
};

TEST(Quarantine, TakesAllFilesOrNoneWheneverThePowerFails) {
  for (std::uint64_t seed = 1; seed <= 8; ++seed)
    for (std::uint64_t steps = 0;; ++steps) {
      SCOPED_TRACE(testing::Message{} << "seed " << seed << ", " << steps << " steps");
      replica_disk replica{seed};
      replica.fill("1");
      ASSERT_TRUE(replica.set_aside());
      replica.fill("2");
      replica.access->fail_after(steps);
      const bool has_finished = bool{replica.set_aside(quarantine_state::last_copy)};
      replica.lose_power();
      ASSERT_TRUE(finish_quarantine(*replica.storage, "kv"));
      EXPECT_EQ(replica.read(".damaged"), "111");
      const auto found = *list_quarantines(*replica.storage, "kv");
      EXPECT_EQ(replica.read(found.size() == 1 ? "" : ".damaged-2"), "222");
      EXPECT_EQ(found.back().state == quarantine_state::last_copy, found.size() == 2);
      if (!has_finished) continue;
      EXPECT_EQ(found.size(), 2u);
      break;
    }
}

TEST(Quarantine, IsDeletedOnlyOnceItIsReplaced) {
  const replica_disk replica;
  replica.fill("1");
  ASSERT_TRUE(conclude_quarantine(*replica.storage, *replica.set_aside(), quarantine_state::kept));
  replica.fill("2");
  ASSERT_TRUE(
      conclude_quarantine(*replica.storage, *replica.set_aside(), quarantine_state::replaced));
  EXPECT_EQ(replica.read(".damaged-2"), "22") << "the database is deleted at once";
  replica.fill("3");
  ASSERT_TRUE(replica.set_aside());
  EXPECT_EQ(replica.read(".damaged"), "111");
  EXPECT_EQ(replica.read(".damaged-2"), "333");
}

TEST(Quarantine, ForgetsTheStateOfALogThatAnOperatorHasRestored) {
  const replica_disk replica;
  replica.fill("1");
  ASSERT_TRUE(
      conclude_quarantine(*replica.storage, *replica.set_aside(), quarantine_state::replaced));
  for (const std::string part : {"kv/log", "kv/snapshots"})
    ASSERT_TRUE(replica.storage->rename(part + ".damaged", part));
  ASSERT_TRUE(replica.set_aside());
  EXPECT_EQ(list_quarantines(*replica.storage, "kv")->front().state, quarantine_state::unexamined);
}

}  // namespace
}  // namespace understudy::test
