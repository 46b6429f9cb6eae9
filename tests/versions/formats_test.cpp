// What lies on disks and travels between nodes, byte for byte: what these say was written by former
// programs and is read for ever. A new form gets a new format number and a case of its own.
#include "runtime/versions/records.hpp"

#include <gtest/gtest.h>

namespace us::versions {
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
constexpr std::string_view bundle_1 =
    "01000a00000000000000016100d00f00030001780131000179013203016e070001016e040a0a056e6f74657300"
    "0b00000000000000016200040101010360017801330101210179010103016e180101016e03010a000000000000"
    "000a08382062797465732e00010001000210017801340103016e070001016e04040e00";
constexpr std::string_view piece_1 =
    "0100808001020a00000000000000020b0000000000000001ea03000000000000020a0000000000000001610b00"
    "000000000000016202016e002901016e01ea03000000000000010000000000010008382062797465732e010200"
    "0000000000000e010a0178020101ea0300000000000001330002e903000000000000013401016e0b0000000000"
    "000001016e0a00000000000000010a";

std::string bundle_of_all_kinds() {
  const dot a1{{0xa}, 1};
  const dot a2{{0xa}, 2};
  const dot b1{{0xb}, 1};
  const auto merge = [](cells_change made) {
    std::string bytes;
    made.encode(bytes);
    return bytes;
  };
  const auto adds = merge({false, {{"n", false, {}, std::nullopt, cell_change::addition{5, 5}}}});
  const auto adds_more =
      merge({false, {{"n", false, {}, std::nullopt, cell_change::addition{2, 7}}}});
  const auto takes = merge({true, {{"n", true, {{{0xa}, 5}}, "8 bytes."}}});
  vector saw_a1;
  saw_a1.cover(a1);
  std::string bytes;
  bundle_writer to{bytes};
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

records records_of(std::string_view bundle) {
  records all;
  bundle_reader from{bundle};
  entry read;
  for (auto more = from.next(read); more && *more; more = from.next(read)) {
    const auto applied = all.apply(read);
    EXPECT_TRUE(applied && *applied == verdict::applied);
  }
  return all;
}

std::string piece_of(records&& all) {
  std::string piece;
  walk_budget budget{1 << 20};
  EXPECT_EQ(all.copy(0, 1 << 20, budget, piece), 0u);
  return piece;
}

void expect_them(const records& all) {
  EXPECT_EQ(all.size(), 2u);
  const auto x = all.all("x");
  ASSERT_EQ(x.size(), 2u);
  EXPECT_EQ(x[0].value + x[1].value, "34");
  const auto n = all.parts("n");
  ASSERT_EQ(n.all().size(), 1u);
  EXPECT_EQ(n.all()[0].versions.at(0).value, "8 bytes.");
  EXPECT_EQ(n.all()[0].shares.at(0).counts(), 2);
}

TEST(Formats, ABundleIsWrittenAndReadAsEver) {
  EXPECT_EQ(hex(bundle_of_all_kinds()), bundle_1);
  expect_them(records_of(unhex(bundle_1)));
}

TEST(Formats, APieceOfASnapshotIsWrittenAndReadAsEver) {
  EXPECT_EQ(hex(piece_of(records_of(unhex(bundle_1)))), piece_1);
  records fresh;
  ASSERT_TRUE(fresh.merge(unhex(piece_1)));
  ASSERT_TRUE(fresh.settled());
  expect_them(fresh);
}

/// The same records, after a landmark and one more entry that goes by it.
constexpr std::string_view bundle_2 =
    "02000b00000000000000016201010202d60f000101017900";
constexpr std::string_view piece_2 =
    "0200808001020a00000000000000020b0000000000000002ea03000000000000020a0000000000000001610b00"
    "000000000000016202016e002901016e01ea03000000000000010000000000010008382062797465732e010200"
    "0000000000000e010a0178020101ea0300000000000001330002e903000000000000013401016e0b0000000000"
    "000001016e0a00000000000000010a010b000000000000000201020a00000000000000020b0000000000000002";

entry after(const records& all, std::uint64_t number, change made) {
  return {{{0xb}, number}, {1000 + number}, "b", all.applied(), {made}, {}};
}

records with_landmark() {
  auto all = records_of(unhex(bundle_1));
  EXPECT_TRUE(all.apply(after(all, 2, {change_kind::landmark, {}, {}, {}})));
  return all;
}

TEST(Formats, NotesAsDifferencesAreWrittenAsEver) {
  std::string bundle;
  bundle_writer to{bundle, notes_form::difference};
  entry next{{{0xa}, 1}, {1}, "a", {}, {}, "the same1"};
  to.add(next);
  next.seen.cover(next.id);
  next.id.number = 2;
  next.notes = "the same2";
  to.add(next);
  EXPECT_EQ(hex(bundle),
            "03000a000000000000000161000002000009037468652073616d653100000000000000"
            "010000000009023200000000000000");
}

TEST(Formats, EntriesThatGoByALandmarkAreWrittenAndReadAsEver) {
  auto all = with_landmark();
  const auto next = after(all, 3, {change_kind::erase, "y", {}, {}});
  std::string bundle;
  bundle_writer{bundle}.add(next);
  EXPECT_EQ(hex(bundle), bundle_2);
  EXPECT_EQ(hex(piece_of(with_landmark())), piece_2);
  records fresh;
  ASSERT_TRUE(fresh.merge(unhex(piece_2)));
  expect_them(fresh);
  const auto bytes = unhex(bundle_2);
  entry read;
  ASSERT_TRUE(*bundle_reader{bytes}.next(read));
  EXPECT_EQ(*records{}.apply(read), verdict::early) << "its landmark is not known";
  ASSERT_TRUE((*bundle_reader{bytes, fresh.landmarks()}.next(read)));
  EXPECT_EQ(read.seen, all.applied());
  EXPECT_EQ(*fresh.apply(read), verdict::applied);
}

}  // namespace
}  // namespace us::versions
