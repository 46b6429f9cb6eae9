// Tests the two levels of a share: users divide a resource, and end users their user's part.
#include "messages/ids.hpp"
#include "runtime/core/users/share_holder.hpp"
#include "runtime/node/limits/connection_limits.hpp"
#include "runtime/node/limits/share_ledger.hpp"
#include "runtime/node/limits/user_reserve.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

namespace understudy {
namespace {

/// Takes slots for `holder` until it is refused, and returns their number.
std::size_t flood_slots(user_shares& shares, const share_holder& holder,
                        std::vector<user_shares::ticket>& held) {
  const auto before = held.size();
  while (auto ticket = shares.acquire(holder, user_role::write)) held.push_back(*ticket);
  return held.size() - before;
}

TEST(ShareOfSlots, OfAnEndUserLeavesRoomForTheOthersOfItsUser) {
  for (const std::string user : {"", "backend"}) {
    user_shares shares{1600, "connections"};
    std::vector<user_shares::ticket> held;
    EXPECT_GT(flood_slots(shares, {user, "eve"}, held), 800u);
    EXPECT_GT(flood_slots(shares, {user, "ann"}, held), 200u);
  }
}

TEST(ShareOfSlots, DoesNotGrowWithTheNumberOfEndUsers) {
  for (const std::string user : {"", "backend"}) {
    user_shares shares{1600, "connections"};
    std::vector<user_shares::ticket> held;
    for (int i = 0; i < 50; ++i) flood_slots(shares, {user, std::to_string(i)}, held);
    EXPECT_GT(flood_slots(shares, {"shop"}, held), 50u);
  }
}

TEST(ShareOfAReserve, OfAnEndUserLeavesRoomForTheOthersOfItsUser) {
  constexpr std::size_t buffer_bytes = 8000;
  const auto eve = share_holder{"", "eve"}.id({});
  const auto ann = share_holder{"", "ann"}.id({});
  user_reserve reserve;
  while (const auto room = reserve.room(eve, buffer_bytes)) reserve.add(eve, room, /*ticket=*/1);
  EXPECT_GT(reserve.room(ann, buffer_bytes), 90u);
  reserve.release(1, 1);
  EXPECT_EQ(reserve.room(eve, buffer_bytes), reserve.room(ann, buffer_bytes));
}

TEST(ShareOfTurns, GoesToEachUserAndThenToItsEndUsers) {
  std::map<std::pair<std::uint32_t, std::uint64_t>, std::string> waiting;
  for (const auto& holder : {share_holder{"backend", "ann"}, share_holder{"backend", "bob"},
                             share_holder{"backend", "eve"}, share_holder{"shop"}})
    for (std::uint64_t place = 0; place < 10; ++place)
      waiting[{holder.id({}).number(), place}] = holder.end_user.value_or(holder.user);

  share_turns turns;
  std::map<std::string, int> served;
  for (int i = 0; i < 12; ++i) {
    const auto next = waiting.extract(turns.next(waiting));
    turns.pass_from(next.key().first);
    ++served[next.mapped()];
  }
  using testing::Pair;
  EXPECT_THAT(served, testing::ElementsAre(Pair("ann", 2), Pair("bob", 2), Pair("eve", 2),
                                           Pair("shop", 6)));
}

TEST(ShareId, OfAnEndUserDependsOnTheCluster) {
  const share_holder ann{"", "ann"};
  EXPECT_NE(ann.id({1}).number(), ann.id({2}).number());
}

// A stored idempotency key of release 0.1.0 carries the number of its user.
TEST(ShareId, OfAUserWithoutAnEndUserNeverChanges) {
  EXPECT_EQ(share_holder{"ann"}.id({}).number(),
            static_cast<std::uint32_t>(actor_key_of("ann").value) | 1);
}

}  // namespace
}  // namespace understudy
