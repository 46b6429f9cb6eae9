// Tests the RocksDB state on real files: the state contract, crash recovery, corruption and full
// disks. Destroying a state does not flush it, so the destruction leaves the same files as a killed
// process.
#include "runtime/core/records/record_kinds.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/storage/rocks/database.hpp"
#include "runtime/storage/rocks/empty_ranges.hpp"
#include "runtime/storage/rocks/rocks_engine.hpp"
#include "tests/runtime/storage/state/state_contract.hpp"
#include "tests/support/small_disk.hpp"
#include "tests/support/temporary_directory.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <rocksdb/perf_context.h>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <memory>
#include <thread>

namespace understudy::test {
namespace {

using testing::HasSubstr;

std::shared_ptr<disk> open_disk(const std::string& directory) {
  auto opened = live_disk::open_directory(directory);
  if (!opened) throw std::runtime_error{opened.error().text};
  return *opened;
}

std::unique_ptr<understudy::state> fresh_state() {
  static const temporary_directory home;
  static const auto where = open_disk(home.path());
  static const auto engine = rocks_engine();
  static std::uint64_t number = 0;
  auto created = engine->create({where, "records"}, ++number);
  if (!created) throw std::runtime_error{created.error().text};
  return std::move(*created);
}

INSTANTIATE_TEST_SUITE_P(InRocksDb, State, testing::Values(state_kind{"RocksDbState", fresh_state}),
                         [](const auto& about) { return about.param.name; });

class RocksState : public testing::Test {
 protected:
  static constexpr std::uint64_t number = 42;
  const store_name name_{"rocksdb", number};
  const temporary_directory home_;
  const state_location place_{open_disk(home_.path()), "lists/records"};
  const engine_ptr engine_ = rocks_engine({.memtable_bytes = 64u << 10});

  std::unique_ptr<understudy::state> make() {
    auto created = engine_->create(place_, number);
    if (!created) throw std::runtime_error{created.error().text};
    return std::move(*created);
  }
  std::unique_ptr<understudy::state> reopen() {
    auto opened = engine_->open(place_, name_);
    if (!opened) throw std::runtime_error{opened.error().text};
    return std::move(*opened);
  }
  failure open_error() {
    auto opened = engine_->open(place_, name_);
    return opened ? failure{} : opened.error();
  }
  /// Applies entries up to index `last`. Each entry puts the key "k<index>" and stores its index
  /// under "newest".
  static void fill(understudy::state& into, std::uint64_t last) {
    for (auto i = into.applied().index.value + 1; i <= last; ++i) {
      const auto key = "k" + std::to_string(i);
      const auto text = std::to_string(i);
      const std::vector<state_change> changes{{change_kind::put, key, std::string_view{padding()}},
                                              {change_kind::put, "newest", text}};
      into.apply(changes, {{i}, {1}});
    }
  }
  static const std::string& padding() {
    static const std::string text(200, 'p');
    return text;
  }
  /// Waits until RocksDB's background threads have flushed the state up to `index`. Returns false
  /// after a flush error or after one minute.
  static bool wait_for_flush(understudy::state& which, std::uint64_t index) {
    const auto limit = std::chrono::steady_clock::now() + std::chrono::minutes{1};
    while (std::chrono::steady_clock::now() < limit) {
      auto written = which.persistence()->flushed_index();
      if (!written) return false;
      if (written->value >= index) return true;
      std::this_thread::yield();
    }
    return false;
  }
  /// Reopens the state and reads all keys. Returns the error text, or an empty string on success.
  std::string error_from_full_read() try {
    const auto state = reopen();
    for (int i = 1; i <= 1000; ++i) (void)state->get("k" + std::to_string(i));
    return "";
  } catch (const state_failure& e) {
    EXPECT_EQ(e.error().code, errc::corrupted);
    return e.error().text;
  }
  static std::string bytes_of(const std::filesystem::path& file) {
    std::ifstream in{file, std::ios::binary};
    return {std::istreambuf_iterator<char>{in}, {}};
  }
  std::vector<std::filesystem::path> tables() const {
    std::vector<std::filesystem::path> found;
    for (const auto& file : std::filesystem::directory_iterator{
             place_.storage->real_path(state_directory(place_, number))})
      if (file.path().extension() == ".sst") found.push_back(file.path());
    return found;
  }
};

TEST_F(RocksState, RecoversToTheLastFlushAfterACrash) {
  auto state = make();
  fill(*state, 10);
  state->persistence()->request_flush();
  ASSERT_TRUE(state->prepare_apply({10}));
  fill(*state, 15);
  ASSERT_TRUE(wait_for_flush(*state, 10));
  state.reset();
  state = reopen();
  EXPECT_EQ(state->applied(), (entry_id{{10}, {1}}));
  EXPECT_EQ(state->size(), 11u);
  EXPECT_EQ(*state->get("newest"), "10");
  EXPECT_FALSE(state->get("k11"));
  fill(*state, 15);
  EXPECT_EQ(state->size(), 16u);
  EXPECT_EQ(*state->get("newest"), "15");
}

TEST_F(RocksState, BlocksAppliesUntilTheLogIsSyncedForAFlush) {
  auto state = make();
  fill(*state, 10);
  state->persistence()->request_flush();
  EXPECT_FALSE(state->prepare_apply({9}));
  EXPECT_EQ(state->persistence()->flushed_index()->value, 0u);
  EXPECT_TRUE(state->prepare_apply({10}));
  EXPECT_TRUE(wait_for_flush(*state, 10));
  EXPECT_TRUE(state->prepare_apply({0})) << "no flush is pending";
}

// A single RocksDB iterator call may have to skip every tombstone before the next live record.
// These tests check that each scan call skips only a bounded number of keys.
class RocksScan : public RocksState {
 protected:
  static constexpr std::uint64_t count = 100'000;

