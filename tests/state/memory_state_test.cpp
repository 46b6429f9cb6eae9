// Runs the state contract tests for the in-memory state, and tests the state's hash table.
#include "runtime/storage/state/memory_state.hpp"
#include "runtime/storage/state/slot_table.hpp"
#include "tests/state/state_contract.hpp"

namespace understudy::test {
namespace {

INSTANTIATE_TEST_SUITE_P(InMemory, State,
                         testing::Values(state_kind{"MemoryState", make_memory_state}),
                         [](const auto& about) { return about.param.name; });

// All keys go into one table, so that probe sequences wrap around the end of the table.
TEST(SlotTable, FindsEveryKeyAfterErasingHalf) {
  record_heap heap;
  slot_table table;
  auto name = [](int i) { return "key" + std::to_string(i); };
  for (int i = 0; i < 5000; ++i) EXPECT_TRUE(table.put(heap, name(i), key_hash(name(i)), "v"));
  for (int i = 0; i < 5000; i += 2) EXPECT_TRUE(table.erase(name(i), key_hash(name(i))));
  for (int i = 0; i < 5000; ++i)
    EXPECT_EQ(table.find(name(i), key_hash(name(i))) != nullptr, i % 2 == 1) << i;
  int seen = 0;
  table.for_each([&](const slot_table::entry&) { ++seen; });
  EXPECT_EQ(seen, 2500);
}

}  // namespace
}  // namespace understudy::test
