// Tests the layout of partition directories on a simulated disk. A data directory permanently
// records its partition count.
#include "actors/replication/leader_follower/group.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "runtime/storage/manifest.hpp"

#include <gtest/gtest.h>

namespace understudy::raft {
namespace {

class PartitionFiles : public testing::Test {
 protected:
  void write(const std::string& path, std::string_view text) {
    auto file = disk_->open(path, open_mode::create);
    ASSERT_TRUE(file) << file.error().text;
    ASSERT_TRUE((*file)->truncate(0));
    ASSERT_TRUE((*file)->write_at(0, std::as_bytes(std::span{text})));
  }
  std::string partition_count_error(std::uint32_t count) {
    auto claimed = ensure_partition_count(*disk_, "kv", count);
    return claimed ? "" : claimed.error().text;
  }

  sim::disk_image image_{sim::random_stream{1}};
  std::shared_ptr<disk> disk_ = sim::make_disk_port(std::make_shared<sim::disk_access>(image_));
};

TEST_F(PartitionFiles, SinglePartitionUsesServiceDirectory) {
  EXPECT_EQ(log_directory_of("kv", {}), "kv/log");
  EXPECT_EQ(log_directory_of("kv", {5, 8}), "kv/partitions/5/log");
  EXPECT_EQ(partition_count_error(1), "");
  EXPECT_TRUE(disk_->list("kv")->empty()) << "one partition needs no partition count";
  EXPECT_TRUE(loss_directories(*disk_, "kv")->empty()) << "the service has no files yet";
  ASSERT_TRUE(disk_->make_directory("kv"));
  write("kv/MANIFEST", "x");
  EXPECT_EQ(*loss_directories(*disk_, "kv"), std::vector<std::string>{"kv/losses"});
}

TEST_F(PartitionFiles, PersistPartitionCount) {
  EXPECT_EQ(partition_count_error(8), "");
  EXPECT_EQ(partition_count_error(8), "");
  EXPECT_EQ(loss_directories(*disk_, "kv")->size(), 8u);
  EXPECT_EQ(loss_directories(*disk_, "kv")->at(7), "kv/partitions/7/losses");
  image_.lose_unsynced();
  EXPECT_EQ(partition_count_error(16),
            "the data directory holds kv in 8 partitions, and the configuration has 16: the number "
            "never changes; set service.kv.partitions = 8, or start with empty data directories "
            "on all nodes; `restore` can load a backup into a multiple of its partitions");
  EXPECT_NE(partition_count_error(1), "");
  EXPECT_EQ(partition_count_error(8), "");
}

// Otherwise a node with `partitions = 1` would serve an empty store beside the existing data.
TEST_F(PartitionFiles, ReportMissingManifestBesidePartitions) {
  ASSERT_TRUE(disk_->make_directory("kv/partitions/0/log"));
  for (const auto count : {1u, 2u})
    EXPECT_EQ(partition_count_error(count),
              "kv/partitions/MANIFEST: is missing, although the directory holds partitions");
}

TEST_F(PartitionFiles, RejectPartitioningOfSinglePartitionData) {
  ASSERT_TRUE(disk_->make_directory("kv"));
  write("kv/MANIFEST", "x");
  EXPECT_NE(partition_count_error(8).find("holds kv in 1 partition, and the configuration has 8"),
            std::string::npos)
      << partition_count_error(8);
  EXPECT_EQ(partition_count_error(1), "");
}

TEST_F(PartitionFiles, ReportCorruptedManifest) {
  ASSERT_EQ(partition_count_error(8), "");
  const std::string path = "kv/partitions/MANIFEST";
  const auto intact = *read_whole_file(*disk_, path, 4096);
  std::vector<std::string> damaged{"8\n", intact + "8", intact + intact};
  for (std::size_t i = 0; i < intact.size(); ++i) {
    damaged.push_back(intact.substr(0, i));
    if (i > 8 && i < 12) continue;  // A higher format version is a different error.
    damaged.push_back(intact);
    damaged.back()[i] ^= 1;
  }
  for (const auto& bytes : damaged) {
    write(path, bytes);
    EXPECT_EQ(partition_count_error(8), path + ": is damaged");
  }
  for (const auto count : {1u, 99'999u}) {
    ASSERT_TRUE(write_manifest(*disk_, path, [&](auto to) { to.setPartitionCount(count); }));
    EXPECT_EQ(partition_count_error(8), path + ": is damaged") << count;
  }
  ASSERT_TRUE(write_manifest(*disk_, path, [](auto to) { to.setClusterId(8); }));
  EXPECT_EQ(partition_count_error(8), path + ": is damaged") << "a manifest of another kind";
}

TEST_F(PartitionFiles, RejectNewerFormat) {
  ASSERT_EQ(partition_count_error(8), "");
  write("kv/partitions/MANIFEST", std::string{"MANIFEST\2\0\0\0", 12} + "whatever that holds\n");
  auto claimed = ensure_partition_count(*disk_, "kv", 8);
  ASSERT_FALSE(claimed);
  EXPECT_EQ(claimed.error().code, errc::newer_format);
  EXPECT_EQ(claimed.error().text,
            "kv/partitions/MANIFEST: written in format 2, this program knows up to 1; run the "
            "newer program");
  EXPECT_EQ(loss_directories(*disk_, "kv").error().code, errc::newer_format);
}

TEST_F(PartitionFiles, ShareLimitsOfService) {
  replica_limits all;
  EXPECT_EQ(partition_limits(all, 1).log.segment_bytes, all.log.segment_bytes);
  EXPECT_EQ(partition_limits(all, 4).log.segment_bytes, all.log.segment_bytes / 4);
  EXPECT_EQ(partition_limits(all, 4).retention.bytes, all.retention.bytes / 4);
  EXPECT_EQ(partition_limits(all, 4096).log.segment_bytes, 64u << 10)
      << "the segment size has a lower bound";
  all.snapshot_bytes = 1;
  EXPECT_EQ(partition_limits(all, 8).snapshot_bytes, 1u) << "never more than is configured";
}

}  // namespace
}  // namespace understudy::raft
