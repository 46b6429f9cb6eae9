// Snapshots and lost disks: the rules, as golden tables. Thesis chapter 5.
#include "actors/leader_follower/recovery/recovery_state.hpp"
#include "actors/leader_follower/snapshots/snapshot_loader.hpp"
#include "actors/leader_follower/snapshots/snapshot_receiver.hpp"
#include "runtime/simulation/ports/sim_disk.hpp"
#include "tests/leader_follower/fake_log.hpp"

#include <gtest/gtest.h>

namespace understudy::rules::transfer_rules_test {
namespace {

constexpr node_id a{1}, b{2}, c{3};
constexpr snapshot_id at_ten{{10}, {2}, 77};

snapshot_info taken(std::uint64_t index, std::uint64_t complete) {
  return {{{index}, {2}, 77}, {complete}, 0, 0, false};
}
snapshot_info installed(std::uint64_t index) {
  return {{{index}, {2}, 77}, {index + 3}, 0, 0, true};
}

TEST(SnapshotUse, ExtendsALogThatGoesOnAfterIt) {
  EXPECT_EQ(classify_snapshot(taken(10, 12), {5}, {20}, epoch{2}), snapshot_use::extends_log);
  EXPECT_EQ(classify_snapshot(taken(10, 12), {11}, {20}, epoch{2}), snapshot_use::extends_log);
  EXPECT_EQ(classify_snapshot(installed(10), {11}, {11}, epoch{2}), snapshot_use::extends_log);
}

// redisraft #43: a gap between snapshot and log.
TEST(SnapshotUse, IsNoneWhenTheLogBeginsLater) {
  EXPECT_EQ(classify_snapshot(taken(10, 12), {12}, {20}, std::nullopt), snapshot_use::none);
  EXPECT_EQ(classify_snapshot(installed(10), {12}, {20}, std::nullopt), snapshot_use::none);
}

TEST(SnapshotUse, ContradictsALogThatLostWhatWasDurable) {
  EXPECT_EQ(classify_snapshot(taken(10, 12), {1}, {9}, std::nullopt),
            snapshot_use::conflicts_with_log);
  EXPECT_EQ(classify_snapshot(taken(10, 12), {1}, {11}, epoch{2}), snapshot_use::conflicts_with_log)
      << "not complete";
  EXPECT_EQ(classify_snapshot(taken(10, 12), {1}, {20}, epoch{1}),
            snapshot_use::conflicts_with_log);
}

// A crash after the leader's snapshot got its name and before the log began anew.
TEST(SnapshotUse, BeginsALogThatEndsBeforeALeadersSnapshot) {
  EXPECT_EQ(classify_snapshot(installed(10), {1}, {9}, std::nullopt), snapshot_use::resets_log);
  EXPECT_EQ(classify_snapshot(installed(10), {1}, {20}, epoch{1}), snapshot_use::resets_log);
}

TEST(NeedsSnapshot, OnlyWhereTheLogLacksIt) {
  test::fake_log shorter{{1, 1, 2}};
  EXPECT_TRUE(needs_snapshot(shorter, {3}, at_ten));
  test::fake_log same{{1, 1, 1, 1, 1, 1, 1, 1, 1, 2, 2, 2}};
  EXPECT_FALSE(needs_snapshot(same, {3}, at_ten)) << "it would take entries 11 and 12 away";
  test::fake_log other{{1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1}};
  EXPECT_TRUE(needs_snapshot(other, {3}, at_ten)) << "entries from 10 on were never committed";
  EXPECT_FALSE(needs_snapshot(other, {10}, at_ten)) << "older than what is committed here";
}

snapshot_chunk part(std::uint64_t offset, std::string_view bytes, snapshot_id of = at_ten) {
  return {of, 100, offset, bytes, 0};
}

TEST(Chunk, IsTakenWhereTheLastOneEnded) {
  const snapshot_download now{at_ten, 100, 40, false};
  EXPECT_EQ(check_chunk(now, part(40, "next")), chunk_verdict::accept);
  EXPECT_EQ(check_chunk(now, part(40, std::string(60, 'x'))), chunk_verdict::accept)
      << "the last one";
}

TEST(Chunk, ThatIsEarlyLateOrDoubledIsAnsweredWithHowFarItIs) {
  const snapshot_download now{at_ten, 100, 40, false};
  EXPECT_EQ(check_chunk(now, part(36, "late")), chunk_verdict::resend_offset);
  EXPECT_EQ(check_chunk(now, part(44, "early")), chunk_verdict::resend_offset);
  EXPECT_EQ(check_chunk(now, part(40, "")), chunk_verdict::resend_offset)
      << "the leader asks how far it is";
  EXPECT_EQ(check_chunk(now, part(40, std::string(61, 'x'))), chunk_verdict::resend_offset)
      << "beyond its end";
}

TEST(Chunk, OfAnotherSnapshotIsNotMixedIn) {
  const snapshot_download now{at_ten, 100, 40, false};
  EXPECT_EQ(check_chunk(now, part(40, "x", {{10}, {2}, 78})), chunk_verdict::start_new);
  EXPECT_EQ(check_chunk(now, part(40, "x", {{11}, {2}, 77})), chunk_verdict::start_new);
  EXPECT_EQ(check_chunk(std::nullopt, part(0, "")), chunk_verdict::start_new);
}

TEST(Chunk, WaitsForTheDisk) {
  const snapshot_download now{at_ten, 100, 40, true};
  EXPECT_EQ(check_chunk(now, part(40, "x")), chunk_verdict::ignore);
  EXPECT_EQ(check_chunk(now, part(0, "x", {{11}, {2}, 77})), chunk_verdict::ignore);
}

TEST(Standing, IsWhatWasStored) {
  sim::disk_image image{sim::random_stream{1}};
  auto disk = sim::make_disk_port(std::make_shared<sim::disk_access>(image));
  const auto round_trips = [&](const recovery_state& stored) {
    EXPECT_TRUE(store_recovery_state(*disk, "standing", stored));
    auto found = load_recovery_state(*disk, "standing");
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

const recovery_state fresh{recovery_kind::fresh, 10, {}};

TEST(Founding, NeedsTheAnswerOfEveryMember) {
  EXPECT_EQ(decide_bootstrap(a, fresh, {}, 3), bootstrap_decision::wait);
  EXPECT_EQ(decide_bootstrap(a, fresh, {{b, fresh}}, 3), bootstrap_decision::wait);
  EXPECT_EQ(decide_bootstrap(a, fresh, {{b, fresh}, {c, fresh}}, 3), bootstrap_decision::bootstrap);
  EXPECT_EQ(decide_bootstrap(a, fresh, {}, 1), bootstrap_decision::bootstrap);
}

TEST(Founding, IsJoinedByWhoWasCountedWithThisDirectory) {
  const recovery_state member{recovery_kind::member, 20, {{a, 10}, {b, 20}, {c, 30}}};
  EXPECT_EQ(decide_bootstrap(a, fresh, {{b, member}}, 3), bootstrap_decision::join);
}

TEST(Founding, IsNoMatterForWhoLostItsDisk) {
  const recovery_state member{recovery_kind::member, 20, {{a, 9}, {b, 20}, {c, 30}}};
  EXPECT_EQ(decide_bootstrap(a, fresh, {{b, member}, {c, fresh}}, 3), bootstrap_decision::recover);
  const recovery_state lost{recovery_kind::recovering, 20, {}};
  EXPECT_EQ(decide_bootstrap(a, fresh, {{b, lost}}, 3), bootstrap_decision::recover);
}

// Those who confirm and any majority that counts the lost one overlap.
TEST(Admission, NeedsEnoughOthers) {
  EXPECT_EQ(admission_quorum(2), 1u);
  EXPECT_EQ(admission_quorum(3), 2u);
  EXPECT_EQ(admission_quorum(4), 2u);
  EXPECT_EQ(admission_quorum(5), 3u);
}

}  // namespace
}  // namespace understudy::rules::transfer_rules_test
