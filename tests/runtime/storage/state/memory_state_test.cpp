// Runs the state contract tests for the in-memory state, and tests the state's hash table.
#include "runtime/live/posix/live_random.hpp"
#include "runtime/storage/state/memory_state.hpp"
#include "runtime/storage/state/records_digest.hpp"
#include "runtime/storage/state/slot_table.hpp"
#include "tests/runtime/storage/state/state_contract.hpp"
#include "tests/support/colliding_keys.hpp"

#include <thread>

namespace understudy::test {
namespace {

INSTANTIATE_TEST_SUITE_P(InMemory, State,
                         testing::Values(state_kind{"MemoryState", make_memory_state}),
                         [](const auto& about) { return about.param.name; });

// All keys go into one table, so that probe sequences wrap around the end of the table.
TEST(SlotTable, FindsEveryKeyAfterErasingHalf) {
  record_heap heap;
  slot_table table;
  const keyed_hash secret;
  const auto name = [](int i) { return "key" + std::to_string(i); };
  const auto hash = [&](int i) { return table_hash(secret, key_hash(name(i))); };
  for (int i = 0; i < 3500; ++i)
    EXPECT_EQ(table.put(heap, secret, hash(i), {name(i), "v"}), slot_table::put_result::inserted);
  for (int i = 0; i < 3500; i += 2) EXPECT_TRUE(table.erase(secret, hash(i), name(i)));
  for (int i = 0; i < 3500; ++i)
    EXPECT_EQ(table.find(name(i), hash(i)) != nullptr, i % 2 == 1) << i;
  int seen = 0;
  table.for_each([&](const auto&) { ++seen; });
  EXPECT_EQ(seen, 1750);
}

TEST(MemoryState, ASharedRecordOutlastsItsChangesAndTheState) {
  const auto before = record_memory_bytes();
  for (const std::size_t size : {16u << 10, 64u << 10, 1u << 20}) {
    auto records = make_memory_state();
    std::vector<pinned_bytes> versions;
    for (const char letter : {'a', 'b', 'c'}) {
      const std::string value(size, letter);
      const state_change change{change_kind::put, "k", value};
      records->apply({&change, 1}, {});
      ASSERT_TRUE(records->get("k").can_share());
      versions.push_back(records->get("k").share());
    }
    records.reset();
    std::thread{[&] {
      for (char letter = 'a'; const auto& each : versions)
        EXPECT_TRUE(each.bytes == std::string(size, letter++));
      versions.clear();
    }}.join();
  }
  EXPECT_EQ(record_memory_bytes(), before);
}

TEST(MemoryState, MovesASlotWithEqualHashesOrManyBytesToATree) {
  const auto records = make_memory_state();
  const auto apply = [&](const state_change& change) { records->apply({&change, 1}, {}); };
  apply({change_kind::put, colliding_key(0), "first"});
  const auto first = records->get(colliding_key(0));
  EXPECT_EQ(large_slot_bytes(*records, colliding_key(0)), 0u);
  for (int i = 1; i < 20; ++i) apply({change_kind::put, colliding_key(i), "v"});
  EXPECT_GT(large_slot_bytes(*records, colliding_key(0)), 0u);
  EXPECT_EQ(records->get(colliding_key(0))->data(), first->data()) << "records do not move";
  for (int i = 0; i < 20; ++i) apply({change_kind::erased, colliding_key(i), {}});
  EXPECT_EQ(large_slot_bytes(*records, colliding_key(0)), 0u);
  apply({change_kind::put, "x", "small"});
  apply({change_kind::put, "x", std::string(slot_table::bytes_max, 'v')});
  EXPECT_GT(large_slot_bytes(*records, "x"), slot_table::bytes_max);
  EXPECT_EQ(records->size(), 1u);
}

// The expected values are those of hash() in Python 3.11 with PYTHONHASHSEED=0.
TEST(KeyedHash, IsSipHash13) {
  EXPECT_EQ(siphash(0, 0, "abc"), 13851880170939887858u);
  EXPECT_EQ(siphash(0, 0, "0123456789abcdefg"), 3684970308279301995u);
}

TEST(KeyedHash, TakesItsSecretFromTheRandomPortAndKeepsIt) {
  const keyed_hash earlier;
  const auto hash = earlier("key");
  live_random random;
  seed_keyed_hash(random);
  EXPECT_EQ(earlier("key"), hash);
  EXPECT_NE(keyed_hash{}("key"), hash);
  EXPECT_NE(table_hash({}, 1), table_hash(earlier, 1));
}

TEST(RecordsDigest, SeparatesValuesWithEqualPublicHashes) {
  const auto digest_of = [](std::string_view value) {
    records_digest digest;
    digest.add("", value);
    return digest.value();
  };
  EXPECT_NE(digest_of(colliding_key(0)), digest_of(colliding_key(1)));
  EXPECT_EQ(digest_of(colliding_key(0)), digest_of(colliding_key(0)));
}

}  // namespace
}  // namespace understudy::test
