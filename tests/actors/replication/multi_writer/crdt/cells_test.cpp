// Unit tests for cells, the independently merged parts of a CRDT record: observed-reset counters
// and the binary encoding.
#include "actors/replication/multi_writer/crdt/cells.hpp"

#include <gtest/gtest.h>

#include <random>

namespace understudy::crdt {
namespace {

const origin_id cells_a{7};
const origin_id cells_b{9};

/// Converts a tag to a dot. In these tests, a tag holds the origin in the upper 32 bits and the
/// entry number in the lower 32 bits.
dot cells_id(std::uint64_t tag) {
  return {{tag >> 32}, tag & 0xffffffffu};
}
std::uint64_t cells_tag(const dot& id) {
  return id.origin.value << 32 | id.number;
}

entry cells_entry(dot id, version_vector seen = {}) {
  seen.advance_to({id.origin, id.number - 1});
  return {id, {id.number}, "n", std::move(seen), {}, {}};
}

cell_delta sample_cell_delta() {
  return {true,
          {{"a", true, {{cells_a, -5}, {cells_b, 1'000'000}}},
           {"b", true, {}, "value"},
           {"c", false, {}, std::nullopt, cell_change::counter_increment{-1, 41}},
           {"d",
            false,
            {{cells_b, 3}},
            std::nullopt,
            cell_change::counter_increment{1, 2, 3, 4},
            {{cells_a, {2, 5, -7}}}}}};
}

TEST(Cells, InsertManyCellsBeforeAndBetweenExistingCells) {
  std::vector<std::string> ids;
  for (int i = 0; i < 400'000; ++i) ids.push_back(std::to_string(1'000'000 + i));
  cell_map all;
  // One insertion at a time would move 40 billion cells.
  for (const std::uint64_t number : {1u, 2u}) {
    cell_delta delta;
    for (std::size_t i = 0; i < ids.size(); ++i)
      if ((i > 200'000 && i % 100 != 0) == (number == 1))
        delta.changes.push_back({ids[i], true, {}, "v"});
    all.apply(delta, cells_entry({cells_a, number}), cells_tag({cells_a, number}), cells_id);
  }
  EXPECT_TRUE(std::ranges::equal(ids_of(all.items()), ids));
}

TEST(Cells, CounterResetKeepsConcurrentIncrements) {
  cell_map all;
  const auto add = [&](dot id, std::int64_t amount, std::int64_t sum) {
    cell_delta delta{false,
                     {{"n", false, {}, std::nullopt, cell_change::counter_increment{amount, sum}}}};
    all.apply(delta, cells_entry(id), cells_tag(id), cells_id);
  };
  add({cells_a, 1}, 10, 10);
  add({cells_b, 1}, 3, 3);
  const auto seen = all;  // the state that the resetting replica observed
  const auto reset_delta = seen.make_reset_delta(cells_id);
  add({cells_a, 2}, 5, 15);
  version_vector reset_context;
  reset_context.advance_to({cells_a, 1});
  reset_context.advance_to({cells_b, 1});
  const dot reset{{11}, 1};
  all.apply(reset_delta, cells_entry(reset, reset_context), cells_tag(reset), cells_id);
  ASSERT_EQ(all.items().size(), 1u);
  ASSERT_EQ(all.find("n")->contributions.size(), 1u);
  EXPECT_EQ(all.find("n")->contributions[0].net_value(), 5);
}

/// Checks that `bytes` round-trips, that every truncation is rejected, and that random corruption
/// does not crash the decoder. Each input has an exactly sized buffer, so that a sanitizer detects
/// reads past the end.
template <class T>
void expect_safe_decoding(const std::string& bytes) {
  ASSERT_TRUE(T::decode(bytes));
  std::string again;
  T::decode(bytes)->encode(again);
  EXPECT_EQ(again, bytes);
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    const std::vector<char> part{bytes.begin(), bytes.begin() + static_cast<std::ptrdiff_t>(size)};
    EXPECT_FALSE(T::decode({part.data(), part.size()})) << size;
  }
  std::mt19937_64 random{1};
  for (int run = 0; run < 100000; ++run) {
    std::vector<char> damaged{bytes.begin(), bytes.end()};
    for (auto times = random() % 4 + 1; times-- > 0;)
      damaged[random() % damaged.size()] = static_cast<char>(random());
    if (const auto read = T::decode({damaged.data(), damaged.size()})) {
      std::string unused;
      read->encode(unused);
    }
  }
}

TEST(Cells, EncodingRoundTripsAndRejectsMalformedInput) {
  std::string change;
  sample_cell_delta().encode(change);
  expect_safe_decoding<cell_delta>(change);
  cell_map all;
  all.apply(sample_cell_delta(), cells_entry({cells_a, 3}), cells_tag({cells_a, 3}), cells_id);
  std::string bytes;
  all.encode(bytes);
  expect_safe_decoding<cell_map>(bytes);
}

}  // namespace
}  // namespace understudy::crdt
