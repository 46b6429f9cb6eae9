// Tests the loss journal on a simulated disk. The journal must record each lost write once, report
// a loss only when the loss is durable, and track whether the lost request later took effect.
#include "actors/replication/losses/loss_journal.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "tests/actors/replication/losses/sample_losses.hpp"
#include "tests/runtime/storage/log/log_harness.hpp"

#include <gtest/gtest.h>

namespace understudy::test {
namespace {

using lines = std::vector<std::string>;

class no_log final : public log_sink {
 public:
  void write(severity, std::string_view, std::initializer_list<log_field>) override {}
};

class Journal : public testing::Test {
 protected:
  Journal() { open(); }

  void open() {
    ports with;
    with.clock = clock;
    with.executor = items;
    with.disk = disk;
    with.log = std::make_shared<no_log>();
    auto opened = loss_journal::open(with, directory, 1 << 20);
    ASSERT_TRUE(opened) << opened.error().text;
    journal = std::move(*opened);
    journal->attach(new_owner(), [this](const loss_journal& now) {
      lost = now.lost_count(loss_kind::ACKNOWLEDGED);
    });
  }
  /// Simulates a power loss and reopens the journal.
  void crash() {
    journal.reset();
    items->drop_all();
    access->close();
    image.lose_unsynced();
    access = std::make_shared<sim::disk_access>(image);
    disk = sim::make_disk_port(access);
    open();
  }
  void add(std::vector<loss> losses) {
    journal->add(std::move(losses), [this](const result<std::vector<loss>>& journaled) {
      ++callbacks;
      if (journaled) new_losses += (*journaled).size();
    });
  }
  /// Adds losses while every sync fails. The simulated disk chooses randomly which of the data
  /// persists.
  void add_and_fail_to_sync(std::vector<loss> losses) {
    image.fail_syncs(1);
    add(std::move(losses));
    items->run_all();
    image.fail_syncs(0);
  }
  lines on_disk() { return read_losses(*disk, directory).lines; }

