// Tests a replica store with the RocksDB engine on a real disk: recovery after a crash at each
// step, and switching between engines.
#include "actors/replication/leader_follower/open_store.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_blocks.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "runtime/storage/rocks/rocks_engine.hpp"
#include "tests/runtime/storage/log/log_harness.hpp"
#include "tests/support/temporary_directory.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>
#include <thread>

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

class event_recorder final : public log_sink {
 public:
  void write(severity level, std::string_view what, std::initializer_list<log_field>) override {
    if (level == severity::event) events += std::string{what} + "\n";
  }
  std::string events;
};

class numbers final : public random_source {
 public:
  std::uint64_t next() override { return last_ += 2; }
  std::uint64_t secret() override { return next(); }

 private:
  std::uint64_t last_ = 1;
};

class RocksStore : public testing::Test {
 protected:
  RocksStore() {
    auto opened = live_disk::open_directory(home_.path());
    if (!opened) throw std::runtime_error{opened.error().text};
    ports_.disk = *opened;
    ports_.executor = items_;
    ports_.clock = time_;
    ports_.random = std::make_shared<numbers>();
    ports_.log = log_lines_;
    limits_.snapshot_bytes = UINT64_MAX / 2;
    limits_.log.segment_bytes = 1u << 16;
    limits_.retention.bytes = 0;
  }

  void open(const engine_ptr& engine) {
    auto opened = open_store(ports_, "lists/log", limits_, engine);
    if (!opened) throw std::runtime_error{opened.error().text};
    store_ = std::move(*opened);
    if (store_->recovery.kind == recovery_kind::fresh) {  // Only a group member accepts entries.
      store_->recovery.admit();
      ASSERT_TRUE(
          store_recovery_state(*ports_.disk, recovery_state_file("lists/log"), store_->recovery));
    }
    store_->log->attach(new_owner(), {});
    store_->snapshots->attach(new_owner(), *store_, limits_);
  }
  /// Simulates a process crash, which discards all pending disk work items.
  void crash() {
    items_->drop_all();
    store_.reset();
  }
  /// Appends entries up to index `last`. Each entry writes one of 100 keys and opens a session. A
  /// final empty entry persists the commit index.
  void fill(std::uint64_t last) {
    while (store_->log->last_index().value < last) {
      const auto i = store_->log->last_index().value + 1;
      entry_content content;
      const auto key = "k" + std::to_string(i % 100);
      records_[key] = std::to_string(i) + std::string(300, '.');
      content.changes.push_back({change_kind::put, key, records_[key]});
      content.sessions.push_back({{i}, {1}});
      append(content);
      last_session_ = {i};
    }
    append({});
  }
  void append(const entry_content& content) {
    const auto next = store_->log->last_index().next();
    store_->append(encode_entry(next, {1}, content));
    items_->run_all();
    store_->commit_up_to(next);
  }
  void take_snapshot() {
    auto limits = limits_;
    limits.snapshot_bytes = 0;
    store_->snapshots->attach(new_owner(), *store_, limits);
    store_->snapshots->advance();
    run_snapshots();
    store_->snapshots->attach(new_owner(), *store_, limits_);
  }
  void run_snapshots() {
    // RocksDB's background threads run in real time.
    const auto limit = std::chrono::steady_clock::now() + 1min;
    while (store_->snapshots->is_in_progress() && std::chrono::steady_clock::now() < limit) {
      items_->run_all();
      time_->advance(20ms);
      store_->snapshots->advance();
      std::this_thread::yield();
    }
    ASSERT_FALSE(store_->snapshots->is_in_progress());
    items_->run_all();
  }
  /// Expects the store to contain all records and the last session that fill() wrote.
  void expect_everything() {
    EXPECT_GE(store_->applied.value, last_session_.value);
    EXPECT_GE(store_->applied, store_->consistent_index);
    EXPECT_EQ(store_->state->size(), records_.size());
    for (const auto& [key, value] : records_) {
      const auto got = store_->state->get(key);
      ASSERT_TRUE(got) << key;
      EXPECT_EQ(*got, value);
    }
    EXPECT_TRUE(store_->sessions.contains(last_session_));
    EXPECT_TRUE(store_->recovery.counts_for_quorum() ||
                store_->recovery.kind == recovery_kind::fresh);
    store_->check_invariants();
  }
  std::vector<std::string> databases() const { return *ports_.disk->list("lists/records"); }
  std::string path_of_database() const { return home_ / ("lists/records/" + databases().front()); }

