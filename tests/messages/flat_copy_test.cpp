// Unit tests for finding contiguous Cap'n Proto structs, and copying them as one block of bytes.
#include "messages/flat_copy.hpp"
#include "tests/messages/frame_samples.hpp"

#include <gtest/gtest.h>

#include <random>
#include <vector>

#include "tests/messages/evolution_new.capnp.h"

namespace understudy::test {
namespace {

void fill_in_order(later::Order::Builder order) {
  order.setQuantity(3);
  order.setItem("tea");
  for (auto line : order.initLines(2)) {
    line.setText("black and strong");
    line.setOrigin("Assam");
  }
  order.initNotes(3).set(1, "fragile");
}

/// Returns the flat copy of the frame's body after checking that the copy equals the body. Returns
/// an empty string if the body is not contiguous.
std::string checked_copy(const frame& f) {
  opened_frame opened{f};
  const auto body = opened.body<capnp::AnyStruct>();
  std::string copy;
  if (!flat_copy(body, copy)) return copy;
  capnp::FlatArrayMessageReader reader{
      kj::arrayPtr(reinterpret_cast<const capnp::word*>(copy.data()), copy.size() / 8)};
  EXPECT_TRUE(reader.getRoot<capnp::AnyStruct>() == body);
  return copy;
}

TEST(FlatCopy, MatchesTheCapnProtoCopyByteForByte) {
  capnp::MallocMessageBuilder alone;
  fill_in_order(alone.initRoot<later::Order>());
  const auto words = capnp::messageToFlatArray(alone);
  EXPECT_EQ(checked_copy(make_frame<later::Order>(sample_envelope(), fill_in_order)),
            text_of(words.asBytes()));
}

TEST(FlatCopy, RejectsANonContiguousBody) {
  const auto with_hole = make_frame<later::Order>(sample_envelope(), [](auto order) {
    order.setItem("tea");
    order.setItem("coffee");
  });
  EXPECT_EQ(checked_copy(with_hole), "");
  EXPECT_EQ(checked_copy(make_frame<later::Order>(sample_envelope(), fill_in_order, 8)), "")
      << "several segments";
}

TEST(FlatCopy, CopiesCorruptFramesCorrectlyOrRejectsThem) {
  const auto intact = make_frame<later::Order>(sample_envelope(), fill_in_order);
  std::mt19937_64 random{1};
  int copied = 0;
  for (int run = 0; run < 20'000; ++run) {
    bytes damaged{intact.payload().begin(), intact.payload().end()};
    // Leave the envelope intact, so that the body remains a struct.
    constexpr std::size_t head = 80;
    for (int i = 0; i < 2; ++i)
      damaged[head + random() % (damaged.size() - head)] ^= std::byte{1} << random() % 8;
    frame f;
    if (frame::decode(damaged, {}, f) == frame_error::none && !checked_copy(f).empty()) ++copied;
  }
  EXPECT_GT(copied, 1000);
}

TEST(FlatSegment, HasNoHoleAndNoPointerBeyondItsEnd) {
  capnp::MallocMessageBuilder message;
  auto order = message.initRoot<later::Order>();
  fill_in_order(order);
  const auto whole = message.getSegmentsForOutput()[0];
  EXPECT_TRUE(is_flat_segment(whole));
  for (std::size_t size = 0; size < whole.size(); ++size) {
    // A sanitizer notices a read beyond the copy.
    const auto start = whole.slice(0, size).asBytes();
    const std::vector<kj::byte> part(start.begin(), start.end());
    EXPECT_FALSE(is_flat_segment({reinterpret_cast<const capnp::word*>(part.data()), size}))
        << size;
  }

  (void)order.disownNotes();
  EXPECT_FALSE(is_flat_segment(message.getSegmentsForOutput()[0]));
}

TEST(FlatCopy, ShowsEachTextOfAContiguousListToThePredicate) {
  capnp::MallocMessageBuilder message;
  auto order = message.initRoot<later::Order>();
  fill_in_order(order);
  const auto lines =
      capnp::AnyList::Reader{order.asReader().getLines()}.as<capnp::List<capnp::AnyStruct>>();
  const auto accept_all = [](std::string_view) { return true; };
  EXPECT_TRUE(is_flat_list_of(lines, accept_all));
  EXPECT_FALSE(
      is_flat_list_of(lines, [](std::string_view text) { return !text.starts_with("Assam"); }));
  order.getLines()[0].setText("green");
  EXPECT_FALSE(is_flat_list_of(lines, accept_all)) << "the new text lies behind the others";
}

}  // namespace
}  // namespace understudy::test
