#include "runtime/crdt/cells.hpp"

#include <gtest/gtest.h>

#include <random>

namespace understudy::crdt {
namespace {

const origin_id cells_a{7};
const origin_id cells_b{9};

/// Tags here are numbers of entries, with the origin's value in the upper half.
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

cell_delta some_change() {
  return {true,
          {{"a", true, {{cells_a, -5}, {cells_b, 1'000'000}}},
           {"b", true, {}, "value"},
           {"c", false, {}, std::nullopt, cell_change::counter_increment{-1, 41}}}};
}

TEST(Cells, AdditionsStayUnlessTheyWereSeen) {
  cell_map all;
  const auto add = [&](dot id, std::int64_t amount, std::int64_t sum) {
    cell_delta made{false,
                    {{"n", false, {}, std::nullopt, cell_change::counter_increment{amount, sum}}}};
    all.apply(made, cells_entry(id), cells_tag(id), cells_id);
  };
  add({cells_a, 1}, 10, 10);
  add({cells_b, 1}, 3, 3);
  const auto seen = all;  // where it is reset
  const auto taken = seen.make_reset_delta(cells_id);
  add({cells_a, 2}, 5, 15);
  version_vector saw;
  saw.advance_to({cells_a, 1});
  saw.advance_to({cells_b, 1});
  const dot reset{{11}, 1};
  all.apply(taken, cells_entry(reset, saw), cells_tag(reset), cells_id);
  ASSERT_EQ(all.items().size(), 1u);
  ASSERT_EQ(all.find("n")->contributions.size(), 1u);
  EXPECT_EQ(all.find("n")->contributions[0].net_value(), 5);
}

/// Decodes copies of just their size, so that a sanitizer sees who reads beyond them.
template <class T>
void expect_no_harm(const std::string& bytes) {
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

TEST(Cells, AreReadBackAndRefusedWhenMalformed) {
  std::string change;
  some_change().encode(change);
  expect_no_harm<cell_delta>(change);
  cell_map all;
  all.apply(some_change(), cells_entry({cells_a, 3}), cells_tag({cells_a, 3}), cells_id);
  std::string bytes;
  all.encode(bytes);
  expect_no_harm<cell_map>(bytes);
}

}  // namespace
}  // namespace understudy::crdt
