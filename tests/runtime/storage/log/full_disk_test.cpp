// Tests the segmented log on a full simulated disk. The log must queue new entries, lose nothing,
// and resume automatically when space becomes available.
#include "tests/runtime/storage/log/simulated_log.hpp"

#include <gmock/gmock.h>

namespace understudy::test {
namespace {

using testing::IsEmpty;
using testing::SizeIs;
using namespace std::chrono_literals;

struct FullDisk : testing::Test, simulated_log {
  FullDisk() { open(); }

  void fill(int entries) {
    for (int i = 0; i < entries; ++i) append(1, std::string(1000, 'x'));
    run();
  }
};

TEST_F(FullDisk, IsDetectedOneSegmentInAdvance) {
  fill(1);
  image.capacity(image.used_bytes());
  EXPECT_FALSE(log->is_full());
  fill(3);  // starts the second segment, and preallocating the third segment fails
  EXPECT_TRUE(log->is_full());
  EXPECT_EQ(durable, 4u) << "the second segment still accepts entries";
  bool stored = false;
  log->store_vote({{2}, {1}}, [&] { stored = true; });
  run();
  EXPECT_TRUE(stored) << "the second segment still accepts votes";
  EXPECT_THAT(failures, IsEmpty());
}

TEST_F(FullDisk, QueuesEntriesUntilSpaceIsAvailable) {
  image.capacity(10'000);
  fill(10);
  EXPECT_TRUE(log->is_full());
  EXPECT_FALSE(log->is_idle());
  EXPECT_EQ(durable, 6u);
  EXPECT_THAT(log->read_cached({7}, 1), SizeIs(1)) << "queued entries are readable from the cache";
  time->advance(600ms);
  run();
  EXPECT_TRUE(log->is_full()) << "still no space";
  image.heal();
  run();
  EXPECT_TRUE(log->is_full()) << "the log has not retried yet";
  time->advance(600ms);
  run();
  EXPECT_FALSE(log->is_full());
  EXPECT_EQ(durable, 10u);
  EXPECT_TRUE(log->is_idle());
  EXPECT_THAT(failures, IsEmpty());
}

TEST_F(FullDisk, LeavesNoPartiallyAllocatedSegment) {
  image.capacity(10'000);
  fill(10);
  EXPECT_THAT(files(), SizeIs(2));
  EXPECT_LT(image.used_bytes(), 8192u + 512) << "two segments and the watermark";
}

TEST_F(FullDisk, IsRetriedWhenTheNextOwnerAttaches) {
  image.capacity(8192);
  fill(10);
  items->kill(owner);
  image.heal();
  std::uint64_t reported = 0;
  log->attach(new_owner(), {[&](log_index index) { reported = index.value; }, nullptr});
  run();
  EXPECT_FALSE(log->is_full());
  EXPECT_EQ(reported, 10u);
}

TEST_F(FullDisk, QueuesSmallEntriesBehindALargeEntry) {
  fill(1);
  image.capacity(image.used_bytes());
  append(1, std::string(20'000, 'y'));
  append(1, "small");
  run();
  EXPECT_TRUE(log->is_full());
  EXPECT_EQ(durable, 1u);
  image.heal();
  time->advance(600ms);
  run();
  EXPECT_EQ(durable, 3u);
}

TEST_F(FullDisk, IsNotFatalForAnEmptyLog) {
  lose_power();
  image.capacity(1);
  for (const auto& file : files()) ASSERT_TRUE(disk->remove(directory + "/" + file));
  open();
  append(1, "a");
  run();
  EXPECT_TRUE(log->is_full());
  image.heal();
  time->advance(600ms);
  run();
  EXPECT_EQ(durable, 1u);
}

TEST_F(FullDisk, OtherErrorsDuringSegmentAllocationAreFatal) {
  fill(1);
  image.fail_syncs();
  fill(3);
  EXPECT_THAT(failures, SizeIs(1));
}

}  // namespace
}  // namespace understudy::test
