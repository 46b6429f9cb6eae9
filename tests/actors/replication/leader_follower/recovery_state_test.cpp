// Tests the recovery state file on a simulated disk: round trip, format version, copy detection and
// corruption.
#include "actors/replication/leader_follower/recovery/recovery_state.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"

#include <gtest/gtest.h>

#include <span>
#include <string_view>

namespace understudy::raft {
namespace {

class RecoveryStateFile : public testing::Test {
 protected:
  void write(std::uint64_t offset, std::string_view bytes) {
    auto file = disk_->open("MANIFEST", open_mode::read_write);
    ASSERT_TRUE(file) << file.error().text;
    ASSERT_TRUE((*file)->write_at(offset, std::as_bytes(std::span{bytes})));
  }

  sim::disk_image image_{sim::random_stream{1}};
  std::shared_ptr<disk> disk_ = sim::make_disk_port(std::make_shared<sim::disk_access>(image_));
  const recovery_state own_{
      .kind = recovery_kind::member, .disk_id = 7, .initial_members = {{{1}, 7}, {{2}, 8}}};
};

TEST_F(RecoveryStateFile, SurvivesRoundTrip) {
  ASSERT_TRUE(store_recovery_state(*disk_, "MANIFEST", own_));
  auto found = load_recovery_state(*disk_, "MANIFEST");
  ASSERT_TRUE(found) << found.error().text;
  EXPECT_EQ(found->kind, recovery_kind::member);
  EXPECT_EQ(found->disk_id, 7u);
  EXPECT_EQ(found->initial_members, own_.initial_members);
}

TEST_F(RecoveryStateFile, RejectsNewerFormat) {
  ASSERT_TRUE(store_recovery_state(*disk_, "MANIFEST", own_));
  write(8, std::string_view{"\2\0\0\0", 4});
  EXPECT_EQ(load_recovery_state(*disk_, "MANIFEST").error().code, errc::corrupted)
      << "the checksum shows that only the version is damaged";
  write(16, "another layout");
  auto found = load_recovery_state(*disk_, "MANIFEST");
  ASSERT_FALSE(found);
  EXPECT_EQ(found.error().code, errc::newer_format);
  EXPECT_EQ(found.error().text,
            "MANIFEST: written in format 2, this program knows up to 1; run the newer program");
}

TEST_F(RecoveryStateFile, DetectsCopiedFile) {
  ASSERT_TRUE(store_recovery_state(*disk_, "MANIFEST", own_));
  EXPECT_FALSE(load_recovery_state(*disk_, "MANIFEST")->is_copy);
  image_.restore(image_.back_up(), true);
  EXPECT_TRUE(load_recovery_state(*disk_, "MANIFEST")->is_copy);
  ASSERT_TRUE(store_recovery_state(*disk_, "MANIFEST", own_));
  EXPECT_FALSE(load_recovery_state(*disk_, "MANIFEST")->is_copy);
}

TEST_F(RecoveryStateFile, ReportsCorruption) {
  ASSERT_TRUE(store_recovery_state(*disk_, "MANIFEST", own_));
  write(16, "x");
  auto found = load_recovery_state(*disk_, "MANIFEST");
  ASSERT_FALSE(found);
  EXPECT_EQ(found.error().code, errc::corrupted);
}

}  // namespace
}  // namespace understudy::raft
