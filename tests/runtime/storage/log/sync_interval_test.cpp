// Tests the segmented log with a sync interval, on a simulated disk. In this mode, the log reports
// entries as durable once they are written, and syncs the entries periodically.
#include "tests/runtime/storage/log/simulated_log.hpp"

#include <gmock/gmock.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::IsEmpty;

struct SyncInterval : testing::Test, simulated_log {
  SyncInterval() {
    options.sync_interval = 100ms;
    open();
    append(1, "first");  // this write includes the segment header and is therefore synced
    run();
  }
  std::uint64_t syncs() const { return image.stats().syncs; }
  void reopen(unsynced_tail left) {
    options.tail_state = left;
    open();
  }
};

TEST_F(SyncInterval, ReportsWrittenEntriesAsDurableAndSyncsLater) {
  const auto before = syncs();
  append(1, "a");
  append(1, "b");
  run();
  EXPECT_EQ(durable, 3u);
  EXPECT_EQ(log->synced_index().value, 1u);
  EXPECT_EQ(syncs(), before);
  time->advance(99ms);
  run();
  EXPECT_EQ(syncs(), before) << "the interval has not elapsed";
  time->advance(1ms);
  run();
  EXPECT_EQ(log->synced_index().value, 3u);
  EXPECT_EQ(syncs(), before + 1);
  time->advance(1s);
  run();
  EXPECT_EQ(syncs(), before + 1) << "nothing new was written";
}

TEST_F(SyncInterval, SyncsUnderContinuousAppends) {
  for (int i = 0; i < 25; ++i) {
    append(1, "x");
    run();
    time->advance(10ms);
    run();
    EXPECT_GE(log->synced_index().value + 11, log->last_index().value);
  }
}

TEST_F(SyncInterval, KeepsWritingWhileASyncIsInFlight) {
  append(1, "a");
  run();
  time->advance(100ms);
  append(1, "b");
  append(1, "c");
  EXPECT_EQ(items->waiting(lane::sync), 1u);
  while (items->run_one(lane::log)) {
  }
  EXPECT_EQ(durable, 4u);
  EXPECT_EQ(log->synced_index().value, 1u);
  items->run_one(lane::sync);
  EXPECT_EQ(log->synced_index().value, 2u)
      << "a sync covers only the entries written before its start";
  time->advance(100ms);
  run();
  EXPECT_EQ(log->synced_index().value, 4u);
}

TEST_F(SyncInterval, StartsNoSyncWhileAWriteIsInFlight) {
  append(1, "a");
  run();
  append(1, "b");
  time->advance(100ms);
  EXPECT_EQ(items->waiting(lane::sync), 0u);
  items->run_one(lane::log);
  EXPECT_EQ(items->waiting(lane::sync), 1u);
  run();
  EXPECT_EQ(log->synced_index().value, 3u);
}

TEST_F(SyncInterval, DoesNotCountConcurrentlyTruncatedEntriesAsSynced) {
  append(1, "a");
  append(1, "b");
  run();
  time->advance(100ms);
  EXPECT_EQ(items->waiting(lane::sync), 1u);
  log->truncate_after({2});
  append(2, "other b");
  items->run_one(lane::sync);
  EXPECT_EQ(log->synced_index().value, 2u);
  run();
  time->advance(100ms);
  run();
  EXPECT_EQ(log->synced_index().value, 3u);
}

TEST_F(SyncInterval, ReportsNothingAsDurableAfterASyncFails) {
  append(1, "a");
  run();
  image.fail_syncs();
  time->advance(100ms);
  append(1, "b");
  items->run_one(lane::sync);
  ASSERT_EQ(failures.size(), 1u);
  run();
  EXPECT_EQ(durable, 2u);
  EXPECT_EQ(failures.size(), 1u);
}

TEST_F(SyncInterval, CompletesAnInFlightSyncAfterAnOwnerChange) {
  append(1, "a");
  run();
  time->advance(100ms);
  owner = new_owner();
  attach();
  run();
  EXPECT_EQ(log->synced_index().value, 2u);
}

TEST_F(SyncInterval, SyncsAVoteBeforeAcknowledgingIt) {
  append(1, "a");
  run();
  bool acknowledged = false;
  log->store_vote({{2}, {7}}, [&] {
    acknowledged = true;
    EXPECT_EQ(log->synced_index().value, 2u) << "the vote's sync also covers earlier entries";
  });
  run();
  EXPECT_TRUE(acknowledged);
  lose_power();
  reopen(unsynced_tail::lost);
  EXPECT_EQ(log->vote().candidate.value, 7u);
}

