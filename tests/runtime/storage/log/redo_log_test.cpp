// Tests the redo log with several change logs on one simulated disk.
#include "runtime/ports/whole_file.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "runtime/storage/log/open_log.hpp"
#include "runtime/storage/redo/redo_log.hpp"
#include "tests/runtime/storage/log/log_harness.hpp"

#include <gtest/gtest.h>

#include <cstdlib>

namespace understudy::test {
namespace {

class recorded_events final : public log_sink {
 public:
  void write(severity, std::string_view text, std::initializer_list<log_field>) override {
    all += std::string{text} + "\n";
  }
  std::string all;
};

/// One change log, and what the log must and may contain after a crash.
struct modelled_log {
  std::string directory;
  std::unique_ptr<change_log> log = {};
  std::vector<std::string> entries = {};
  std::set<std::pair<std::uint64_t, std::string>> ever_appended = {};
  std::uint64_t durable = 0;
  std::uint64_t durable_vote = 0;
  bool has_failed = false;
};

/// The logs and the redo log of one node. Opening a log compares the log with its model.
class node_with_redo_log {
 public:
  explicit node_with_redo_log(std::uint64_t seed = 1)
      : image(sim::random_stream{seed}), random(std::make_shared<sim::random_stream>(~seed)) {
    for (const auto* name : {"0", "1", "2"}) logs.push_back({std::string{"kv/"} + name + "/log"});
    boot();
  }
  /// Drops the queued work items, which own the redo log, which in turn owns the executor.
  ~node_with_redo_log() {
    logs.clear();
    items->drop_all();
  }

  bool open(modelled_log& one) {
    auto opened = open_segmented_log(disk, items, time, one.directory, options);
    one.log = opened ? std::move(*opened) : nullptr;
    if (!one.log) {
      EXPECT_NE(opened.error().code, errc::corrupted) << opened.error().text;
      return false;
    }
    const auto lost_end = describe_lost_end(*disk, one.directory);
    if (lost_end && *lost_end) events->all += "damaged: " + **lost_end + "\n";
    if (!compare(one)) one.log.reset();
    if (!one.log) return false;
    one.has_failed = false;
    one.log->attach(owner, {[&one](log_index index) { one.durable = index.value; },
                            [&one](const failure&) { one.has_failed = true; }});
    return true;
  }
  bool open_all() {
    return std::ranges::all_of(logs, [this](modelled_log& each) { return open(each); });
  }
  /// Opens all logs, and writes until the redo log has files.
  void start() {
    ASSERT_TRUE(open_all());
    run();
    write_to_all();
    ASSERT_EQ(redo_files().size(), 2u);
  }
  void append(modelled_log& one, std::size_t bytes = 40) {
    if (!one.log) return;
    auto text = std::to_string(++appended_);
    text.resize(bytes + text.size(), '.');
    one.entries.push_back(text);
    one.ever_appended.emplace(one.entries.size(), text);
    one.log->append({one.log->last_index().next(), {1}, bytes_of(text)}, {});
  }
  void write_to_all(int rounds = 1) {
    for (int i = 0; i < rounds; ++i) {
      for (auto& each : logs) append(each);
      run();
    }
  }
  void run_lane(lane where) {
    items->run_one(where);
    time->advance({});
  }
  void run() {
    while (items->waiting(lane::log) + items->waiting(lane::sync) + items->waiting(lane::bulk) > 0)
      for (const auto each : {lane::log, lane::sync, lane::bulk}) run_lane(each);
  }
  /// Stops a log and deletes its files, as the partition manager does after a move.
  void remove(modelled_log& one) {
    one.log.reset();
    (void)acquire_directory(disk, one.directory);
    for (const auto& name : image.list(one.directory))
      ASSERT_TRUE(image.remove(one.directory + "/" + name));
    image.sync_directory(one.directory);
    one = {one.directory};
  }

  void kill() {
    for (auto& each : logs) each.log.reset();
    items->drop_all();
    access->close();
    image.heal();
    boot();
  }
  void lose_power() {
    kill();
    image.lose_unsynced();
  }

