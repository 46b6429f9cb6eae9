// Tests that the table of a node's actor proxy admits each attempt at most once, in bounded memory.
#include "actors/application/calls/execution_table.hpp"

#include <gtest/gtest.h>

#include "messages/entity.capnp.h"

namespace understudy {
namespace {

class ExecutionTable : public testing::Test {
 protected:
  using enum execution_table::attempt_state;

  static attempt_id attempt(std::uint32_t slot, std::uint64_t number, std::uint64_t start = 1) {
    return {node_id_of("a"), start, slot, number};
  }
  static frame reply(unsigned bytes = 8) {
    return make_frame<message::ActorReply>({}, [&](auto out) { out.initReply(bytes); });
  }
  auto admit(const attempt_id& id) { return table.admit(id, table.start(), deadline); }

  const time_point deadline{std::chrono::seconds{5}};
  std::shared_ptr<memory_account> account = std::make_shared<memory_account>(256u << 20);
  execution_table table{7, account};
};

TEST_F(ExecutionTable, AdmitsAnAttemptOnceAndRepeatsItsReply) {
  EXPECT_EQ(admit(attempt(0, 1)), unseen);
  EXPECT_EQ(admit(attempt(0, 1)), running);
  table.complete(attempt(0, 1), reply(800), {});
  ASSERT_EQ(admit(attempt(0, 1)), replied);
  EXPECT_GT(table.repeat_reply(attempt(0, 1), deadline).size(), 800u);
  EXPECT_TRUE(table.repeat_reply(attempt(0, 1), deadline).empty());
}

TEST_F(ExecutionTable, AdmitsTheSlotsInAnyOrderButNoEarlierAttemptOfASlot) {
  EXPECT_EQ(admit(attempt(1, 3)), unseen);
  EXPECT_EQ(admit(attempt(0, 2)), unseen);
  EXPECT_EQ(admit(attempt(1, 1)), forgotten);
  EXPECT_EQ(admit(attempt(0, 4)), unseen);
  table.complete(attempt(0, 2), reply(), {});  // Its caller has given up, and has reused the slot.
  EXPECT_EQ(admit(attempt(0, 4)), running);
}

TEST_F(ExecutionTable, NeedsNoMemoryForTheCallsBehindALongCall) {
  ASSERT_EQ(admit(attempt(0, 1)), unseen);
  for (std::uint64_t number = 2; number < 200'000; ++number) {
    ASSERT_EQ(admit(attempt(1, number)), unseen);
    table.complete(attempt(1, number), reply(), {});
  }
  EXPECT_EQ(account->total_held(), reply().size());
  EXPECT_EQ(admit(attempt(0, 1)), running);
}

TEST_F(ExecutionTable, DropsRepliesAtTheirDeadlineOrWithoutRoomButRemembersTheAttempts) {
  for (const std::uint32_t slot : {0u, 1u}) ASSERT_EQ(admit(attempt(slot, slot + 1)), unseen);
  table.complete(attempt(0, 1), reply(5u << 20), {});
  table.complete(attempt(1, 2), reply(5u << 20), {});
  table.expire(deadline - duration{1});
  EXPECT_EQ(admit(attempt(0, 1)), replied);
  EXPECT_EQ(admit(attempt(1, 2)), forgotten);
  table.expire(deadline);
  EXPECT_EQ(admit(attempt(0, 1)), forgotten);
  EXPECT_EQ(account->total_held(), 0u);
}

TEST_F(ExecutionTable, KeepsTheReplyToALongSendOnlyForMinutes) {
  using namespace std::chrono_literals;
  ASSERT_EQ(table.admit(attempt(0, 1), table.start(), time_point{24h}), unseen);
  table.complete(attempt(0, 1), reply(), time_point{1h});
  table.expire(time_point{1h + 4min});
  EXPECT_EQ(admit(attempt(0, 1)), replied);
  table.expire(time_point{1h + 5min});
  EXPECT_EQ(account->total_held(), 0u);
}

TEST_F(ExecutionTable, RepeatsNoAttemptOfAnyEarlierStartOfTheCaller) {
  const auto first_start = table.start();
  for (std::uint64_t start = 1; start <= 2 * execution_table::origins_max; ++start) {
    (void)admit(attempt(0, 1, start));
    ASSERT_EQ(table.admit(attempt(0, 1, 1), first_start, deadline),
              start == 1 ? running : forgotten);
  }
  EXPECT_NE(table.start(), first_start);
}

TEST_F(ExecutionTable, KeepsServingACallerAfterALateAttemptOfItsEarlierStart) {
  ASSERT_EQ(admit(attempt(0, 1, 2)), unseen);
  ASSERT_EQ(admit(attempt(0, 9, 1)), unseen);
  EXPECT_EQ(admit(attempt(0, 1, 2)), forgotten);
  EXPECT_EQ(admit(attempt(0, 2, 2)), unseen);
}

}  // namespace
}  // namespace understudy