TEST_F(SyncInterval, KeepsTheSyncTimerAfterAnOwnerChange) {
  append(1, "a");
  run();
  owner = new_owner();
  attach();
  time->advance(100ms);
  run();
  EXPECT_EQ(log->synced_index().value, 2u);
}

TEST_F(SyncInterval, KeepsAllEntriesAfterAProcessCrash) {
  append(1, "a");
  append(1, "b");
  run();
  kill();
  reopen(unsynced_tail::cached);
  EXPECT_THAT(texts(), ElementsAre("first", "a", "b"));
  EXPECT_EQ(log->synced_index().value, 3u) << "recovery syncs the tail";
  lose_power();
  reopen(unsynced_tail::lost);
  EXPECT_THAT(texts(), ElementsAre("first", "a", "b"));
}

// After a failed sync, the data stays readable in the page cache, but no later sync makes the data
// durable.
TEST_F(SyncInterval, RecoveryRewritesEntriesWhoseSyncFailed) {
  append(1, "a");
  run();
  append(1, "b");
  run();
  image.fail_syncs();
  time->advance(100ms);
  run();
  ASSERT_EQ(failures.size(), 1u);
  image.heal();
  kill();
  reopen(unsynced_tail::cached);
  lose_power();
  reopen(unsynced_tail::lost);
  EXPECT_THAT(texts(), ElementsAre("first", "a", "b"));
}

// The recovered log must be a prefix of the written entries and must include all synced entries.
TEST(SyncIntervalPowerLoss, KeepsAPrefixThatIncludesAllSyncedEntries) {
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    simulated_log subject{seed};
    subject.options.sync_interval = 100ms;
    subject.open();
    std::vector<std::string> written;
    const auto write = [&](int count) {
      for (int i = 0; i < count; ++i) {
        written.push_back(std::to_string(written.size()) + std::string(700, 'x'));
        subject.append(1, written.back());
        subject.run();
      }
    };
    write(7);  // crosses a segment boundary
    subject.time->advance(100ms);
    subject.run();
    write(7);
    const auto synced = subject.log->synced_index().value;
    ASSERT_GE(synced, 7u);
    subject.lose_power();
    subject.options.tail_state = unsynced_tail::lost;
    subject.open();
    const auto found = subject.texts();
    ASSERT_GE(found.size(), synced) << "seed " << seed;
    ASSERT_LE(found.size(), written.size());
    ASSERT_TRUE(std::equal(found.begin(), found.end(), written.begin())) << "seed " << seed;
    written.resize(found.size());
    write(3);
    subject.time->advance(100ms);
    subject.run();
    subject.lose_power();
    subject.open();
    EXPECT_EQ(subject.texts(), written) << "seed " << seed;
  }
}

TEST(SyncIntervalPowerLoss, TransientReadErrorsDoNotTruncateTheLog) {
  for (std::uint64_t seed = 1; seed <= 50; ++seed) {
    simulated_log subject{seed};
    subject.options.sync_interval = 100ms;
    subject.open();
    for (int i = 0; i < 5; ++i) {
      subject.append(1, std::to_string(i));
      subject.run();
    }
    subject.time->advance(100ms);
    subject.run();
    subject.lose_power();
    subject.options.tail_state = unsynced_tail::lost;
    subject.image.flip_bits_on_read(0.3);
    auto opened = subject.try_open();
    subject.image.heal();
    if (!opened) continue;  // recovery may fail, but must not succeed with missing entries
    EXPECT_EQ((*opened)->last_index().value, 5u) << "seed " << seed;
  }
}

TEST_F(SyncInterval, CompactsOnlySyncedEntries) {
  for (int i = 0; i < 4; ++i) {
    append(1, std::string(1000, 'x'));
    run();
  }
  append(1, "not the first of its segment");
  run();
  EXPECT_LT(log->synced_index(), log->durable_index());
  EXPECT_THROW(log->compact(log->durable_index(), {.bytes = 0}), std::exception);
  log->compact(log->synced_index(), {.bytes = 0});
  run();
  lose_power();
  reopen(unsynced_tail::lost);
  EXPECT_THAT(failures, IsEmpty());
}

}  // namespace
}  // namespace understudy::test