  const temporary_directory home_;
  std::shared_ptr<manual_executor> items_ = std::make_shared<manual_executor>();
  std::shared_ptr<log_clock> time_ = std::make_shared<log_clock>();
  std::shared_ptr<event_recorder> log_lines_ = std::make_shared<event_recorder>();
  understudy::ports ports_;
  replica_limits limits_;
  const engine_ptr rocks_ = rocks_engine();
  std::unique_ptr<replica_store> store_;
  std::map<std::string, std::string> records_;
  session_id last_session_;
};

TEST_F(RocksStore, RecoversFromLogWithoutSnapshot) {
  open(rocks_);
  fill(50);
  crash();
  open(rocks_);
  expect_everything();
  EXPECT_EQ(databases().size(), 1u) << "the previous database is deleted";
}

TEST_F(RocksStore, RecoversFromDatabaseAndLogSuffix) {
  open(rocks_);
  fill(1000);
  take_snapshot();
  const auto* newest = store_->snapshots->newest();
  ASSERT_NE(newest, nullptr);
  EXPECT_FALSE(newest->contains_records());
  EXPECT_EQ(newest->id.index.value, 1001u);
  EXPECT_GT(store_->log->first_index().value, 500u) << "the log must be compacted";
  fill(1100);
  const auto before = databases();
  crash();
  open(rocks_);
  expect_everything();
  EXPECT_EQ(databases(), before);
}

// The database is ahead of the snapshot. Recovery replays the sessions but does not apply the
// records again.
TEST_F(RocksStore, RecoversFromDatabaseAheadOfSnapshot) {
  open(rocks_);
  fill(200);
  take_snapshot();
  fill(300);
  ASSERT_TRUE(store_->state->persistence()->flush_and_wait());
  fill(310);
  crash();
  open(rocks_);
  expect_everything();
}

// The process crashes after the database was flushed but before the snapshot that refers to the
// database is complete.
TEST_F(RocksStore, IgnoresUnfinishedSnapshot) {
  open(rocks_);
  fill(200);
  auto limits = limits_;
  limits.snapshot_bytes = 0;
  store_->snapshots->attach(new_owner(), *store_, limits);
  store_->snapshots->advance();
  ASSERT_TRUE(store_->snapshots->is_in_progress());
  ASSERT_TRUE(store_->state->persistence()->flush_and_wait());
  crash();
  open(rocks_);
  expect_everything();
}

TEST_F(RocksStore, RebuildsFromPeersIfDatabaseIsMissing) {
  open(rocks_);
  fill(1000);
  take_snapshot();
  crash();
  std::filesystem::remove_all(path_of_database());
  open(rocks_);
  EXPECT_FALSE(store_->recovery.counts_for_quorum());
  EXPECT_TRUE(store_->applied.is_none());
  EXPECT_THAT(log_lines_->events, HasSubstr("will be rebuilt from the other replicas"));
  EXPECT_THAT(log_lines_->events, HasSubstr("are missing"));
}

TEST_F(RocksStore, RebuildsIfDatabaseBelongsToAnotherReplica) {
  open(rocks_);
  fill(1000);
  take_snapshot();
  crash();
  const auto mine = path_of_database();
  {
    auto other = rocks_->create({ports_.disk, "elsewhere"}, 4711);
    ASSERT_TRUE(other);
    const state_change put{change_kind::put, "k1", "foreign"};
    (*other)->apply({&put, 1}, {{1001}, {1}});
    ASSERT_TRUE((*other)->persistence()->flush_and_wait());
  }
  std::filesystem::remove_all(mine);
  std::filesystem::rename(home_ / "elsewhere/0000000000001267", mine);
  open(rocks_);
  EXPECT_FALSE(store_->recovery.counts_for_quorum());
  EXPECT_THAT(log_lines_->events, HasSubstr("does not match the snapshot that references it"));
}

TEST_F(RocksStore, RebuildsIfLogIsOlderThanDatabase) {
  open(rocks_);
  fill(1000);
  take_snapshot();
  std::filesystem::copy(home_ / "lists/log", home_ / "older");
  fill(1100);
  ASSERT_TRUE(store_->state->persistence()->flush_and_wait());
  crash();
  std::filesystem::remove_all(home_ / "lists/log");
  std::filesystem::rename(home_ / "older", home_ / "lists/log");
  open(rocks_);
  EXPECT_FALSE(store_->recovery.counts_for_quorum());
  EXPECT_THAT(log_lines_->events, HasSubstr("do not match the snapshot of entry 1001"));
}

