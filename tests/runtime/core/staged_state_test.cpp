// Unit tests for editing a state: how often it is copied, and what of it is stored.
#include "runtime/core/calls/invocation.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstring>
#include <functional>
#include <optional>
#include <string>

#include "tests/messages/evolution_new.capnp.h"

namespace understudy::test {
namespace {

class LargeState : public testing::Test {
 protected:
  ~LargeState() noexcept override = default;

  static constexpr unsigned line_count = 1000;

  LargeState() {
    small_message_builder message;
    auto order = message.initRoot<later::Order>();
    order.setItem("secret");
    for (auto line : order.initLines(line_count)) line.setText("black and strong");
    stored = to_bytes(message);
  }

  /// Edits `stored` as a handler would. Returns true if the edited memory itself has been stored.
  bool edit(const std::function<void(later::Order::Builder)>& change) {
    detail::staged_state state;
    state.load(stored);
    auto order = state.edit().getAs<later::Order>();
    change(order);
    const void* edited_at = capnp::AnyStruct::Reader{order.asReader()}.getDataSection().begin();
    stored = state.take_edited_bytes().value();
    return edited_at == stored.data() + 2 * sizeof(capnp::word);
  }
  /// Returns the stored state, which is valid until the next edit or read.
  later::Order::Reader read() { return reader_.emplace(as_words(stored)).getRoot<later::Order>(); }

  std::string stored;

