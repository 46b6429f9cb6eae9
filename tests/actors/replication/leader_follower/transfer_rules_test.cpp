// Table-driven unit tests for the pure rules of snapshot recovery, snapshot transfer and admission
// (Raft thesis, chapter 5).
#include "actors/replication/leader_follower/recovery/recovery_state.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_loader.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_receiver.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "tests/actors/replication/leader_follower/fake_log.hpp"

#include <gtest/gtest.h>

namespace understudy::raft::rules::transfer_rules_test {
namespace {

using namespace understudy::rules;

constexpr node_id a{1}, b{2};
constexpr snapshot_id at_ten{{10}, {2}, 77};

snapshot_info taken(std::uint64_t index, std::uint64_t complete) {
  return {{{index}, {2}, 77}, {complete}, 0, 0, false};
}
snapshot_info installed(std::uint64_t index) {
  return {{{index}, {2}, 77}, {index + 3}, 0, 0, true};
}

TEST(SnapshotUse, ExtendsLogThatContinuesAfterSnapshot) {
  EXPECT_EQ(classify_snapshot(taken(10, 12), {5}, {20}, epoch{2}), snapshot_use::extends_log);
  EXPECT_EQ(classify_snapshot(taken(10, 12), {11}, {20}, epoch{2}), snapshot_use::extends_log);
  EXPECT_EQ(classify_snapshot(installed(10), {11}, {11}, epoch{2}), snapshot_use::extends_log);
}

// A gap between the snapshot and the log (RedisRaft issue 43).
TEST(SnapshotUse, IsNoneIfLogStartsAfterGap) {
  EXPECT_EQ(classify_snapshot(taken(10, 12), {12}, {20}, std::nullopt), snapshot_use::none);
  EXPECT_EQ(classify_snapshot(installed(10), {12}, {20}, std::nullopt), snapshot_use::none);
}

TEST(SnapshotUse, ConflictsWithLogThatLostDurableEntries) {
  EXPECT_EQ(classify_snapshot(taken(10, 12), {1}, {9}, std::nullopt),
            snapshot_use::conflicts_with_log);
  EXPECT_EQ(classify_snapshot(taken(10, 12), {1}, {11}, epoch{2}), snapshot_use::conflicts_with_log)
      << "the log ends before the consistent index";
  EXPECT_EQ(classify_snapshot(taken(10, 12), {1}, {20}, epoch{1}),
            snapshot_use::conflicts_with_log);
}

// The process crashed after a received snapshot was renamed into place but before the log was
// reset.
TEST(SnapshotUse, ResetsLogThatEndsBeforeInstalledSnapshot) {
  EXPECT_EQ(classify_snapshot(installed(10), {1}, {9}, std::nullopt), snapshot_use::resets_log);
  EXPECT_EQ(classify_snapshot(installed(10), {1}, {20}, epoch{1}), snapshot_use::resets_log);
}

TEST(NeedsSnapshot, OnlyIfLogLacksSnapshotEntry) {
  test::fake_log shorter{{1, 1, 2}};
  EXPECT_TRUE(needs_snapshot(shorter, {3}, at_ten));
  test::fake_log same{{1, 1, 1, 1, 1, 1, 1, 1, 1, 2, 2, 2}};
  EXPECT_FALSE(needs_snapshot(same, {3}, at_ten)) << "installing would discard entries 11 and 12";
  test::fake_log other{{1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1}};
  EXPECT_TRUE(needs_snapshot(other, {3}, at_ten)) << "entries from 10 on were never committed";
  EXPECT_FALSE(needs_snapshot(other, {10}, at_ten)) << "older than what is committed here";
}

snapshot_chunk make_chunk(std::uint64_t offset, std::string_view bytes, snapshot_id of = at_ten) {
  return {of, 100, offset, bytes, 0};
}

TEST(Chunk, IsAcceptedAtExpectedOffset) {
  const download_progress now{at_ten, 100, 40, false};
  EXPECT_EQ(check_chunk(now, make_chunk(40, "next")), chunk_result::accept);
  EXPECT_EQ(check_chunk(now, make_chunk(40, std::string(60, 'x'))), chunk_result::accept)
      << "the last chunk";
}

TEST(Chunk, AtWrongOffsetIsAnsweredWithExpectedOffset) {
  const download_progress now{at_ten, 100, 40, false};
  EXPECT_EQ(check_chunk(now, make_chunk(36, "late")), chunk_result::resend_offset);
  EXPECT_EQ(check_chunk(now, make_chunk(44, "early")), chunk_result::resend_offset);
  EXPECT_EQ(check_chunk(now, make_chunk(40, "")), chunk_result::resend_offset)
      << "an empty chunk queries the offset";
  EXPECT_EQ(check_chunk(now, make_chunk(40, std::string(61, 'x'))), chunk_result::resend_offset)
      << "beyond the end of the snapshot";
}

TEST(Chunk, OfAnotherSnapshotStartsNewDownload) {
  const download_progress now{at_ten, 100, 40, false};
  EXPECT_EQ(check_chunk(now, make_chunk(40, "x", {{10}, {2}, 78})), chunk_result::start_new);
  EXPECT_EQ(check_chunk(now, make_chunk(40, "x", {{11}, {2}, 77})), chunk_result::start_new);
  EXPECT_EQ(check_chunk(std::nullopt, make_chunk(0, "")), chunk_result::start_new);
}

TEST(Chunk, IsAcceptedBehindPendingWrites) {
  const download_progress now{at_ten, 100, 40, false, 8};
  EXPECT_EQ(check_chunk(now, make_chunk(48, "next")), chunk_result::accept);
  EXPECT_EQ(check_chunk(now, make_chunk(40, "twice")), chunk_result::resend_offset);
}

TEST(Chunk, IsIgnoredWhileTheFileIsOpenedOrInstalled) {
  const download_progress now{at_ten, 100, 40, true};
  EXPECT_EQ(check_chunk(now, make_chunk(40, "x")), chunk_result::ignore);
  EXPECT_EQ(check_chunk(now, make_chunk(0, "x", {{11}, {2}, 77})), chunk_result::ignore);
}

TEST(RecoveryState, SurvivesRoundTrip) {
  sim::disk_image image{sim::random_stream{1}};
  auto disk = sim::make_disk_port(std::make_shared<sim::disk_access>(image));
  const auto round_trips = [&](const recovery_state& stored) {
    EXPECT_TRUE(store_recovery_state(*disk, "MANIFEST", stored));
    auto found = load_recovery_state(*disk, "MANIFEST");
    return found && found->kind == stored.kind && found->disk_id == stored.disk_id &&
           found->initial_members == stored.initial_members &&
           found->votes_intact == stored.votes_intact && found->boot_id == stored.boot_id &&
           found->witness == stored.witness;
  };
  const auto member = recovery_kind::member;
  const auto recovering = recovery_kind::recovering;
  EXPECT_TRUE(round_trips({.kind = member, .disk_id = 7, .initial_members = {{a, 7}, {b, 8}}}));
  EXPECT_TRUE(
      round_trips({.kind = member, .disk_id = 7, .initial_members = {{a, 7}}, .boot_id = 9}));
  EXPECT_TRUE(round_trips({.kind = member, .disk_id = 3, .initial_members = {}, .witness = true}));
  EXPECT_TRUE(
      round_trips({.kind = recovering, .disk_id = 3, .initial_members = {}, .votes_intact = true}));
}

// The confirming voters must intersect every majority that includes the recovering replica.
TEST(Admission, QuorumIntersectsEveryMajority) {
  EXPECT_EQ(admission_quorum(2), 1u);
  EXPECT_EQ(admission_quorum(3), 2u);
  EXPECT_EQ(admission_quorum(4), 2u);
  EXPECT_EQ(admission_quorum(5), 3u);
}

}  // namespace
}  // namespace understudy::raft::rules::transfer_rules_test
