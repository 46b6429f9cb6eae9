// Golden samples of the current CRDT encodings, byte for byte. Entry batches and snapshot chunks
// are stored on disk and sent between nodes, so a change of these bytes needs a new format version.
#include "actors/replication/multi_writer/crdt/records.hpp"

#include <gtest/gtest.h>

namespace understudy::crdt {
namespace {

std::string hex(std::string_view bytes) {
  constexpr std::string_view digits = "0123456789abcdef";
  std::string text;
  for (const char each : bytes) {
    text += digits[static_cast<unsigned char>(each) >> 4];
    text += digits[static_cast<unsigned char>(each) & 15];
  }
  return text;
}

std::string unhex(std::string_view text) {
  std::string bytes;
  for (std::size_t at = 0; at < text.size(); at += 2)
    bytes += static_cast<char>(std::stoi(std::string{text.substr(at, 2)}, nullptr, 16));
  return bytes;
}

/// Entries from two leaders. Afterwards, x has two siblings, y is erased, and n is a counter that
/// leader b has reset.
constexpr std::string_view golden_batch =
    "01000a0000000000000001610000d00f00030001780131000179013203016e070001016e040a0a05016e6f7465"
    "73000000000b0000000000000001620000040101010360017801330101210179010103016e180101016e03010a"
    "000000000000000a08382062797465732e0000010001000210017801340103016e070001016e04040e0000";
constexpr std::string_view golden_chunk =
    "0100808001020a00000000000000020b0000000000000001ea03000000000000020a0000000000000001610b00"
    "000000000000016202016e002c01016e01ea03000000000000010000000000010008382062797465732e010200"
    "0000000000000e010a0000000178020101ea0300000000000001330002e903000000000000013401016e0b00000000"
    "00"
    "000001016e0a00000000000000010a00";

std::string batch_of_all_kinds() {
  const dot a1{{0xa}, 1};
  const dot a2{{0xa}, 2};
  const dot b1{{0xb}, 1};
  const auto merge = [](cell_delta modification) {
    std::string bytes;
    modification.encode(bytes);
    return bytes;
  };
  const auto adds =
      merge({false, {{"n", false, {}, std::nullopt, cell_change::counter_increment{5, 5}}}});
  const auto adds_more =
      merge({false, {{"n", false, {}, std::nullopt, cell_change::counter_increment{2, 7}}}});
  const auto resets = merge({true, {{"n", true, {{{0xa}, 5}}, "8 bytes."}}});
  version_vector saw_a1;
  saw_a1.advance_to(a1);
  std::string bytes;
  entry_batch_writer to{bytes};
  to.add({a1,
          {1000},
          "a",
          {},
          {{change_kind::put, "x", "1", {}},
           {change_kind::put, "y", "2", {}},
           {change_kind::merge, "n", adds, {}}},
          "notes"});
  to.add({b1,
          {1002},
          "b",
          saw_a1,
          {{change_kind::put, "x", "3", a1, true},
           {change_kind::erase, "y", {}, a1},
           {change_kind::merge, "n", resets, {}}},
          {}});
  to.add({a2,
          {1001},
          "a",
          saw_a1,
          {{change_kind::put, "x", "4", a1}, {change_kind::merge, "n", adds_more, {}}},
          {}});
  return bytes;
}

record_store records_of(std::string_view batch) {
  record_store all;
  entry_batch_reader from{batch};
  entry read;
  for (auto more = from.next(read); more && *more; more = from.next(read)) {
    const auto applied = all.apply(read);
    EXPECT_TRUE(applied && *applied == apply_outcome::applied);
  }
  return all;
}

std::string snapshot_chunk_of(record_store&& all) {
  std::string chunk;
  scan_budget budget{1 << 20};
  EXPECT_EQ(all.write_chunk(0, 1 << 20, budget, chunk), 0u);
  return chunk;
}

void expect_golden_records(const record_store& all) {
  EXPECT_EQ(all.size(), 2u);
  const auto x = all.siblings_of("x");
  ASSERT_EQ(x.size(), 2u);
  EXPECT_EQ(x[0].value + x[1].value, "34");
  const auto n = all.cells_of("n");
  ASSERT_EQ(n.items().size(), 1u);
  EXPECT_EQ(n.items()[0].siblings.at(0).value, "8 bytes.");
  EXPECT_EQ(n.items()[0].contributions.at(0).net_value(), 2);
}

TEST(Formats, EntryBatchMatchesItsGoldenSample) {
  EXPECT_EQ(hex(batch_of_all_kinds()), golden_batch);
  expect_golden_records(records_of(unhex(golden_batch)));
}

TEST(Formats, SnapshotChunkMatchesItsGoldenSample) {
  EXPECT_EQ(hex(snapshot_chunk_of(records_of(unhex(golden_batch)))), golden_chunk);
  record_store fresh;
  ASSERT_TRUE(fresh.merge_chunk(unhex(golden_chunk)));
  ASSERT_TRUE(fresh.is_consistent());
  expect_golden_records(fresh);
}

/// The same records with a base vector. The batch holds one further entry, whose context is encoded
/// relative to the base vector.
constexpr std::string_view golden_base_vector_batch =
    "01000b00000000000000016201010202d60f00010101790000";
constexpr std::string_view golden_base_vector_chunk =
    "0100808001020a00000000000000020b0000000000000002ea03000000000000020a0000000000000001610b00"
    "000000000000016202016e002c01016e01ea03000000000000010000000000010008382062797465732e010200"
    "0000000000000e010a0000000178020101ea0300000000000001330002e903000000000000013401016e0b00000000"
    "00"
    "000001016e0a00000000000000010a010b000000000000000201020a00000000000000020b0000000000000002";

entry next_entry_of_b(const record_store& all, std::uint64_t number, change modification) {
  return {{{0xb}, number}, {1000 + number}, "b", all.applied(), {modification}, {}};
}

record_store store_with_base_vector() {
  auto all = records_of(unhex(golden_batch));
  EXPECT_TRUE(all.apply(next_entry_of_b(all, 2, {change_kind::base_vector, {}, {}, {}})));
  return all;
}

TEST(Formats, DeltaEncodedMetadataMatchesItsGoldenSample) {
  std::string batch;
  entry_batch_writer to{batch};
  entry next{{{0xa}, 1}, {1}, "a", {}, {}, "the same1"};
  to.add(next);
  next.context.advance_to(next.id);
  next.id.number = 2;
  next.metadata = "the same2";
  to.add(next);
  EXPECT_EQ(hex(batch),
            "01000a000000000000000161000002000009037468652073616d653100000000000000"
            "010000000009023200000000000000");
}

TEST(Formats, EntriesRelativeToABaseVectorMatchTheirGoldenSample) {
  auto all = store_with_base_vector();
  const auto next = next_entry_of_b(all, 3, {change_kind::erase, "y", {}, {}});
  std::string batch;
  entry_batch_writer{batch}.add(next);
  EXPECT_EQ(hex(batch), golden_base_vector_batch);
  EXPECT_EQ(hex(snapshot_chunk_of(store_with_base_vector())), golden_base_vector_chunk);
  record_store fresh;
  ASSERT_TRUE(fresh.merge_chunk(unhex(golden_base_vector_chunk)));
  expect_golden_records(fresh);
  const auto bytes = unhex(golden_base_vector_batch);
  entry read;
  ASSERT_TRUE(*entry_batch_reader{bytes}.next(read));
  EXPECT_EQ(*record_store{}.apply(read), apply_outcome::missing_dependencies)
      << "the entry's base vector is unknown";
  ASSERT_TRUE((*entry_batch_reader{bytes, fresh.bases()}.next(read)));
  EXPECT_EQ(read.context, all.applied());
  EXPECT_EQ(*fresh.apply(read), apply_outcome::applied);
}

}  // namespace
}  // namespace understudy::crdt