  std::vector<std::string> redo_files() const { return image.list(redo_directory); }
  std::string first_redo_file() const { return "_redo/" + redo_files().at(0); }
  std::string first_segment(const modelled_log& one) const {
    return one.directory + "/" + image.list(one.directory).at(0);
  }
  std::size_t redo_writes() const {
    std::size_t count = 0;
    for (const auto& name : redo_files()) {
      auto bytes = read_whole_file(*disk, "_redo/" + name, SIZE_MAX);
      count += decode_redo_file(std::as_bytes(std::span{*bytes}), *segment_name::parse(name))
                   ->writes.size();
    }
    return count;
  }
  std::uint64_t syncs_of(const std::function<void()>& action) const {
    const auto before = image.stats().syncs;
    action();
    return image.stats().syncs - before;
  }

  sim::disk_image image;
  std::shared_ptr<sim::random_stream> random;
  std::shared_ptr<sim::disk_access> access;
  std::shared_ptr<understudy::disk> disk;
  std::shared_ptr<manual_executor> items = std::make_shared<manual_executor>();
  std::shared_ptr<log_clock> time = std::make_shared<log_clock>();
  std::shared_ptr<recorded_events> events = std::make_shared<recorded_events>();
  log_options options{.segment_bytes = 8192, .cache_bytes = 1024};
  std::deque<modelled_log> logs;
  actor_loop* loop = nullptr;  ///< Takes effect at the next kill().

 private:
  void boot() {
    access = std::make_shared<sim::disk_access>(image);
    disk = sim::make_disk_port(access);
    ports used;
    used.clock = time;
    used.random = random;
    used.disk = disk;
    used.executor = items;
    used.log = events;
    used.loop = loop;
    // Each of the two files holds 15 small batches.
    options.redo =
        std::make_shared<redo_log>(used, redo_options{.bytes = 16384, .saved_syncs_min = 1});
  }

  /// Checks an opened log, and adopts its content. Returns false if the log is unreadable.
  static bool compare(modelled_log& one) {
    auto& log = *one.log;
    auto found = one.entries;
    found.resize(log.first_index().value - 1);
    const auto read = log.replay(log.first_index(), log.last_index(), [&](const log_entry& entry) {
      EXPECT_TRUE(one.ever_appended.contains({entry.index.value, std::string{*entry.bytes}}))
          << one.directory << " holds a foreign entry " << entry.index.value;
      found.emplace_back(*entry.bytes);
    });
    if (!read) return false;
    const auto durable = static_cast<std::ptrdiff_t>(one.durable);
    EXPECT_TRUE(found.size() >= one.durable &&
                std::equal(found.begin(), found.begin() + durable, one.entries.begin()))
        << one.directory << " has lost one of its " << one.durable << " durable entries";
    EXPECT_GE(log.vote().epoch.value, one.durable_vote);
    one.entries = std::move(found);
    one.durable = one.entries.size();
    return true;
  }

