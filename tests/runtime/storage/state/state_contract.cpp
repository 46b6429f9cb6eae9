// The contract tests that every implementation of the `state` interface must pass: reads, writes,
// value alignment and incremental scans.
#include "tests/runtime/storage/state/state_contract.hpp"

#include "runtime/core/records/record_kinds.hpp"
#include "runtime/service/key_scan.hpp"
#include "runtime/service/request_changes.hpp"
#include "tests/support/colliding_keys.hpp"

#include <cstdint>
#include <random>
#include <set>
#include <vector>

namespace understudy::test {

namespace {

/// Shows a state to scan_keys(), and counts the work.
struct listed_state final : request_view_base {
  explicit listed_state(const understudy::state& shown) : request_view_base(0), records(shown) {}

  record_bytes get(std::string_view key) override { return records.get(key); }
  void put(std::string_view, std::string) override {}
  void erase(std::string_view) override {}
  void clear() override {}
  std::uint64_t size() override { return 0; }
  std::uint32_t scan(std::uint32_t from, scan_budget& budget, const record_callback& f) override {
    ++scans;
    return records.scan(from, budget, [&](std::string_view key, std::string_view value) {
      ++visited;
      f(key, value);
    });
  }

  /// Returns the keys of all pages.
  std::multiset<std::string> list(const std::string& prefix, std::size_t count_max = 1000) {
    std::multiset<std::string> keys;
    for (std::optional<key_position> next = key_position{}; next;) {
      const auto page = scan_keys(*this, prefix, *next, count_max);
      EXPECT_LE(page.keys.size(), count_max);
      keys.insert(page.keys.begin(), page.keys.end());
      next = page.next;
    }
    return keys;
  }