 private:
  std::optional<capnp::FlatArrayMessageReader> reader_;
};

TEST_F(LargeState, IsStoredWhereItWasEdited) {
  const auto size = stored.size();
  EXPECT_TRUE(edit([](auto order) { order.getLines()[7].setWeight(3); }));
  EXPECT_EQ(stored.size(), size);

  // Each new text leaves a hole, which the next edit closes.
  for (unsigned i = 0; i < 20; ++i)
    EXPECT_TRUE(edit([i](auto order) { order.getLines()[i].setText("green and mellow"); }));
  EXPECT_LE(stored.size(), size + 64);
  EXPECT_EQ(read().getLines()[7].getWeight(), 3U);
  EXPECT_EQ(read().getLines()[19].getText(), "green and mellow");
  EXPECT_EQ(read().getLines()[line_count - 1].getText(), "black and strong");
}

TEST_F(LargeState, GrowsAndShrinks) {
  const std::string note(100'000, 'n');
  edit([&](auto order) { order.initNotes(1).set(0, note); });
  edit([](auto order) { order.setQuantity(2); });
  EXPECT_EQ(read().getNotes()[0].size(), note.size());
  EXPECT_EQ(read().getLines().size(), line_count);

  edit([](auto order) {
    (void)order.disownNotes();
    (void)order.disownLines();
  });
  EXPECT_LT(stored.size(), 100U);
  EXPECT_EQ(read().getQuantity(), 2U);
}

TEST_F(LargeState, KeepsNoErasedByte) {
  const auto original = stored;
  edit([](auto order) { order.setItem("tea"); });
  EXPECT_EQ(stored.find("secret"), std::string::npos);

  // An imported record may have a hole that still holds its bytes. Here the item loses its pointer,
  // which follows the segment table, the root pointer and the root's data.
  stored = original;
  const auto root = capnp::AnyStruct::Reader{read()};
  const auto item_offset = 2 * sizeof(capnp::word) + root.getDataSection().size();
  std::memset(stored.data() + item_offset, 0, sizeof(capnp::word));
  ASSERT_FALSE(read().hasItem());
  edit([](auto order) { order.setQuantity(2); });
  EXPECT_EQ(stored.find("secret"), std::string::npos);
}

TEST_F(LargeState, IsNotEditedIfAPointerLeavesIt) {
  const auto words = static_cast<std::uint32_t>(as_words(stored).size() / 2);
  std::memcpy(stored.data() + sizeof words, &words, sizeof words);
  stored.resize((words + 1) * sizeof(capnp::word));
  const auto change_nothing = [](auto) {};
  EXPECT_THROW(edit(change_nothing), kj::Exception);
}

TEST_F(LargeState, KeepsWhatReadHasShown) {
  detail::staged_state state;
  state.load(stored);
  const auto before = state.read().getAs<later::Order>();
  auto order = state.edit().getAs<later::Order>();
  order.setItem("tea");
  const auto between = state.read().getAs<later::Order>();
  order.setItem("coffee");
  state.erase();
  state.edit().getAs<later::Order>().setQuantity(2);
  EXPECT_EQ(before.getItem(), "secret");
  EXPECT_EQ(between.getItem(), "tea");
  EXPECT_EQ(order.asReader().getItem(), "coffee");

  const auto bytes = state.take_edited_bytes().value();
  EXPECT_LT(bytes.size(), 100U);
}

/// Returns a small order. Setting its fields against the schema's order makes it not flat.
std::string small_order(bool is_flat) {
  small_message_builder message;
  auto order = message.initRoot<later::Order>();
  if (!is_flat) order.setCurrency("CHF");
  order.setItem("secret");
  if (is_flat) order.setCurrency("CHF");
  return to_bytes(message);
}

TEST(SmallState, IsCopiedWhateverItsLayout) {
  for (const bool is_flat : {true, false}) {
    const auto stored = small_order(is_flat);
    detail::staged_state state;
    state.load(stored);
    state.edit().getAs<later::Order>().setQuantity(2);
    EXPECT_EQ(state.stored().getAs<later::Order>().getQuantity(), 0U);

    const auto bytes = state.take_edited_bytes().value();
    capnp::FlatArrayMessageReader written{as_words(bytes)};
    EXPECT_EQ(written.getRoot<later::Order>().getQuantity(), 2U);
    EXPECT_EQ(written.getRoot<later::Order>().getItem(), "secret");
    EXPECT_EQ(bytes.size(), stored.size());
  }
}

TEST(SmallState, IsCopiedForAReadOnlyAfterItHasChanged) {
  const auto stored = small_order(/*is_flat=*/true);
  detail::staged_state state;
  state.load(stored);
  auto order = state.edit().getAs<later::Order>();
  const auto read_item = [&state] { return state.read().getAs<later::Order>().getItem(); };
  const auto first = read_item();
  EXPECT_EQ(static_cast<const void*>(first.begin()), stored.data() + stored.find("secret"));

  order.setItem("tea");
  const auto second = read_item();
  EXPECT_EQ(static_cast<const void*>(read_item().begin()), second.begin());

  // This text needs a further segment.
  const std::string long_item(5000, 'x');
  order.setItem(long_item);
  const auto third = read_item();
  order.setItem("coffee");
  EXPECT_EQ(first, "secret");
  EXPECT_EQ(second, "tea");
  EXPECT_EQ(third.cStr(), long_item);
  EXPECT_EQ(read_item(), "coffee");
}

TEST(SmallState, LeavesNothingInTheMemoryOfTheNextMessage) {
  const auto stored = small_order(/*is_flat=*/true);
  auto damaged = stored;
  const auto words = static_cast<std::uint32_t>(as_words(stored).size() - 2);
  std::memcpy(damaged.data() + sizeof words, &words, sizeof words);
  damaged.resize(stored.size() - sizeof(capnp::word));
  const auto edit = [](const std::string& bytes) {
    detail::staged_state state;
    state.load(bytes);
    (void)state.edit();
  };
  const auto is_next_message_zeroed = [] {
    small_message_builder next;
    return std::ranges::all_of(next.getRoot<capnp::AnyPointer>().initAs<capnp::Data>(1000),
                               [](kj::byte each) { return each == 0; });
  };

  edit(stored);
  EXPECT_TRUE(is_next_message_zeroed());
  EXPECT_THROW(edit(damaged), kj::Exception);
  EXPECT_TRUE(is_next_message_zeroed());
}

}  // namespace
}  // namespace understudy::test