  void change(change_kind kind, std::uint64_t from = 0, std::uint64_t to = count) {
    for (std::uint64_t i = from; i < to; ++i) {
      const auto key = std::to_string(i);
      const state_change one{kind, key, "v"};
      state->apply({&one, 1}, {state->applied().index.next(), {1}});
    }
  }
  static std::uint64_t skipped_keys() {
    const auto& passed = *rocksdb::get_perf_context();
    return passed.internal_delete_skipped_count + passed.internal_key_skipped_count;
  }
  /// Scans the whole state and returns the number of records. Checks that each scan call skips at
  /// most 2000 internal keys.
  int scan_all() {
    int seen = 0;
    std::uint32_t at = 0;
    do {
      scan_budget budget;
      const auto before = skipped_keys();
      at = state->scan(at, budget, [&](auto, auto) { ++seen; });
      EXPECT_LE(skipped_keys() - before, 2000u);
    } while (at != 0);
    return seen;
  }

  std::unique_ptr<understudy::state> state = make();
};

TEST_F(RocksScan, SkipsABoundedNumberOfErasedKeysPerCall) {
  change(change_kind::put);
  change(change_kind::erased, 1);
  EXPECT_EQ(scan_all(), 1);
}

TEST_F(RocksScan, SkipsABoundedNumberOfClearedKeysPerCall) {
  change(change_kind::put);
  change(change_kind::cleared, 0, 1);
  EXPECT_EQ(scan_all(), 0);
  change(change_kind::put, 0, 10);
  EXPECT_EQ(scan_all(), 10);
}

TEST_F(RocksScan, NeedsNoLookupForTheRecordThatItVisits) {
  change(change_kind::put, 0, 100);
  const auto& lookups = rocksdb::get_perf_context()->get_from_memtable_count;
  std::vector<record_bytes> kept;
  scan_budget all{SIZE_MAX};
  state->scan(0, all, [&](std::string_view key, std::string_view) {
    const auto before = lookups;
    kept.push_back(state->get(key));
    EXPECT_EQ(lookups, before);
    EXPECT_FALSE(state->get("missing"));
  });
  ASSERT_EQ(kept.size(), 100u);
  for (const auto& each : kept) EXPECT_EQ(*each, "v");

  const auto before = lookups;
  EXPECT_TRUE(state->get("0"));
  EXPECT_GT(lookups, before);
}

TEST_F(RocksScan, FindsAPrefixAmongMoreKeysThanItsIndexHolds) {
  const auto kind = kind_prefix("account");
  for (int i = 0; i < 5000; ++i) {
    const auto key = kind + std::to_string(i);
    const state_change one{change_kind::put, key, "v"};
    state->apply({&one, 1}, {state->applied().index.next(), {1}});
  }
  const auto prefix = kind + "123";
  for (int round = 0; round < 2; ++round) {
    int found = 0;
    scan_budget budget{SIZE_MAX};
    budget.limit_keys_to(prefix);
    state->scan(0, budget, [&](std::string_view key, std::string_view) {
      if (key.starts_with(prefix)) ++found;
    });
    EXPECT_EQ(found, 11);
  }
}

// A queue is read at the end at which its rows were erased, where all their tombstones lie.
class RocksQueue : public RocksScan {
 protected:
  static std::string key_of(const std::string& queue, int position) {
    return std::string{ordered_key_prefix} + queue + '/' + std::to_string(500'000 + position);
  }
  void apply(change_kind kind, const std::string& key) {
    const state_change one{kind, key, "v"};
    state->apply({&one, 1}, {state->applied().index.next(), {1}});
  }
  /// Erases and returns the first key of `queue`, or the last. Returns "" if there is none.
  std::string pop(const std::string& queue, bool is_reverse = false) {
    auto range = range_of_prefix(std::string{ordered_key_prefix} + queue + '/');
    range.is_reverse = is_reverse;
    std::string first;
    state->read_range(range, [&](std::string_view key, const value_loader&) {
      first = key;
      return false;
    });
    if (!first.empty()) apply(change_kind::erased, first);
    return first;
  }
  /// Passes 1,000 rows through a queue in bursts of `burst` rows, and returns the number of
  /// internal keys that RocksDB has stepped over for each row.
  std::uint64_t skipped_keys_per_row(const std::string& queue, int burst, bool is_reverse) {
    constexpr int rows = 1000;
    const int direction = is_reverse ? -1 : 1;
    const auto before = skipped_keys();
    for (int first = 0; first < rows; first += burst) {
      for (int i = first; i < first + burst; ++i)
        apply(change_kind::put, key_of(queue, direction * i));
      for (int i = first; i < first + burst; ++i)
        EXPECT_EQ(pop(queue, is_reverse), key_of(queue, direction * i));
      EXPECT_EQ(pop(queue, is_reverse), "");
    }
    return (skipped_keys() - before) / rows;
  }
};

TEST_F(RocksQueue, DoesNotStepOverTheSameTombstonesAgain) {
  for (const int burst : {1, 10, 1000}) {
    const auto name = std::to_string(burst);
    EXPECT_LT(skipped_keys_per_row("ascending" + name, burst, /*is_reverse=*/false), 50u) << burst;
    EXPECT_LT(skipped_keys_per_row("descending" + name, burst, /*is_reverse=*/true), 50u) << burst;
  }
}

TEST_F(RocksQueue, RemembersTheTombstonesBehindManyInsertedRows) {
  skipped_keys_per_row("queue", /*burst=*/1000, /*is_reverse=*/false);
  const auto before = skipped_keys();
  for (int i = -20; i < 0; ++i) apply(change_kind::put, key_of("queue", i));
  for (int i = -20; i < 0; ++i) EXPECT_EQ(pop("queue"), key_of("queue", i));
  EXPECT_EQ(pop("queue"), "");
  EXPECT_LT(skipped_keys() - before, 1000u);
}

TEST_F(RocksQueue, FindsARowThatIsInsertedAmongTombstones) {
  skipped_keys_per_row("queue", /*burst=*/100, /*is_reverse=*/false);
  for (const int position : {500, -1, 0, 999, 1000, 500}) {
    for (const bool is_reverse : {false, true}) {
      apply(change_kind::put, key_of("queue", position));
      EXPECT_EQ(pop("queue", is_reverse), key_of("queue", position));
      EXPECT_EQ(pop("queue", is_reverse), "");
    }
  }
}

TEST(EmptyRanges, ForgetTheLightestRangesAtTheirLimit) {
  rocks::empty_ranges ranges{/*weight_min=*/1, /*bytes_max=*/4096};
  const auto is_known = [&](const std::string& name) {
    const auto part = ranges.first_unknown_part({name + "a", name + "b"});
    return part.to <= part.from;
  };
  ranges.add("heavy a", "heavy b", /*skipped=*/1'000'000);
  for (int i = 0; i < 100; ++i)
    ranges.add(std::to_string(i) + "a", std::to_string(i) + "b", /*skipped=*/1);
  EXPECT_TRUE(is_known("heavy "));
  EXPECT_FALSE(is_known("0"));
}

TEST_F(RocksState, RequestsAFlushWhenTheMemtableIsFull) {
  auto state = make();
  std::uint64_t last = 0;
  while (state->prepare_apply({0}) && last < 100'000) fill(*state, ++last);
  EXPECT_LT(last, 1000u);
  EXPECT_TRUE(state->prepare_apply({last}));
  EXPECT_TRUE(wait_for_flush(*state, last));
}

TEST_F(RocksState, FlushAndWaitPersistsAllEntries) {
  auto state = make();
  fill(*state, 10);
  ASSERT_TRUE(state->persistence()->flush_and_wait());
  EXPECT_EQ(state->persistence()->flushed_index()->value, 10u);
  state.reset();
  EXPECT_EQ(reopen()->applied().index.value, 10u);
}

TEST_F(RocksState, IsRejectedIfItWasNeverFlushed) {
  fill(*make(), 10);
  EXPECT_EQ(open_error().code, errc::corrupted);
  EXPECT_THAT(open_error().text, HasSubstr("does not match the snapshot that references it"));
}

TEST_F(RocksState, ReportsNotFoundIfItsDirectoryIsMissing) {
  EXPECT_EQ(open_error().code, errc::not_found);
}

TEST_F(RocksState, RejectsADatabaseWithAnotherStoreNumber) {
  auto other = engine_->create(place_, number + 1);
  ASSERT_TRUE(other);
  fill(**other, 3);
  ASSERT_TRUE((*other)->persistence()->flush_and_wait());
  (*other).reset();
  ASSERT_TRUE(
      place_.storage->rename(state_directory(place_, number + 1), state_directory(place_, number)));
  EXPECT_EQ(open_error().code, errc::corrupted);
}

TEST_F(RocksState, RejectsNewerFormats) {
  auto state = make();
  fill(*state, 3);
  ASSERT_TRUE(state->persistence()->flush_and_wait());
  state.reset();
  const auto path = home_.path() + "/" + state_directory(place_, number);
#if ROCKSDB_MAJOR >= 10
  std::unique_ptr<rocksdb::DB> opened;
#else
  rocksdb::DB* opened = nullptr;
#endif
  ASSERT_TRUE(rocksdb::DB::Open({}, path, &opened).ok());
  const std::unique_ptr<rocksdb::DB> database{std::move(opened)};
  std::string about;
  ASSERT_TRUE(database->Get({}, rocksdb::Slice{rocks::metadata_key}, &about).ok());
  about[0] = 2;
  ASSERT_TRUE(database->Put({}, rocksdb::Slice{rocks::metadata_key}, about).ok());
  ASSERT_TRUE(database->Close().ok());
  EXPECT_EQ(open_error().code, errc::newer_format) << open_error().text;
  EXPECT_THAT(open_error().text,
              HasSubstr("records in format 2, this program knows up to 1; run the "
                        "newer program"));
}

TEST_F(RocksState, IsRejectedByTheMemoryEngineWithAdvice) {
  auto opened = memory_engine()->open(place_, name_);
  ASSERT_FALSE(opened);
  EXPECT_EQ(opened.error().code, errc::invalid_config);
  EXPECT_THAT(opened.error().text, HasSubstr("set state = \"rocksdb\" again, or empty"));
}

TEST_F(RocksState, StaysCorruptAfterCorruptionIsDetectedTwice) {
  auto state = make();
  fill(*state, 1000);
  ASSERT_TRUE(state->persistence()->flush_and_wait());
  state.reset();
  for (const auto& table : tables()) {
    std::fstream file{table, std::ios::in | std::ios::out | std::ios::binary};
    file.seekp(100);
    file.write("damage", 6);
  }
  const auto message = error_from_full_read();
  EXPECT_THAT(message, HasSubstr("Corruption"));
  EXPECT_EQ(error_from_full_read(), message)
      << "a single detection is not final, so the second read finds the corruption again";
  EXPECT_EQ(message.find('\n'), std::string::npos);
  EXPECT_EQ(open_error().code, errc::corrupted);
  EXPECT_EQ(open_error().text, message);
}

TEST_F(RocksState, RecoversFromATransientReadError) {
  auto state = make();
  fill(*state, 1000);
  ASSERT_TRUE(state->persistence()->flush_and_wait());
  state.reset();
  const auto table = tables().front();
  const auto whole = bytes_of(table);
  auto wrong = whole;
  wrong[100] = static_cast<char>(wrong[100] ^ 1);
  std::ofstream{table, std::ios::binary} << wrong;
  EXPECT_THAT(error_from_full_read(), HasSubstr("Corruption"));
  std::ofstream{table, std::ios::binary} << whole;
  EXPECT_EQ(error_from_full_read(), "");
  EXPECT_EQ(reopen()->size(), 1001u);
}

// The disk fills up after prepare_apply() has succeeded and before the entry is applied.
TEST_F(RocksState, ApplyOnAFullDiskChangesNothingAndCanBeRetried) {
  const auto path = home_.path() + "/small";
  const small_disk small{path, "2m"};
  if (!small.mounted()) GTEST_SKIP() << "mounting a tmpfs needs root";
  const state_location place{open_disk(path), "records"};
  auto created = engine_->create(place, number);
  ASSERT_TRUE(created);
  auto& state = **created;
  fill(state, 500);
  std::ofstream{path + "/filler"} << std::string(4u << 20, 'x');
  state.persistence()->request_flush();
  ASSERT_TRUE(state.prepare_apply({500}));
  EXPECT_FALSE(wait_for_flush(state, 500));
  EXPECT_EQ(state.persistence()->flushed_index().error().code, errc::disk_full);
  try {
    fill(state, 501);
    ADD_FAILURE() << "there was space";
  } catch (const state_failure& e) {
    EXPECT_EQ(e.error().code, errc::disk_full) << e.what();
  }
  EXPECT_EQ(state.applied(), (entry_id{{500}, {1}}));
  EXPECT_EQ(state.size(), 501u);
  EXPECT_FALSE(state.prepare_apply({500}));
  EXPECT_EQ(*state.get("newest"), "500") << "reads still work";
  std::filesystem::remove(path + "/filler");
  state.persistence()->request_flush();
  ASSERT_TRUE(state.prepare_apply({500}));
  fill(state, 501);
  EXPECT_EQ(state.size(), 502u);
  ASSERT_TRUE(state.persistence()->flush_and_wait());
  created->reset();
  auto again = engine_->open(place, name_);
  ASSERT_TRUE(again) << again.error().text;
  EXPECT_EQ((*again)->applied(), (entry_id{{501}, {1}}));
  EXPECT_EQ(*(*again)->get("newest"), "501");
}

// A write to RocksDB's info log (the LOG file) on a full disk would terminate the process.
TEST_F(RocksState, DisablesTheRocksDbInfoLog) {
  auto state = make();
  fill(*state, 10);
  ASSERT_TRUE(state->persistence()->flush_and_wait());
  const auto path = place_.storage->real_path(state_directory(place_, number));
  EXPECT_TRUE(std::filesystem::exists(path + "/CURRENT"));
  EXPECT_FALSE(std::filesystem::exists(path + "/LOG"));
}

TEST_F(RocksState, IsCorruptIfAnSstFileIsMissing) {
  auto state = make();
  fill(*state, 1000);
  ASSERT_TRUE(state->persistence()->flush_and_wait());
  state.reset();
  ASSERT_FALSE(tables().empty());
  std::filesystem::remove(tables().front());
  EXPECT_EQ(open_error().code, errc::corrupted);
}

TEST_F(RocksState, CursorReadsAConsistentSnapshot) {
  auto state = make();
  fill(*state, 500);
  auto cursor = state->persistence()->open_cursor();
  fill(*state, 900);
  std::map<std::string, std::string> seen;
  std::uint32_t slot = 0;
  const auto take = [&](std::string_view key, std::string_view value) {
    EXPECT_GE(understudy::state::slot_of(key), slot);
    slot = understudy::state::slot_of(key);
    EXPECT_TRUE(seen.emplace(key, value).second);
  };
  int parts = 1;
  for (;; ++parts) {
    auto more = cursor->read(10'000, take);
    ASSERT_TRUE(more);
    if (!*more) break;
  }
  EXPECT_GT(parts, 5);
  EXPECT_EQ(seen.size(), 501u);
  EXPECT_EQ(seen.at("newest"), "500");
}

TEST_F(RocksState, ClosesTheDatabaseDespiteAnOpenCursor) {
  auto state = make();
  fill(*state, 10);
  ASSERT_TRUE(state->persistence()->flush_and_wait());
  auto cursor = state->persistence()->open_cursor();
  state.reset();
  auto more = cursor->read(1, [](auto, auto) {});
  ASSERT_FALSE(more);
  EXPECT_EQ(more.error().code, errc::wrong_owner);
  EXPECT_EQ(reopen()->size(), 11u);
}

TEST_F(RocksState, IsDeletedWhenNoLongerReferenced) {
  fill(*make(), 3);
  auto kept = engine_->create(place_, number + 1);
  ASSERT_TRUE(kept);
  ASSERT_TRUE(remove_states_except(place_, number + 1));
  EXPECT_EQ(open_error().code, errc::not_found);
  EXPECT_EQ(place_.storage->list(place_.directory)->size(), 1u);
}

}  // namespace
}  // namespace understudy::test