  const understudy::state& records;
  std::size_t scans = 0;
  std::size_t visited = 0;
};

}  // namespace

std::map<std::string, std::string> State::scan() const {
  std::map<std::string, std::string> found;
  std::uint32_t slot = 0;
  scan_budget all{SIZE_MAX};
  const auto end = state->scan(0, all, [&](std::string_view key, std::string_view value) {
    EXPECT_GE(understudy::state::slot_of(key), slot);
    slot = understudy::state::slot_of(key);
    EXPECT_TRUE(found.emplace(key, value).second) << key << " is there twice";
  });
  EXPECT_EQ(end, 0u);
  return found;
}

void State::expect_equal(const std::map<std::string, std::string>& model) const {
  EXPECT_EQ(state->size(), model.size());
  for (const auto& [key, value] : model) {
    auto got = state->get(key);
    ASSERT_TRUE(got) << key;
    EXPECT_EQ(*got, value);
  }
  EXPECT_EQ(scan(), model);
}

TEST_P(State, IsEmptyWhenNew) {
  EXPECT_EQ(state->size(), 0u);
  EXPECT_FALSE(state->get("x"));
  erase("x");
  expect_equal({});
}

TEST_P(State, ReturnsStoredValues) {
  put("x", "1");
  put("y", "2");
  expect_equal({{"x", "1"}, {"y", "2"}});
}

TEST_P(State, OverwritesAValueWithAValueOfAnySize) {
  for (std::size_t size : {8, 8, 100, 3, 0, 70'000}) {
    put("x", std::string(size, 'v'));
    expect_equal({{"x", std::string(size, 'v')}});
  }
}

TEST_P(State, ErasesOnlyTheGivenKey) {
  put("x", "1");
  put("y", "2");
  erase("x");
  erase("x");
  expect_equal({{"y", "2"}});
}

TEST_P(State, StoresEmptyAndBinaryKeysAndValues) {
  std::string binary("\0\xff\0", 3);
  put("", "");
  put(binary, binary);
  put(std::string(1, '\0'), "zero");
  expect_equal({{"", ""}, {binary, binary}, {std::string(1, '\0'), "zero"}});
}

TEST_P(State, AlignsValuesToWords) {
  for (std::size_t size = 0; size < 100; ++size) {
    put("key" + std::to_string(size), std::string(size, 'v'));
    auto got = state->get("key" + std::to_string(size));
    ASSERT_TRUE(got);
    EXPECT_EQ(reinterpret_cast<std::uintptr_t>(got->data()) % 8, 0u);
  }
}

TEST_P(State, KeepsAViewValidUntilItsRecordChanges) {
  put("x", "unchanged");
  const auto view = state->get("x");
  for (int i = 0; i < 20'000; ++i) put("other" + std::to_string(i), "v");
  for (int i = 0; i < 20'000; ++i) erase("other" + std::to_string(i));
  EXPECT_EQ(*view, "unchanged");
  EXPECT_EQ(*state->get("x"), "unchanged");
}

TEST_P(State, AcceptsAViewOfItsOwnValueAsAKey) {
  put("x", "x");
  const auto own = state->get("x");
  put(*own, "longer than before");
  expect_equal({{"x", "longer than before"}});
}

TEST_P(State, ClearsEverything) {
  for (int i = 0; i < 1000; ++i) put(std::to_string(i), "v");
  clear();
  expect_equal({});
  put("x", "1");
  expect_equal({{"x", "1"}});
}

TEST_P(State, SpreadsKeysOverSlots) {
  std::map<std::uint32_t, int> used;
  for (int i = 0; i < 100'000; ++i) ++used[understudy::state::slot_of("key" + std::to_string(i))];
  EXPECT_GT(used.size(), understudy::state::slot_count * 95 / 100);
  for (const auto& [slot, count] : used) EXPECT_LT(count, 40) << slot;
}

TEST_P(State, AppliesTheChangesOfAnEntryInOrder) {
  put("gone", "before");
  const std::vector<state_change> changes{
      {change_kind::put, "x", "1"},    {change_kind::put, "x", "2"},
      {change_kind::erased, "x", {}},  {change_kind::erased, "never", {}},
      {change_kind::put, "y", "1"},    {change_kind::cleared, {}, {}},
      {change_kind::erased, "y", {}},  {change_kind::put, "gone", "after"},
      {change_kind::put, "gone", "2"}, {change_kind::put, "z", "3"}};
  state->apply(changes, {{77}, {3}});
  EXPECT_EQ(state->applied(), (entry_id{{77}, {3}}));
  expect_equal({{"gone", "2"}, {"z", "3"}});
}

TEST_P(State, AlignsScannedValues) {
  for (std::size_t size = 0; size < 100; ++size)
    put("key" + std::to_string(size), std::string(size, 'v'));
  int seen = 0;
  scan_budget all{SIZE_MAX};
  state->scan(0, all, [&](std::string_view, std::string_view value) {
    EXPECT_EQ(reinterpret_cast<std::uintptr_t>(value.data()) % 8, 0u);
    ++seen;
  });
  EXPECT_EQ(seen, 100);
}

TEST_P(State, ScansIncrementallyWithinTheBudget) {
  constexpr int count = 50'000;
  constexpr std::size_t steps = 1000;
  for (int i = 0; i < count; ++i) put(std::to_string(i), "v");
  std::map<std::string, int, std::less<>> visits;
  std::uint32_t at = 0;
  int chunks = 0;
  do {
    scan_budget budget{steps};
    std::size_t seen = 0;
    const auto from = at;
    at = state->scan(from, budget, [&](std::string_view key, std::string_view) {
      EXPECT_GE(understudy::state::slot_of(key), from);
      ++visits[std::string{key}];
      ++seen;
    });
    EXPECT_TRUE(budget.is_exhausted() || at == 0);
    EXPECT_LE(seen, steps + 30) << "a scan exceeds its budget only to finish a slot";
    ++chunks;
    put("new" + std::to_string(chunks), "v");
  } while (at != 0);
  EXPECT_GE(chunks, count / 1000);
  for (int i = 0; i < count; ++i) EXPECT_EQ(visits[std::to_string(i)], 1) << i;
}

TEST_P(State, ScanStopsAtTheEndOrWhenTheBudgetIsExhausted) {
  scan_budget none{0};
  EXPECT_EQ(state->scan(understudy::state::slot_count, none, [](auto, auto) {}), 0u)
      << "beyond the last";
  for (int i = 0; i < 1000; ++i) put(std::to_string(i), "v");
  int seen = 0;
  scan_budget budget;
  const auto next = state->scan(0, budget, [&](auto, auto) {
    if (++seen == 10) budget.exhaust();
  });
  EXPECT_GT(next, 0u);
  EXPECT_LT(seen, 20);
}

// Freeing many records is slow. The in-memory state therefore returns the cleared records from
// release_cleared(), so that a background thread can free them.
TEST_P(State, DefersFreeingClearedRecords) {
  for (int round = 0; round < 3; ++round) {
    for (int i = 0; i < 20'000; ++i) put(std::to_string(i), "v");
    clear();
    expect_equal({});
    put("x", "1");
    const auto cleared = state->release_cleared();
    EXPECT_EQ(cleared != nullptr, state->persistence() == nullptr);
    EXPECT_EQ(state->release_cleared(), nullptr);
    expect_equal({{"x", "1"}});
  }
}

// The slot of a key must never change, because partitioning on disk and on the wire depends on the
// slot.
TEST_P(State, MapsKeysToFixedSlots) {
  EXPECT_EQ(understudy::state::slot_of(""), 5314u);
  EXPECT_EQ(understudy::state::slot_of("x"), 3345u);
}

TEST_P(State, AgreesWithAMapUnderRandomChanges) {
  std::mt19937_64 random{7};
  std::map<std::string, std::string> model;
  for (int i = 0; i < 200'000; ++i) {
    auto key = "k" + std::to_string(random() % 20'000);
    if (random() % 3 == 0) {
      model.erase(key);
      erase(key);
    } else {
      std::string value(random() % 40, static_cast<char>('a' + random() % 26));
      model[key] = value;
      put(key, value);
    }
  }
  expect_equal(model);
}

TEST_P(State, ScansOneLargeSlotInBoundedChunks) {
  ASSERT_EQ(key_hash(colliding_key(0)), key_hash(colliding_key(1)));
  std::map<std::string, std::string> model{{"", "empty"}, {"x", "other"}};
  for (int i = 0; i < 1000; ++i) model[colliding_key(i)] = std::to_string(i);
  for (const auto& [key, value] : model) put(key, value);
  expect_equal(model);
  std::map<std::string, std::string> seen;
  slot_bookmark bookmark;
  std::uint32_t cursor = 0;
  do {
    scan_budget budget{100, bookmark};
    const auto before = seen.size();
    cursor = state->scan(cursor, budget, [&](std::string_view key, std::string_view value) {
      EXPECT_TRUE(seen.emplace(key, value).second);
    });
    EXPECT_LE(seen.size() - before, 101u);
    if (!bookmark.key.empty()) erase(bookmark.key);  // The scan resumes after a missing key.
  } while (cursor != 0 || bookmark.is_inside(0));
  EXPECT_EQ(seen, model);
}

TEST_P(State, ReadsRangesLikeAMapAlsoThroughAWriteSet) {
  using record_list = std::vector<std::pair<std::string, std::string>>;
  std::mt19937 random{1};
  const auto any_key = [&] {
    return std::string{ordered_key_prefix} + static_cast<char>(random());
  };
  std::map<std::string, std::string> model;
  put("unordered", "");
  for (int round = 0; round < 600; ++round) {
    // Full and nearly empty phases alternate, so that reads meet long runs of erased keys.
    const unsigned puts_in_16 = round / 50 % 2 == 0 ? 8 : 1;
    request_changes changes;
    if (round == 450) changes.clear(), model.clear();
    for (auto count = random() % 40; count-- > 0;)
      if (const auto key = any_key(); random() % 16 < puts_in_16)
        changes.put(key, model[key] = std::to_string(random()));
      else
        changes.erase(key), model.erase(key);

    const key_range range{any_key(), any_key(), round % 2 == 0};
    record_list expected;
    for (const auto& [key, value] : model)
      if (range.from <= key && key < range.to) expected.emplace_back(key, value);
    if (range.is_reverse) std::ranges::reverse(expected);
    const std::size_t count = 1 + random() % 40;
    expected.resize(std::min(expected.size(), count));

    record_list found;
    const auto collect = [&](std::string_view key, const value_loader& load_value) {
      found.emplace_back(key, *load_value());
      return found.size() < count;
    };
    changes.read_range(*state, range, collect);
    ASSERT_EQ(std::exchange(found, {}), expected);
    for (const auto& each : changes.all()) change({each.kind, each.key, each.value});
    state->read_range(range, collect);
    ASSERT_EQ(found, expected);
  }
  EXPECT_EQ(scan().size(), model.size());
}

TEST_P(State, ReadsTheLatestValueOfARangeWhereverItsRecordHasMoved) {
  const auto key = std::string{ordered_key_prefix} + "row";
  const auto read_all = [&] {
    std::vector<std::string> values;
    const auto collect = [&](std::string_view found, const value_loader& load_value) {
      EXPECT_EQ(found, key);
      values.emplace_back(*load_value());
      return true;
    };
    state->read_range(range_of_prefix(std::string{ordered_key_prefix}), collect);
    return values;
  };

  // In memory, a record stays in its block, moves, can be shared, and ends up in a slot's tree.
  char letter = 'a';
  for (const std::size_t size : {8, 8, 100, 70'000, 70'000, 5'000'000, 8, 8}) {
    const std::string value(size, letter);
    ++letter;
    put(key, value);
    EXPECT_TRUE(read_all() == std::vector<std::string>{value}) << size;
  }
  erase(key);
  EXPECT_TRUE(read_all().empty());
  EXPECT_EQ(state->bytes(), 0u);
}

TEST_P(State, ListsEachKeyOnceInPagesAlsoInALargeSlot) {
  std::multiset<std::string> stored;
  for (int i = 0; i < 12'000; ++i)
    put(*stored.insert(colliding_key(i)), ""), put(*stored.insert(std::to_string(i)), "");
  EXPECT_TRUE(listed_state{*state}.list("") == stored);
}

TEST_P(State, ListsAPrefixWithoutVisitingMostRecords) {
  const auto kind = kind_prefix("account");
  for (int i = 10'000; i < 30'000; ++i) put(kind + std::to_string(i), "");
  EXPECT_EQ(listed_state{*state}.list(kind + "2000").size(), 10u);

  listed_state records{*state};
  EXPECT_EQ(records.list(kind + "12345").size(), 1u);
  EXPECT_EQ(records.list(kind_prefix("without entities")).size(), 0u);
  EXPECT_LT(records.visited, 2000u);
  EXPECT_LE(records.scans, 8u);
}

TEST_P(State, KeepsListingQuicklyWhileAscendingKeysArrive) {
  const auto kind = kind_prefix("order");
  const auto put_keys = [&](int first, int end) {
    for (int i = first; i < end; ++i) put(kind + std::to_string(i), "");
  };
  const auto scans_to_list = [&](const std::string& key) {
    listed_state records{*state};
    EXPECT_EQ(records.list(kind + key).size(), 1u);
    return records.scans;
  };
  put_keys(10'000, 30'000);
  listed_state unfinished{*state};
  (void)scan_keys(unfinished, kind, {}, 100);
  put_keys(30'000, 31'200);
  const auto of_build = scans_to_list("12345");
  put_keys(31'200, 32'400);
  EXPECT_LT(scans_to_list("12345"), of_build);

  // The newest keys need a new index, but only once.
  scans_to_list("32000");
  EXPECT_LT(scans_to_list("32000"), of_build);
}

TEST_P(State, ListsAPrefixLikeASetWhileKeysChange) {
  const auto kind = kind_prefix("account");
  std::mt19937 random{1};
  std::set<std::string> model;
  const auto change_keys = [&](int count) {
    for (int i = 0; i < count; ++i) {
      put(*model.insert(kind + std::to_string(random() % 100'000)).first, "");
      const auto erased = kind + std::to_string(random() % 100'000);
      model.erase(erased);
      erase(erased);
    }
  };
  const auto expect_listed = [&](const std::string& prefix) {
    std::multiset<std::string> expected;
    for (const auto& key : model)
      if (key.starts_with(prefix)) expected.insert(key);
    EXPECT_TRUE(listed_state{*state}.list(prefix, /*count_max=*/50) == expected) << prefix;
  };

  // Keys also change between the pages of the listing that builds the index.
  change_keys(5000);
  listed_state records{*state};
  for (std::optional<key_position> next = key_position{}; next; change_keys(20))
    next = scan_keys(records, kind + "1", *next, 1000).next;
  for (int prefix = 10; prefix < 100; ++prefix) {
    change_keys(20);
    expect_listed(kind + std::to_string(prefix));
  }

  // Ascending keys all fall into one zone, until that is full.
  for (int i = 10'000; i < 11'500; ++i) {
    put(*model.insert(kind + "new" + std::to_string(i)).first, "");
    if (i % 300 == 0) expect_listed(kind + "new" + std::to_string(i));
  }
}

}  // namespace understudy::test
