// Tests behavior that is specific to the segmented log, on a simulated disk: segment preallocation,
// disk failures, and the fencing of an earlier log instance in the same directory.
#include "tests/runtime/storage/log/simulated_log.hpp"

#include <gmock/gmock.h>

namespace understudy::test {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::SizeIs;

struct SegmentedLog : testing::Test, simulated_log {
  SegmentedLog() { open(); }
};

TEST_F(SegmentedLog, PreallocatesTheNextSegment) {
  append(1, "a");
  run();
  EXPECT_THAT(files(), SizeIs(2));
  for (int i = 0; i < 10; ++i) append(1, std::string(1000, 'x'));
  run();
  EXPECT_THAT(files(), SizeIs(5)) << "three entries fill a segment";
}

TEST_F(SegmentedLog, WaitsForASegmentThatIsNotReady) {
  append(1, "a");
  EXPECT_EQ(items->waiting(lane::log), 0u);
  EXPECT_EQ(items->waiting(lane::bulk), 1u);
  items->run_one(lane::bulk);
  EXPECT_EQ(items->waiting(lane::log), 1u);
  items->run_one(lane::log);
  EXPECT_EQ(durable, 1u);
}

TEST_F(SegmentedLog, KeepsTheOnlyWrittenSegmentUntilTheNextSegmentRepeatsTheVote) {
  log->store_vote({{7}, {1}}, nullptr);
  append(1, std::string(3000, 'a'));
  run();
  append(1, std::string(3000, 'b'));  // Starts the second segment.
  log->compact({1}, {.bytes = 0});
  items->run_one(lane::bulk);
  items->run_one(lane::bulk);
  lose_power();
  open();
  EXPECT_EQ(log->vote().epoch.value, 7u);
  EXPECT_EQ(log->last_index().value, 1u);
}

TEST_F(SegmentedLog, WritesOnlyIntoReservedSpace) {
  append(1, "a");
  run();
  auto used = image.used_bytes();
  append(1, "b");
  run();
  EXPECT_EQ(image.used_bytes(), used);
}

TEST_F(SegmentedLog, ReportsDurabilityOnlyAfterTheSync) {
  append(1, "a");
  run();
  append(1, "b");
  auto syncs = image.stats().syncs;
  items->run_on_lane(lane::log);
  EXPECT_EQ(image.stats().syncs, syncs + 1);
  EXPECT_EQ(durable, 1u);
  items->deliver_completion();
  EXPECT_EQ(durable, 2u);
}

TEST_F(SegmentedLog, TruncatesAcrossSegments) {
  for (int i = 0; i < 10; ++i) append(1, std::string(1000, static_cast<char>('0' + i)));
  run();
  log->truncate_after({2});
  append(2, "new");
  run();
  lose_power();
  open();
  EXPECT_THAT(texts(), ElementsAre(std::string(1000, '0'), std::string(1000, '1'), "new"));
}

TEST_F(SegmentedLog, CopiesTheVoteIntoEachSegment) {
  log->store_vote({{3}, {8}}, nullptr);
  append(3, "a");
  run();
  for (int i = 0; i < 10; ++i) append(3, std::string(1000, 'x'), 1);
  run();
  // Delete the oldest segment, as compaction would.
  auto first = path(0);
  kill();
  ASSERT_TRUE(disk->remove(first));
  open();
  EXPECT_EQ(log->vote().epoch.value, 3u);
  EXPECT_EQ(log->vote().candidate.value, 8u);
  EXPECT_EQ(log->stored_commit_index().value, 1u);
  EXPECT_GT(log->first_index().value, 1u);
  EXPECT_EQ(log->epoch_at(log->first_index().previous()), epoch{3});
  EXPECT_EQ(log->last_index().value, 11u);
}

TEST_F(SegmentedLog, FailsPermanentlyWhenASyncFails) {
  append(1, "a");
  run();
  append(1, "b");
  append(1, "c");
  bool stored = false;
  log->store_vote({{2}, {1}}, [&] { stored = true; });
  image.fail_syncs();
  run();
  EXPECT_THAT(failures, SizeIs(1));
  EXPECT_EQ(failures[0].code, errc::io_failed);
  image.heal();
  append(1, "d");
  run();
  EXPECT_EQ(durable, 1u);
  EXPECT_EQ(log->durable_index().value, 1u);
  EXPECT_FALSE(stored);
  EXPECT_THAT(failures, SizeIs(1));
}

TEST_F(SegmentedLog, FailsPermanentlyWhenAWriteFails) {
  append(1, "a");
  run();
  image.fail_writes();
  append(1, "b");
  run();
  image.heal();
  append(1, "c");
  run();
  EXPECT_EQ(durable, 1u);
  EXPECT_THAT(failures, SizeIs(1));
}

TEST_F(SegmentedLog, ReportsAnEarlierFailureToTheNextOwner) {
  image.fail_syncs();
  append(1, "a");
  run();
  std::vector<failure> reported;
  log->attach(new_owner(), {nullptr, [&](const failure& error) { reported.push_back(error); }});
  EXPECT_THAT(reported, IsEmpty());
  run();
  EXPECT_THAT(reported, SizeIs(1));
}

// After a failed fsync on Linux, the data stays readable in the page cache, and a later fsync
// succeeds without writing the data.
TEST_F(SegmentedLog, RecoveryPersistsEntriesLeftByAFailedSync) {
  append(1, "a");
  run();
  append(1, "b");
  image.fail_syncs();
  run();
  image.heal();
  kill();
  open();
  auto seen = texts();
  lose_power();
  open();
  EXPECT_EQ(texts(), seen);
}

TEST_F(SegmentedLog, RecoveryPersistsUnsyncedEntriesOfAKilledProcess) {
  append(1, "a");
  run();
  append(1, "b");
  access->fail_after(1);  // the write succeeds, but the sync does not run
  run();
  kill();
  open();
  EXPECT_THAT(texts(), ElementsAre("a", "b"));
  lose_power();
  open();
  EXPECT_THAT(texts(), ElementsAre("a", "b"));
}

TEST_F(SegmentedLog, FencesAnEarlierInstanceInTheSameDirectory) {
  append(1, "a");
  run();
  append(1, "late");
  auto former = std::move(log);
  std::vector<failure> reported = {};
  former->attach(owner, {nullptr, [&](const failure& error) { reported.push_back(error); }});
  open();  // the earlier instance's write is still queued
  EXPECT_THAT(texts(), ElementsAre("a"));
  append(2, "new");
  run();
  EXPECT_THAT(texts(), ElementsAre("a", "new"));
  ASSERT_THAT(reported, SizeIs(1));
  EXPECT_EQ(reported[0].code, errc::wrong_owner);
}

TEST_F(SegmentedLog, ReadOmitsConcurrentlyTruncatedEntries) {
  for (int i = 0; i < 30; ++i) append(1, std::string(100, 'x'));
  run();
  result<std::vector<log_entry>> got = failure{};
  log->read({1}, 10'000, [&](auto answer) { got = std::move(answer); });
  log->truncate_after({2});
  append(2, "new");
  run();
  ASSERT_TRUE(got) << got.error().text;
  EXPECT_THAT(*got, SizeIs(2));
}

TEST_F(SegmentedLog, ReportsACorruptEntryOnRead) {
  for (int i = 0; i < 30; ++i) append(1, std::string(100, 'x'));
  run();
  ASSERT_TRUE(image.corrupt_byte(path(0), 96 + 60));
  result<std::vector<log_entry>> got = failure{};
  log->read({1}, 10'000, [&](auto answer) { got = std::move(answer); });
  run();
  ASSERT_FALSE(got);
  EXPECT_EQ(got.error().code, errc::corrupted);
  EXPECT_NE(got.error().text.find(path(0) + ": offset 96"), std::string::npos) << got.error().text;
}

}  // namespace
}  // namespace understudy::test