TEST_F(RocksStore, RebuildsIfDatabaseIsCorrupted) {
  open(rocks_);
  fill(1000);
  take_snapshot();
  crash();
  std::ofstream{path_of_database() + "/CURRENT"} << "damage\n";
  open(rocks_);
  EXPECT_FALSE(store_->recovery.counts_for_quorum());
  EXPECT_THAT(log_lines_->events, HasSubstr("is damaged and will be rebuilt"));
}

TEST_F(RocksStore, TakesFullSnapshotOnlyOnDemandForFollower) {
  open(rocks_);
  fill(1000);
  take_snapshot();
  EXPECT_EQ(store_->snapshots->request_sendable(), nullptr);
  run_snapshots();
  const auto* whole = store_->snapshots->request_sendable();
  ASSERT_NE(whole, nullptr);
  EXPECT_TRUE(whole->contains_records());
  EXPECT_EQ(whole->records, 100u);
  const auto path = snapshot_manager::path_of(*store_->snapshots->files(), *whole);
  std::map<std::string, std::string> read;
  const auto on_records = [&](std::span<const state_change> records) {
    for (const auto& r : records) read.emplace(r.key, r.value);
  };
  auto info = read_snapshot(*ports_.disk, path, {on_records, [](auto, auto) { return true; }});
  ASSERT_TRUE(info) << info.error().text;
  EXPECT_EQ(read.size(), 100u);
  EXPECT_EQ(read.at("k99"), "999" + std::string(300, '.'));
  store_->snapshots->pin(whole->id);
  const auto id = whole->id;
  time_->advance(31s);
  store_->snapshots->unpin(id);
  store_->snapshots->advance();
  run_snapshots();
  EXPECT_FALSE(ports_.disk->open(path, open_mode::read)) << "the unused snapshot must be deleted";
}

TEST_F(RocksStore, MigratesFromMemoryEngine) {
  open(memory_engine());
  fill(1000);
  take_snapshot();
  fill(1050);
  crash();
  open(rocks_);
  expect_everything();
  store_->snapshots->advance();
  run_snapshots();
  EXPECT_FALSE(store_->snapshots->newest()->contains_records());
  crash();
  open(rocks_);
  expect_everything();
}

TEST_F(RocksStore, MigratesToMemoryEngineIfLogIsComplete) {
  open(rocks_);
  fill(50);
  take_snapshot();  // The log has one segment, so no entry is compacted.
  crash();
  open(memory_engine());
  expect_everything();
  EXPECT_TRUE(databases().empty());
}

TEST_F(RocksStore, RejectsMemoryEngineIfLogIsCompacted) {
  open(rocks_);
  fill(1000);
  take_snapshot();
  crash();
  auto opened = open_store(ports_, "lists/log", limits_, memory_engine());
  ASSERT_FALSE(opened);
  EXPECT_EQ(opened.error().code, errc::invalid_config);
  EXPECT_THAT(opened.error().text, HasSubstr("set state = \"rocksdb\" again, or empty"));
  open(rocks_);
  expect_everything();
}

// The process crashes after a received snapshot was renamed into place but before the log was
// reset.
TEST_F(RocksStore, RecoversFromInstalledSnapshotBeforeLogReset) {
  open(rocks_);
  fill(200);
  take_snapshot();
  crash();
  snapshot_info sent{{{5000}, {2}, 99}, {5000}, 1, 0, true, {"rocksdb", 4711}};
  {
    auto made = rocks_->create({ports_.disk, "lists/records"}, sent.store.number);
    ASSERT_TRUE(made);
    const state_change put{change_kind::put, "sent", "by the leader"};
    (*made)->apply({&put, 1}, {sent.id.index, sent.id.epoch});
    ASSERT_TRUE((*made)->persistence()->flush_and_wait());
  }
  auto bytes =
      encode_snapshot_prefix(sent, client_sessions{}, epoch_history{}, group_configuration{});
  encode_snapshot_end(sent, bytes, bytes.size());
  const snapshot_name name{sent.id.index, sent.id.salt, snapshot_kind::installed};
  std::ofstream{home_ / ("lists/snapshots/" + name.text()), std::ios::binary} << bytes;
  open(rocks_);
  EXPECT_EQ(store_->applied.value, 5000u);
  EXPECT_EQ(store_->log->last_index().value, 5000u);
  EXPECT_EQ(store_->state->size(), 1u);
  EXPECT_EQ(*store_->state->get("sent"), "by the leader");
  EXPECT_EQ(databases().size(), 1u) << "the previous database is deleted";
}