  caf::actor owner = new_owner();
  std::uint64_t appended_ = 0;
};

class RedoLog : public testing::Test, public node_with_redo_log {};

/// Runs `scenario` on fresh nodes, whose disks lose different unsynced writes.
void for_many_disks(const std::function<void(node_with_redo_log&)>& scenario) {
  for (std::uint64_t seed = 1; seed <= 20 && !testing::Test::HasFailure(); ++seed) {
    node_with_redo_log node{seed};
    node.start();
    scenario(node);
  }
}

TEST_F(RedoLog, OneSyncServesAllWaitingLogs) {
  start();
  write_to_all();  // The first batch of a file also syncs the file's watermark.
  EXPECT_EQ(syncs_of([this] { write_to_all(); }), 1u);
  for (const auto& each : logs) EXPECT_EQ(each.durable, 3u);
}

TEST_F(RedoLog, SingleAndLargeWritesSyncTheirOwnSegments) {
  options.segment_bytes = 1u << 20;
  start();
  append(logs[0]);
  EXPECT_EQ(syncs_of([this] { run(); }), 1u);
  EXPECT_EQ(redo_writes(), 0u);
  append(logs[0], 300'000);
  append(logs[1]);
  append(logs[2]);
  EXPECT_EQ(syncs_of([this] { run(); }), 3u) << "a segment, the redo file, and its watermark";
  EXPECT_EQ(redo_writes(), 2u);
}

TEST_F(RedoLog, OnlyAWriteThatFollowsASharedBatchLingers) {
  loop_system system{0, nullptr};
  loop = system.loop();
  kill();
  ASSERT_TRUE(open_all());
  run();
  const auto write = [this](std::size_t log_count) {
    for (std::size_t i = 0; i < log_count; ++i) append(logs[i]);
    run();
    for (const auto& each : logs) EXPECT_EQ(each.durable, each.entries.size());
    return items->items_after_poll();
  };
  EXPECT_EQ(write(1), 0u);
  EXPECT_EQ(write(2), 0u);
  EXPECT_EQ(write(1), 1u);
  EXPECT_EQ(write(1), 1u);
}

TEST_F(RedoLog, OneLogCreatesNoRedoLog) {
  ASSERT_TRUE(open(logs[0]));
  write_to_all(100);
  EXPECT_EQ(logs[0].durable, 100u);
  EXPECT_FALSE(image.is_directory(redo_directory));
}

TEST_F(RedoLog, DurableEntriesSurviveAPowerLoss) {
  for_many_disks([](node_with_redo_log& node) {
    node.write_to_all(5);
    node.lose_power();
    EXPECT_TRUE(node.open_all());
  });
}

TEST_F(RedoLog, ACheckpointSyncsTheSegmentsBeforeAFileIsReused) {
  for_many_disks([](node_with_redo_log& node) {
    node.write_to_all(40);
    EXPECT_LT(node.redo_writes(), 60u);
    node.lose_power();
    EXPECT_TRUE(node.open_all());
  });
}

TEST_F(RedoLog, WritesContinueWhileACheckpointHangs) {
  start();
  for (int round = 0; round < 40; ++round) {
    for (auto& each : logs) append(each);
    run_lane(lane::log);
  }
  EXPECT_EQ(logs[2].durable, 41u);
  lose_power();
  EXPECT_TRUE(open_all());
}

TEST_F(RedoLog, AnOrderlyStopEmptiesTheRedoLog) {
  start();
  write_to_all(3);
  for (auto& each : logs) each.log.reset();
  run();
  EXPECT_EQ(redo_writes(), 0u);
}

TEST_F(RedoLog, AToolWithoutARedoLogObjectReplaysTheRedoLog) {
  for_many_disks([](node_with_redo_log& node) {
    node.write_to_all(5);
    node.lose_power();
    node.options.redo = nullptr;
    EXPECT_TRUE(node.open_all());
    EXPECT_TRUE(node.redo_files().empty());
  });
}

TEST_F(RedoLog, ReplayDoesNotOverwriteWhatFollowsACut) {
  start();
  write_to_all();
  // Damage the second entry, so that reopening the log cuts the entry off as a torn write.
  ASSERT_TRUE(image.remove(watermark_path(logs[0].directory)));
  ASSERT_TRUE(image.corrupt_byte(first_segment(logs[0]), segment_header_bytes + 96 + 60));
  logs[0].durable = 1;
  ASSERT_TRUE(open(logs[0]));
  ASSERT_EQ(logs[0].entries.size(), 1u);
  append(logs[0]);
  run_lane(lane::log);
  ASSERT_EQ(logs[0].durable, 2u);
  lose_power();
  EXPECT_TRUE(open_all());
}

// scylladb/scylladb#16752. The clock stands still, so the new segments even get the old names.
TEST_F(RedoLog, ReplayBringsBackNothingOfADeletedLog) {
  for (const bool is_created_again : {false, true})
    for_many_disks([is_created_again](node_with_redo_log& node) {
      node.write_to_all(5);
      node.remove(node.logs[0]);
      if (is_created_again) {
        ASSERT_TRUE(node.open(node.logs[0]));
        node.append(node.logs[0]);
        node.run_lane(lane::bulk);
        node.run_lane(lane::log);
      }
      node.lose_power();
      ASSERT_TRUE(node.open_all());
      EXPECT_EQ(node.logs[0].entries.size(), is_created_again ? 1u : 0u);
    });
}

TEST_F(RedoLog, ReplayLeavesTheSegmentsOfAnotherReplicaAlone) {
  node_with_redo_log other{2};
  other.time->advance(std::chrono::seconds{1});
  other.start();
  other.write_to_all(5);
  start();
  write_to_all(5);
  kill();
  auto mixed = other.image.back_up();
  std::erase_if(mixed, [](const auto& file) { return file.first.starts_with("_redo/"); });
  for (const auto& [path, content] : image.back_up())
    if (path.starts_with("_redo/")) mixed[path] = content;
  other.kill();
  other.image.restore(mixed, true);
  EXPECT_TRUE(other.open_all());
}

TEST_F(RedoLog, ACopiedDirectoryIsCompleteAndStillCountsAsACopy) {
  for_many_disks([](node_with_redo_log& node) {
    node.write_to_all(70);  // The header of the second segment goes through the redo log.
    node.lose_power();
    node.image.restore(node.image.back_up(), true);
    ASSERT_TRUE(node.open_all());
    EXPECT_TRUE(*is_log_copied(*node.disk, node.logs[0].directory));
  });
}

// scylladb/scylladb#3847: replay skipped corrupted parts of the commit log silently.
TEST_F(RedoLog, ADamagedRedoLogMakesEveryLogCountAsACopy) {
  for (std::uint64_t operations = 0;; ++operations) {
    node_with_redo_log node;
    node.start();
    node.write_to_all(20);
    node.kill();
    ASSERT_TRUE(node.image.corrupt_byte("_redo/" + node.redo_files().at(1), 512 + 100));
    node.access->fail_after(operations);
    const bool was_finished = static_cast<bool>(node.options.redo->flush(""));
    node.lose_power();
    ASSERT_TRUE(node.open_all());
    for (const auto& each : node.logs) ASSERT_TRUE(*is_log_copied(*node.disk, each.directory));
    if (!was_finished) continue;
    EXPECT_NE(node.events->all.find("the redo log is damaged"), std::string::npos);
    node.write_to_all();
    EXPECT_FALSE(*is_log_copied(*node.disk, node.logs[0].directory));
    return;
  }
}

// After a power failure, the redo log may hold the only copy of the newest writes.
TEST_F(RedoLog, ALostRedoLogDoesNotPassForAnEmptyOne) {
  using damage = std::function<void(node_with_redo_log&)>;
  const auto resize = [](node_with_redo_log& node, std::vector<std::uint64_t> sizes) {
    const auto opened = node.disk->open(node.first_redo_file(), open_mode::read_write);
    for (const auto size : sizes) ASSERT_TRUE((*opened)->truncate(size));
  };
  const std::vector<damage> damages{
      [&](auto& node) { resize(node, {0}); }, [&](auto& node) { resize(node, {1024}); },
      [&](auto& node) {
        resize(node, {0, 8192});
      },
      [](auto& node) { ASSERT_TRUE(node.image.remove(node.first_redo_file())); },
      [](auto& node) { ASSERT_TRUE(node.image.rename(redo_directory, "lost+found")); }};
  for (const auto& apply : damages)
    for_many_disks([&](node_with_redo_log& node) {
      node.write_to_all(5);
      node.lose_power();
      apply(node);
      ASSERT_TRUE(node.options.redo->flush(""));
      for (const auto& each : node.logs)
        EXPECT_TRUE(*describe_lost_end(*node.disk, each.directory));
    });
}

TEST_F(RedoLog, AFileBackupOfARunningNodeCountsOnlyAsACopy) {
  start();
  write_to_all(3);
  auto backup = image.back_up();
  write_to_all(3);
  backup[redo_watermark_path(1)] = image.back_up().at(redo_watermark_path(1));
  lose_power();
  image.restore(backup, /*copied=*/true);
  for (auto& each : logs) each.durable = 4;
  ASSERT_TRUE(open_all());
  EXPECT_TRUE(*is_log_copied(*disk, logs[0].directory));
  EXPECT_FALSE(*describe_lost_end(*disk, logs[0].directory));
}

TEST_F(RedoLog, ReplayRestoresTheZeroedEndOfASegment) {
  start();
  write_to_all(5);
  kill();
  ASSERT_TRUE(write_zeros(**disk->open(first_segment(logs[0]), open_mode::read_write), 300, 8192));
  ASSERT_TRUE(open_all());
  EXPECT_FALSE(*is_log_copied(*disk, logs[0].directory));
}

TEST_F(RedoLog, ReplayKeepsTheWritesOfALostSegment) {
  start();
  write_to_all(5);
  kill();
  const auto lost = first_segment(logs[0]);
  ASSERT_TRUE(image.remove(lost));
  logs[0].durable = 0;
  ASSERT_TRUE(open_all());
  EXPECT_TRUE(*describe_lost_end(*disk, logs[0].directory));
  auto kept = read_whole_file(*disk, lost + ".damaged", SIZE_MAX);
  ASSERT_TRUE(kept);
  EXPECT_NE(kept->find("16....."), std::string::npos) << "the last entry of this log";
}

// The cell that tests/system/repair/damage_test.py cannot reach: after a power failure, only the
// redo log has the last writes, and a start deletes the redo log.
TEST_F(RedoLog, ADamagedSegmentLosesNoWriteThatOnlyTheRedoLogHas) {
  for (const std::string damage : {"header", "flip", "cut", "zero", "delete"}) {
    SCOPED_TRACE(damage);
    std::size_t only_copies = 0;
    for_many_disks([&](node_with_redo_log& node) {
      node.write_to_all(5);
      node.lose_power();
      const auto& one = node.logs[0];
      const auto path = node.first_segment(one);
      const auto before = *read_whole_file(*node.disk, path, SIZE_MAX);
      auto only_in_redo = one.entries;
      std::erase_if(only_in_redo,
                    [&](const auto& each) { return before.find(each) != before.npos; });
      only_copies += only_in_redo.size();
      const auto at = damage == "header" ? 0 : before.find(one.entries.front());
      const auto segment = std::move(*node.disk->open(path, open_mode::read_write));
      ASSERT_TRUE(damage == "delete" ? node.disk->remove(path)
                  : damage == "cut"  ? segment->truncate(at)
                  : damage == "zero" ? write_zeros(*segment, at, before.size())
                                     : segment->write_at(at, std::as_bytes(std::span{"?", 1})));
      const auto log =
          open_segmented_log(node.disk, node.items, node.time, one.directory, node.options);
      EXPECT_TRUE(!log || (*log)->last_index().value == one.durable ||
                  *describe_lost_end(*node.disk, one.directory));
      std::string kept;
      for (const auto& name : node.image.list(one.directory))
        kept += *read_whole_file(*node.disk, one.directory + "/" + name, SIZE_MAX);
      for (const auto& each : only_in_redo) EXPECT_NE(kept.find(each), kept.npos) << each;
    });
    EXPECT_GT(only_copies, 0u);
  }
}

TEST_F(RedoLog, ACheckpointAdvancesTheWatermarks) {
  start();
  write_to_all(5);
  for (auto& each : logs) each.log.reset();
  run();
  kill();
  ASSERT_TRUE(write_zeros(**disk->open(first_segment(logs[0]), open_mode::read_write), 300, 8192));
  logs[0].durable = 0;
  ASSERT_TRUE(open_all());
  EXPECT_TRUE(*describe_lost_end(*disk, logs[0].directory));
  EXPECT_FALSE(*describe_lost_end(*disk, logs[1].directory));
}

TEST_F(RedoLog, AFaultyReadDoesNotDiscardTheRedoLog) {
  start();
  write_to_all(5);
  lose_power();
  image.flip_bits_on_read();
  EXPECT_FALSE(open(logs[0]));
  image.heal();
  EXPECT_TRUE(open_all());
}

TEST_F(RedoLog, AFailedSyncFailsItsWritesAndEndsTheUseOfTheFiles) {
  start();
  write_to_all(3);
  const auto old_files = redo_files();
  append(logs[0]);
  append(logs[1]);
  image.fail_syncs();
  run();
  image.heal();
  EXPECT_TRUE(logs[0].has_failed && logs[1].has_failed);
  EXPECT_EQ(logs[0].durable, 4u);
  ASSERT_TRUE(open(logs[0]) && open(logs[1]));
  run();
  write_to_all(3);
  EXPECT_NE(redo_files(), old_files);
  lose_power();
  EXPECT_TRUE(open_all());
}

TEST_F(RedoLog, TheRedoLogKeepsTheWritesOfASegmentWhoseSyncHasFailed) {
  for_many_disks([](node_with_redo_log& node) {
    node.write_to_all(5);
    node.append(node.logs[0]);
    node.image.fail_syncs();
    node.run();
    node.image.heal();
    ASSERT_TRUE(node.logs[0].has_failed);
    node.write_to_all(40);
    node.lose_power();
    EXPECT_TRUE(node.open_all());
  });
}

TEST_F(RedoLog, WithoutSpaceForTheRedoLogEachLogSyncsItself) {
  ASSERT_TRUE(open_all());
  run();
  image.capacity(image.used_bytes() + 10'000);
  write_to_all(10);
  EXPECT_TRUE(redo_files().empty());
  EXPECT_EQ(logs[0].durable, 10u);
  image.heal();
  write_to_all(20);
  EXPECT_GT(redo_writes(), 0u);
}

TEST_F(RedoLog, ReplayNeedsNoFreeSpace) {
  start();
  write_to_all(5);
  lose_power();
  image.capacity(1);
  EXPECT_TRUE(open_all());
}

TEST_F(RedoLog, APowerLossAtAnyDiskOperationLosesNoDurableEntry) {
  for (std::uint64_t operations = 0; !HasFailure(); ++operations) {
    SCOPED_TRACE(operations);
    node_with_redo_log node{operations};
    node.options.segment_bytes = 2048;
    node.access->fail_after(operations);
    node.open_all();
    node.run();
    node.write_to_all(35);
    node.open(node.logs[1]);
    node.write_to_all(3);
    const bool was_finished = node.access->begin_operation() != nullptr;
    node.lose_power();
    node.access->fail_after(operations % 50);
    node.open_all();
    node.lose_power();
    EXPECT_TRUE(node.open_all());
    EXPECT_EQ(node.events->all.find("damaged"), std::string::npos);
    if (was_finished) return;
  }
}

/// Applies random operations, disk faults and crashes to a node.
class random_redo_run : node_with_redo_log {
 public:
  using node_with_redo_log::node_with_redo_log;

  void play() {
    options.segment_bytes = pick(300, 6000);
    for (int life = 0; life < 4 && !testing::Test::HasFailure(); ++life) {
      ASSERT_TRUE(open_all());
      for (auto steps = pick(1, 250); steps > 0; --steps) act(logs[pick(0, logs.size() - 1)]);
      do {
        access->fail_after(pick(0, 30));
        write_to_all();
        pick(0, 2) == 0 ? kill() : lose_power();
        access->fail_after(pick(0, 40));
        open_all();
      } while (pick(0, 2) == 0);
      pick(0, 2) == 0 ? kill() : lose_power();
    }
    ASSERT_TRUE(open_all());
    EXPECT_EQ(events->all.find("damaged"), std::string::npos);
  }

 private:
  std::uint64_t pick(std::uint64_t low, std::uint64_t high) { return random->between(low, high); }

  void act(modelled_log& one) {
    const auto choice = pick(0, 99);
    if (!one.log || one.has_failed || choice < 1) return (void)open(one);
    if (choice < 40) return append(one, pick(0, 30) == 0 ? 5000 : pick(0, 300));
    if (choice < 52) return write_to_all();
    if (choice < 65) return run_lane(lane::log);
    if (choice < 69) return run_lane(lane::sync);
    if (choice < 79) return run_lane(lane::bulk);
    if (choice < 82) return truncate(one);
    if (choice < 85) return vote(one);
    if (choice < 88) return one.log->compact(one.log->synced_index(), {.bytes = 0});
    if (choice < 89) return one.log.reset();
    if (choice < 90) return remove(one);
    if (choice < 91) return image.fail_syncs(0.3);
    if (choice < 92) return image.fail_writes(0.3);
    if (choice < 93) return image.capacity(image.used_bytes() + pick(1, 10'000));
    image.heal();
    time->advance(std::chrono::seconds{1});
  }
  void truncate(modelled_log& one) {
    const auto last = pick(one.log->first_index().value - 1, one.log->last_index().value);
    one.log->truncate_after({last});
    one.entries.resize(last);
    one.durable = std::min(one.durable, last);
  }
  static void vote(modelled_log& one) {
    const auto next = one.log->vote().epoch.next();
    one.log->store_vote({next, {}}, [&one, next] { one.durable_vote = next.value; });
  }
};

TEST(RedoLogProperty, RecoversAllDurableEntriesAndOnlyAppendedEntries) {
  const auto* only = std::getenv("UNDERSTUDY_SEED");
  const std::uint64_t first = only != nullptr ? std::strtoull(only, nullptr, 10) : 1;
  for (auto seed = first; seed <= (only != nullptr ? first : 500) && !HasFailure(); ++seed) {
    SCOPED_TRACE("UNDERSTUDY_SEED=" + std::to_string(seed));
    random_redo_run{seed}.play();
  }
}

}  // namespace
}  // namespace understudy::test
