// Tests how backlogs are counted and divided. tests/swarm/backlog_test.cpp fills real outboxes.
#include "actors/entity/work/backlog_ledger.hpp"
#include "actors/entity/work/outbox.hpp"

#include <gtest/gtest.h>

namespace understudy::entities {
namespace {

TEST(BacklogLedger, CountsASmallRowWithItsOverheadUntilItIsErasedOrReset) {
  const auto row = serialize<message::StoredMessage>([](auto sent) {
    set_address(sent.initSender(), {"shop", "order"}, "o-1");
    sent.setEffectId("id");
  });
  const hidden_key first{0, section::effect, "shop/rows/1800000000000-00000001-0"};
  const hidden_key second{1, section::effect, first.name};
  backlog_ledger ledger{2};
  ledger.update(0, first, row);
  const auto one_row = ledger.bytes();
  EXPECT_GT(one_row, row.size() + 800);

  ledger.update(0, first, row);
  ledger.update(1, second, row);
  const auto held = ledger.usage("shop/rows", owner_name("order", "o-1"));
  EXPECT_EQ(held.of_destination, 2 * one_row);
  EXPECT_EQ(held.of_entity, 2 * one_row);

  ledger.update(0, first, std::nullopt);
  ledger.reset(1);
  EXPECT_EQ(ledger.bytes(), 0U);
  EXPECT_EQ(ledger.usage("shop/rows", owner_name("order", "o-1")).of_entity, 0U);
}

/// Stores 100 effects of one exporter, whose origins `origin_of_row` gives.
backlog_ledger exports_of(const std::function<std::uint64_t(int)>& origin_of_row) {
  backlog_ledger ledger{1};
  for (int i = 0; i < 100; ++i) {
    const auto row = serialize<message::StoredMessage>([&](auto sent) {
      set_address(sent.initSender(), {"shop", "exporter"}, "shared");
      sent.setEffectId("id");
      sent.setOrigin(origin_of_row(i));
    });
    const auto name = "shop/rows/1800000000000-00000001-" + std::to_string(i);
    ledger.update(0, {0, section::effect, name}, row);
  }
  return ledger;
}

TEST(BacklogLedger, BlamesASharedEntityOnlyIfNoOriginStandsOut) {
  const auto exporter = owner_name("exporter", "shared");
  const auto of_one = exports_of([](int) { return 7; });
  EXPECT_EQ(of_one.usage("", origin_name(7)).of_entity, of_one.bytes());
  EXPECT_LT(of_one.usage("", exporter).of_entity, of_one.bytes() / 10);

  const auto of_many =
      exports_of([](int i) { return origin_id("shop", std::to_string(i), "shop", "order"); });
  EXPECT_GT(of_many.usage("", exporter).of_entity, of_many.bytes() / 10 * 9);
}

TEST(BacklogLedger, BlamesASenderThatHasANewReceiverEachTime) {
  const auto origin_of_row = [](int i) {
    return origin_id("shop", "hot", "shop", std::to_string(i));
  };
  const auto sender = origin_name(sender_of_origin(origin_of_row(0)));
  const auto spread = exports_of(origin_of_row);
  EXPECT_GT(spread.usage("", sender).of_entity, spread.bytes() / 10 * 9);
  EXPECT_LT(spread.usage("", owner_name("exporter", "shared")).of_entity, spread.bytes() / 10);

  const auto stuck = exports_of([&](int) { return origin_of_row(0); });
  EXPECT_LT(stuck.usage("", sender).of_entity, stuck.bytes() / 10);
}

TEST(BacklogLedger, TellsTheReceiversOfOneGatewayApart) {
  const auto gateway = owner_name("gateway", "");
  EXPECT_NE(origin_id("shop", gateway, "shop", owner_name("order", "hot")),
            origin_id("shop", gateway, "shop", owner_name("order", "sound")));
}

TEST(BacklogRules, RefuseTheHolderWhileTheNextHasRoom) {
  constexpr std::uint64_t share = 3200;
  EXPECT_TRUE(has_backlog_room(share, {1049, 1049, 1049, 1049}));
  EXPECT_FALSE(has_backlog_room(share, {1050, 1050, 1050, 1050}));
  EXPECT_TRUE(has_backlog_room(share, {1050, 1050, 1050, 0}));
  EXPECT_FALSE(has_backlog_room(share, {2100, 2100, 2100, 0}));
  EXPECT_TRUE(has_backlog_room(share, {2100, 2100, 0, 0}));
  EXPECT_FALSE(has_backlog_room(share, {2800, 2800, 0, 0}));
  EXPECT_TRUE(has_backlog_room(share, {2800, 0, 0, 0}));
}

TEST(BacklogRules, LeaveRoomBesideAServiceThatExceedsTheWholeShare) {
  EXPECT_TRUE(has_backlog_room(3200, {.of_node = 100'000}));
}

}  // namespace
}  // namespace understudy::entities