// No snapshot refers to the database yet, so a start normally rebuilds it from the log.
TEST_F(RocksStore, KeepsADatabaseThatIsAheadOfTheLog) {
  open(rocks_);
  fill(50);
  ASSERT_TRUE(store_->state->persistence()->flush_and_wait());
  crash();
  const auto before = databases();
  std::filesystem::remove_all(home_ / "lists/log");
  open(rocks_);
  EXPECT_FALSE(store_->recovery.counts_for_quorum());
  EXPECT_EQ(*ports_.disk->list("lists/records.damaged"), before);
  ASSERT_EQ(store_->quarantines.size(), 1u);
  EXPECT_EQ(store_->quarantines.front().last_entry, (entry_id{{51}, {1}}));
}

// RocksDB takes the rest of its MANIFEST for an older version, which has fewer table files.
TEST_F(RocksStore, KeepsTheTableFilesOfATruncatedManifest) {
  namespace fs = std::filesystem;
  const auto files_with = [](const std::string& directory, std::string_view text) {
    std::set<fs::path> found;
    for (const auto& each : fs::directory_iterator{directory})
      if (each.path().filename().string().find(text) != std::string::npos)
        found.insert(each.path().filename());
    return found;
  };
  open(rocks_);
  fill(50);
  take_snapshot();
  const auto manifest = path_of_database() / *files_with(path_of_database(), "MANIFEST").begin();
  const auto older_size = fs::file_size(manifest);
  fill(400);
  take_snapshot();
  crash();
  const auto name = databases().front();
  const auto tables = files_with(path_of_database(), ".sst");
  fs::resize_file(manifest, older_size);
  open(rocks_);
  EXPECT_EQ(files_with(home_ / ("lists/records.damaged/" + name), ".sst"), tables);
}

TEST_F(RocksStore, NoticesADeletedManifestBeforeItCompactsTheLog) {
  open(rocks_);
  fill(300);
  for (const auto& each : std::filesystem::directory_iterator{path_of_database()})
    if (each.path().filename().string().starts_with("MANIFEST")) std::filesystem::remove(each);
  EXPECT_THROW(take_snapshot(), state_failure);
  crash();
  open(rocks_);
  expect_everything();
}

TEST_F(RocksStore, SetsALastCopyAsideOnceWheneverThePowerFails) {
  sim::disk_image image{sim::random_stream{1}};
  const auto connect = [&](std::uint64_t operations) {
    const auto access = std::make_shared<sim::disk_access>(image);
    access->fail_after(operations);
    ports_.disk = sim::make_disk_port(access);
  };
  connect(UINT64_MAX);
  open(memory_engine());
  fill(10);
  auto recovery = store_->recovery;
  crash();
  recovery.kind = recovery_kind::recovering;
  recovery.diverged = true;
  ASSERT_TRUE(store_recovery_state(*ports_.disk, recovery_state_file("lists/log"), recovery));
  const auto diverged = image.back_up();
  bool has_opened = false;
  for (std::uint64_t operations = 0; !has_opened; ++operations) {
    image.restore(diverged, false);
    connect(operations);
    has_opened = bool{open_store(ports_, "lists/log", limits_)};
    crash();
    image.lose_unsynced();
    connect(UINT64_MAX);
    open(memory_engine());
    ASSERT_EQ(store_->quarantines.size(), 1u) << operations;
    EXPECT_EQ(store_->quarantines.front().files.state, quarantine_state::last_copy);
    EXPECT_TRUE(store_->log->last_index().is_none());
    crash();
  }
}

// A group that begins again repeats the epochs and indexes of the old entries.
TEST_F(RocksStore, KeepsDamagedFilesForGoodIfTheGroupMayBeginAgain) {
  open(rocks_);
  fill(300);
  take_snapshot();
  crash();
  std::ofstream{path_of_database() + "/CURRENT"} << "damage\n";
  open(rocks_);
  crash();
  std::filesystem::remove(home_ / "lists/MANIFEST");
  open(rocks_);
  EXPECT_EQ(list_quarantines(*ports_.disk, "lists")->at(0).state, quarantine_state::kept);
}

// A crash during snapshot installation leaves a database that no snapshot refers to.
TEST_F(RocksStore, DeletesPartiallyInstalledDatabase) {
  open(rocks_);
  fill(1000);
  take_snapshot();
  const auto before = databases();
  {
    auto half = rocks_->create({ports_.disk, "lists/records"}, 4711);
    ASSERT_TRUE(half);
    const state_change put{change_kind::put, "k1", "half"};
    (*half)->apply({&put, 1}, {{2000}, {2}});
    ASSERT_TRUE((*half)->persistence()->flush_and_wait());
  }
  ASSERT_EQ(databases().size(), 2u);
  crash();
  open(rocks_);
  expect_everything();
  EXPECT_EQ(databases(), before);
}

}  // namespace
}  // namespace understudy::test
