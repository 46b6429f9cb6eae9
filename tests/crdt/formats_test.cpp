// Golden samples of the current encodings, byte for byte. Bundles and snapshot chunks are stored on
// disk and sent between nodes, so a change of these bytes needs a new format version.
#include "runtime/crdt/records.hpp"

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

/// Two leaders; x has two versions, y was erased, n is a counter that one of them took.
constexpr std::string_view plain_bundle =
    "01000a0000000000000001610000d00f00030001780131000179013203016e070001016e040a0a05016e6f7465"
    "73000000000b0000000000000001620000040101010360017801330101210179010103016e180101016e03010a"
    "000000000000000a08382062797465732e0000010001000210017801340103016e070001016e04040e0000";
constexpr std::string_view plain_piece =
    "0100808001020a00000000000000020b0000000000000001ea03000000000000020a0000000000000001610b00"
    "000000000000016202016e002901016e01ea03000000000000010000000000010008382062797465732e010200"
    "0000000000000e010a0178020101ea0300000000000001330002e903000000000000013401016e0b0000000000"
    "000001016e0a00000000000000010a00";

std::string bundle_of_all_kinds() {
  const dot a1{{0xa}, 1};
  const dot a2{{0xa}, 2};
  const dot b1{{0xb}, 1};
  const auto merge = [](cell_delta made) {
    std::string bytes;
    made.encode(bytes);
    return bytes;
  };
  const auto adds =
      merge({false, {{"n", false, {}, std::nullopt, cell_change::counter_increment{5, 5}}}});
  const auto adds_more =
      merge({false, {{"n", false, {}, std::nullopt, cell_change::counter_increment{2, 7}}}});
  const auto takes = merge({true, {{"n", true, {{{0xa}, 5}}, "8 bytes."}}});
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
           {change_kind::merge, "n", takes, {}}},
          {}});
  to.add({a2,
          {1001},
          "a",
          saw_a1,
          {{change_kind::put, "x", "4", a1}, {change_kind::merge, "n", adds_more, {}}},
          {}});
  return bytes;
}

record_store records_of(std::string_view bundle) {
  record_store all;
  entry_batch_reader from{bundle};
  entry read;
  for (auto more = from.next(read); more && *more; more = from.next(read)) {
    const auto applied = all.apply(read);
    EXPECT_TRUE(applied && *applied == apply_outcome::applied);
  }
  return all;
}

std::string piece_of(record_store&& all) {
  std::string piece;
  scan_budget budget{1 << 20};
  EXPECT_EQ(all.write_chunk(0, 1 << 20, budget, piece), 0u);
  return piece;
}

void expect_them(const record_store& all) {
  EXPECT_EQ(all.size(), 2u);
  const auto x = all.siblings_of("x");
  ASSERT_EQ(x.size(), 2u);
  EXPECT_EQ(x[0].value + x[1].value, "34");
  const auto n = all.cells_of("n");
  ASSERT_EQ(n.items().size(), 1u);
  EXPECT_EQ(n.items()[0].siblings.at(0).value, "8 bytes.");
  EXPECT_EQ(n.items()[0].contributions.at(0).net_value(), 2);
}

TEST(Formats, ABundleMatchesItsGoldenSample) {
  EXPECT_EQ(hex(bundle_of_all_kinds()), plain_bundle);
  expect_them(records_of(unhex(plain_bundle)));
}

TEST(Formats, APieceOfASnapshotMatchesItsGoldenSample) {
  EXPECT_EQ(hex(piece_of(records_of(unhex(plain_bundle)))), plain_piece);
  record_store fresh;
  ASSERT_TRUE(fresh.merge_chunk(unhex(plain_piece)));
  ASSERT_TRUE(fresh.is_consistent());
  expect_them(fresh);
}

/// The same records, after a landmark and one more entry that goes by it.
constexpr std::string_view landmark_bundle = "01000b00000000000000016201010202d60f00010101790000";
constexpr std::string_view landmark_piece =
    "0100808001020a00000000000000020b0000000000000002ea03000000000000020a0000000000000001610b00"
    "000000000000016202016e002901016e01ea03000000000000010000000000010008382062797465732e010200"
    "0000000000000e010a0178020101ea0300000000000001330002e903000000000000013401016e0b0000000000"
    "000001016e0a00000000000000010a010b000000000000000201020a00000000000000020b0000000000000002";

entry after(const record_store& all, std::uint64_t number, change made) {
  return {{{0xb}, number}, {1000 + number}, "b", all.applied(), {made}, {}};
}

record_store with_landmark() {
  auto all = records_of(unhex(plain_bundle));
  EXPECT_TRUE(all.apply(after(all, 2, {change_kind::base_vector, {}, {}, {}})));
  return all;
}

TEST(Formats, NotesAsDifferencesMatchTheirGoldenSample) {
  std::string bundle;
  entry_batch_writer to{bundle};
  entry next{{{0xa}, 1}, {1}, "a", {}, {}, "the same1"};
  to.add(next);
  next.context.advance_to(next.id);
  next.id.number = 2;
  next.metadata = "the same2";
  to.add(next);
  EXPECT_EQ(hex(bundle),
            "01000a000000000000000161000002000009037468652073616d653100000000000000"
            "010000000009023200000000000000");
}

TEST(Formats, EntriesThatGoByALandmarkMatchTheirGoldenSample) {
  auto all = with_landmark();
  const auto next = after(all, 3, {change_kind::erase, "y", {}, {}});
  std::string bundle;
  entry_batch_writer{bundle}.add(next);
  EXPECT_EQ(hex(bundle), landmark_bundle);
  EXPECT_EQ(hex(piece_of(with_landmark())), landmark_piece);
  record_store fresh;
  ASSERT_TRUE(fresh.merge_chunk(unhex(landmark_piece)));
  expect_them(fresh);
  const auto bytes = unhex(landmark_bundle);
  entry read;
  ASSERT_TRUE(*entry_batch_reader{bytes}.next(read));
  EXPECT_EQ(*record_store{}.apply(read), apply_outcome::missing_dependencies)
      << "its landmark is not known";
  ASSERT_TRUE((*entry_batch_reader{bytes, fresh.bases()}.next(read)));
  EXPECT_EQ(read.context, all.applied());
  EXPECT_EQ(*fresh.apply(read), apply_outcome::applied);
}

}  // namespace
}  // namespace understudy::crdt