  const std::string directory = "kv/losses";
  sim::disk_image image{sim::random_stream{1}};
  std::shared_ptr<sim::disk_access> access = std::make_shared<sim::disk_access>(image);
  std::shared_ptr<understudy::disk> disk = sim::make_disk_port(access);
  std::shared_ptr<log_clock> clock = std::make_shared<log_clock>();
  std::shared_ptr<manual_executor> items = std::make_shared<manual_executor>();
  std::unique_ptr<loss_journal> journal;
  int callbacks = 0;
  std::size_t new_losses = 0;
  std::size_t lost = 99;
};

TEST_F(Journal, ReportsALossOnlyOnceItIsDurable) {
  EXPECT_EQ(lost, 0u) << "attach() invokes the callback";
  add({sample_loss(1, 1), sample_loss(1, 2)});
  EXPECT_FALSE(journal->contains({{1}, {1}, 0}));
  EXPECT_EQ(callbacks, 0);
  items->run_all();
  EXPECT_EQ(callbacks, 1);
  EXPECT_TRUE(journal->contains({{1}, {1}, 0}));
  EXPECT_EQ(lost, 2u);
  crash();
  EXPECT_TRUE(journal->contains({{1}, {2}, 0}));
  EXPECT_EQ(lost, 2u);
}

TEST_F(Journal, RecordsTheSameLossOnce) {
  add({sample_loss(1, 1)});
  items->run_all();
  add({sample_loss(1, 1), sample_loss(1, 2)});
  items->run_all();
  EXPECT_EQ(new_losses, 2u);
  EXPECT_EQ(on_disk(), (lines{"loss 1 1 0", "loss 1 2 0"}));
}

// The journal's owner (a role actor of the replica) exits after requesting a write and before the
// write completes.
TEST_F(Journal, DeduplicatesAnInFlightLossOfTheFormerOwner) {
  add({sample_loss(1, 1)});
  journal->attach(new_owner(), {});
  add({sample_loss(1, 1), sample_loss(1, 2)});
  EXPECT_FALSE(journal->contains({{1}, {1}, 0}));
  items->run_all();
  EXPECT_EQ(callbacks, 1) << "the former owner's callback does not run";
  EXPECT_EQ(new_losses, 2u) << "both losses are reported to the new owner";
  EXPECT_TRUE(journal->contains({{1}, {1}, 0}));
  EXPECT_EQ(on_disk(), (lines{"loss 1 1 0", "loss 1 2 0"}));
  EXPECT_EQ(journal->lost_count(loss_kind::ACKNOWLEDGED), 2u);
  crash();
  EXPECT_EQ(journal->lost_count(loss_kind::ACKNOWLEDGED), 2u);
}

// The next owner may add no losses and commit the entry immediately, while the journal's write is
// still in flight.
TEST_F(Journal, EntryCommittedWhileBeingJournaledIsNotLost) {
  add({sample_loss(1, 1), sample_loss(1, 2)});
  ASSERT_TRUE(items->run_on_lane(lane::log));
  journal->attach(new_owner(), {});
  EXPECT_TRUE(journal->has_open_losses());
  journal->on_entry_survived({1}, {1});
  EXPECT_FALSE(journal->is_idle());
  items->run_all();
  EXPECT_TRUE(journal->contains({{1}, {2}, 0}));
  EXPECT_EQ(on_disk(), (lines{"loss 1 1 0", "loss 1 2 0", "mark 1 1 survived"}));
  EXPECT_EQ(journal->lost_count(loss_kind::ACKNOWLEDGED), 1u);
}

TEST_F(Journal, ReportsAFailedWriteOfTheFormerOwnerToTheNewOwner) {
  image.fail_writes(1);
  add({sample_loss(1, 1)});
  ASSERT_TRUE(items->run_on_lane(lane::log));
  image.fail_writes(0);
  journal->attach(new_owner(), {});
  add({sample_loss(1, 1), sample_loss(1, 2)});
  items->run_all();
  EXPECT_EQ(callbacks, 1);
  EXPECT_EQ(new_losses, 0u) << "the new owner must retry";
  EXPECT_FALSE(journal->contains({{1}, {1}, 0}));
  add({sample_loss(1, 1), sample_loss(1, 2)});
  items->run_all();
  EXPECT_TRUE(journal->contains({{1}, {1}, 0}));
  EXPECT_EQ(on_disk().size(), 2u);
  EXPECT_EQ(journal->lost_count(loss_kind::ACKNOWLEDGED), 2u);
}

TEST_F(Journal, RecordsNothingWhenTheWriteFails) {
  image.fail_writes(1);
  add({sample_loss(1, 1)});
  items->run_all();
  EXPECT_EQ(callbacks, 1);
  EXPECT_EQ(new_losses, 0u);
  EXPECT_FALSE(journal->contains({{1}, {1}, 0}));
  image.fail_writes(0);
  add({sample_loss(1, 1)});
  items->run_all();
  EXPECT_EQ(on_disk(), lines{"loss 1 1 0"});
}

// A sync fails, so the replica restarts. The reopened journal reads the losses from the page cache
// and relies on them, so opening the journal must make the losses durable.
TEST_F(Journal, OpeningPersistsLossesLeftByAFailedSync) {
  for (std::uint64_t i = 1; i <= 20; ++i) {
    add({sample_loss(1, 2 * i)});
    items->run_all();
    add_and_fail_to_sync({sample_loss(1, 2 * i + 1)});
    journal.reset();
    open();
    ASSERT_TRUE(journal->contains({{1}, {2 * i + 1}, 0})) << "the loss is in the page cache";
    crash();
    ASSERT_TRUE(journal->contains({{1}, {2 * i + 1}, 0})) << i;
  }
}

// After a failed sync, the journal switches to a new file. The earlier file must also become
// durable.
TEST_F(Journal, PersistsLossesOfAFailedSyncBeforeSwitchingFiles) {
  for (std::uint64_t i = 1; i <= 20; ++i) {
    add({sample_loss(1, 3 * i)});
    items->run_all();
    add_and_fail_to_sync({sample_loss(1, 3 * i + 1)});
    add({sample_loss(1, 3 * i + 2)});
    items->run_all();
    crash();
    ASSERT_TRUE(journal->contains({{1}, {3 * i + 1}, 0})) << i;
  }
}

TEST_F(Journal, EntryThatIsCommittedLaterIsNotLost) {
  auto rest = sample_loss(1, 4, rest_of_entry);
  rest.kind = loss_kind::UNACKNOWLEDGED;
  add({sample_loss(1, 4, 0), sample_loss(1, 4, 1), rest, sample_loss(2, 4), sample_loss(1, 5)});
  items->run_all();
  journal->on_entry_survived({1}, {4});
  EXPECT_EQ(lost, 2u);
  EXPECT_EQ(journal->lost_count(loss_kind::UNACKNOWLEDGED), 0u);
  EXPECT_FALSE(journal->is_idle());
  items->run_all();
  EXPECT_TRUE(journal->is_idle());
  crash();
  EXPECT_EQ(lost, 2u) << "the state updates are durable";
}

TEST_F(Journal, RequestThatIsExecutedAgainIsNotLost) {
  auto other = sample_loss(2, 8);
  other.sequence = {1};
  add({sample_loss(1, 1), other, sample_loss(1, 3)});
  items->run_all();
  journal->on_request_executed({7}, {1}, true);
  EXPECT_EQ(lost, 1u) << "one execution resolves both losses of the request";
  journal->on_request_executed({7}, {1}, true);
  journal->on_request_executed({8}, {3}, true);
  EXPECT_EQ(lost, 1u);
  items->run_all();
  EXPECT_EQ(on_disk().size(), 5u) << "three losses, two state updates";
}

TEST_F(Journal, RecordsARetryWithoutEffectAsASeparateState) {
  add({sample_loss(1, 1)});
  items->run_all();
  journal->on_request_executed({7}, {1}, false);
  items->run_all();
  EXPECT_EQ(on_disk(), (lines{"loss 1 1 0", "mark 1 1 executed again without effect"}));
}

TEST_F(Journal, ReevaluatesOnlyLossesThatAreStillLost) {
  add({sample_loss(1, 1), sample_loss(1, 2), sample_loss(1, 3)});
  items->run_all();
  journal->on_entry_survived({1}, {1});
  std::vector<std::uint64_t> evaluated;
  journal->reevaluate([&](const loss_key& key, session_id, request_sequence) {
    evaluated.push_back(key.index.value);
    return key.index == log_index{2} ? loss_state::UNCERTAIN : loss_state::LOST;
  });
  EXPECT_EQ(evaluated, (std::vector<std::uint64_t>{2, 3}));
  EXPECT_EQ(lost, 1u);
  items->run_all();
  EXPECT_EQ(on_disk(), (lines{"loss 1 1 0", "loss 1 2 0", "loss 1 3 0", "mark 1 1 survived",
                              "mark 1 2 uncertain"}));
}

// `losses --replay` runs as a separate process. The node learns of a replay only from the state
// updates in the replay files.
TEST_F(Journal, ReadsTheReplaysOfAnotherProcess) {
  using namespace std::chrono_literals;
  add({sample_loss(1, 1), sample_loss(1, 2), sample_loss(1, 3)});
  items->run_all();
  journal->on_entry_survived({1}, {3});
  items->run_all();
  loss_writer replays{disk, directory, loss_file_kind::replays, UINT64_MAX};
  const auto put = [&](std::uint64_t index, loss_state state) {
    const std::vector<std::string> one{encode(loss_update{{{1}, {index}, 0}, state, 0})};
    ASSERT_TRUE(replays.append(one));
  };
  for (std::uint64_t index = 1; index <= 3; ++index) put(index, loss_state::REPLAYING);
  put(1, loss_state::REPLAYED);
  clock->advance(5s);
  items->run_all();
  EXPECT_EQ(lost, 0u) << "a loss does not count while its replay is in progress";
  for (std::uint64_t index = 2; index <= 3; ++index) put(index, loss_state::REPLAY_REJECTED);
  clock->advance(5s);
  items->run_all();
  EXPECT_EQ(lost, 1u) << "the replay of 2 was rejected, and 3 survived";
  journal->on_request_executed({7}, {2}, true);
  EXPECT_EQ(lost, 0u);
}

struct JournalWithFailedUpdate : Journal {
  JournalWithFailedUpdate() {
    add({sample_loss(1, 1)});
    items->run_all();
    image.fail_writes(1);
    journal->on_entry_survived({1}, {1});
    items->run_all();
  }
};

// The journal must retry without waiting for another event. Pending state updates block snapshots,
// so the change log would keep growing.
TEST_F(JournalWithFailedUpdate, RetriesWithBackoff) {
  using namespace std::chrono_literals;
  for (int i = 0; i < 100; ++i) {
    clock->advance(1s);
    items->run_all();
  }
  EXPECT_FALSE(journal->is_idle());
  EXPECT_LT(items->items_done(), 20u) << "the retries must back off";
  image.fail_writes(0);
  clock->advance(30s);
  items->run_all();
  EXPECT_TRUE(journal->is_idle());
  EXPECT_EQ(on_disk(), (lines{"loss 1 1 0", "mark 1 1 survived"}));
  clock->advance(1h);
  EXPECT_EQ(items->waiting(lane::log), 0u);
}

// The retry timer ended with the former owner, so the journal must not wait for that timer.
TEST_F(JournalWithFailedUpdate, RetriesImmediatelyWhenTheNextOwnerAttaches) {
  using namespace std::chrono_literals;
  image.fail_writes(0);
  journal->attach(new_owner(), {});
  items->run_all();
  EXPECT_TRUE(journal->is_idle());
  clock->advance(1h);
  EXPECT_EQ(items->waiting(lane::log), 0u);
}

// The power fails before a state update is written. After the restart, the journal's owner derives
// the update from the change log again.
TEST_F(Journal, UpdatesLostInACrashCanBeRepeated) {
  add({sample_loss(1, 1)});
  items->run_all();
  journal->on_entry_survived({1}, {1});
  crash();
  EXPECT_EQ(lost, 1u);
  EXPECT_TRUE(journal->has_open_losses());
  journal->on_entry_survived({1}, {1});
  items->run_all();
  EXPECT_FALSE(journal->has_open_losses());
}

}  // namespace
}  // namespace understudy::test
