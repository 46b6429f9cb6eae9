// Tests the order of an effect's attempts, and the end of their delays.
#include "actors/entity/work/effect_queue.hpp"

#include <capnp/message.h>
#include <gtest/gtest.h>

namespace understudy::entities {
namespace {

using namespace std::chrono_literals;

struct EffectQueue : testing::Test {
  void put(const char* name, std::uint32_t attempts = 0, std::int64_t retry_at_ms = 0,
           bool is_brought_forward = false) {
    capnp::MallocMessageBuilder record{32};
    auto effect = record.initRoot<message::StoredMessage>();
    effect.setAttempts(attempts);
    effect.setRetryAtMillis(retry_at_ms);
    effect.setIsBroughtForward(is_brought_forward);
    queue.put(name, effect, 1, 0);
  }
  std::string front(effect_line line) {
    queue.wake(now);
    return queue.front(line).value_or(effect_queue::head{}).name;
  }

  effect_queue queue;
  time_point now{1h};
};

TEST_F(EffectQueue, KeepsThePlaceOfAnEffectUnlessItIsDeferred) {
  for (const auto* name : {"b", "a"}) put(name);
  put("c", 1, 20);
  put("d", 3, 10);
  queue.hold("a", now + 1s);
  EXPECT_EQ(front(effect_line::first_attempts), "b");
  now += 1s;
  EXPECT_EQ(front(effect_line::first_attempts), "a");
  queue.defer("a", 15, now);
  EXPECT_EQ(queue.first_attempt_count(), 1u);
  for (const auto* name : {"d", "a", "c"}) {
    EXPECT_EQ(front(effect_line::retries), name);
    queue.erase(name);
  }
  EXPECT_FALSE(queue.has_failures());
}

TEST_F(EffectQueue, OffersOnlyTheOldestOrderedEffectOfASenderInWhateverOrderTheyAreFound) {
  for (const auto* name : {"100", "98", "99"}) {
    capnp::MallocMessageBuilder record{32};
    record.initRoot<message::StoredMessage>().setSequenceNumber(1);
    queue.put(name, record.getRoot<message::StoredMessage>(), 1, 0);
  }
  for (const auto* name : {"98", "99", "100"}) {
    EXPECT_EQ(front(effect_line::first_attempts), name);
    queue.hold(name, now + 1s);
    EXPECT_EQ(front(effect_line::first_attempts), "");
    queue.erase(name);
  }
  EXPECT_FALSE(queue.has_ordered_effects());
}

TEST_F(EffectQueue, NamesASuccessorOnlyForASendersOldestEffectAndUnlessItIsHeld) {
  put("unordered");
  for (const auto* name : {"1", "2", "3"}) {
    capnp::MallocMessageBuilder record{32};
    record.initRoot<message::StoredMessage>().setSequenceNumber(1);
    queue.put(name, record.getRoot<message::StoredMessage>(), 1, 0);
  }
  EXPECT_EQ(queue.successor_of("1"), "2");
  for (const auto* name : {"2", "3", "unordered", "ended"}) EXPECT_FALSE(queue.successor_of(name));
  queue.hold("2", now + 1s);
  EXPECT_FALSE(queue.successor_of("1"));
}

TEST_F(EffectQueue, EndsABackoffForAnOperatorInEitherOrder) {
  put("a", 1, 10, true);
  queue.back_off("a", 1, 99, now + 24h);
  EXPECT_EQ(front(effect_line::retries), "a");
  queue.back_off("a", 2, 99, now + 24h);
  put("a", 2, 99);
  EXPECT_EQ(front(effect_line::retries), "");
  put("a", 2, 20, true);
  EXPECT_EQ(front(effect_line::retries), "a");
}

TEST_F(EffectQueue, RanksAllInheritedRetriesAtOnce) {
  put("a", 1, 4000);
  put("b", 1, 7000);
  EXPECT_EQ(queue.front(effect_line::retries)->rank, effect_queue::unranked);
  queue.rank_retries(5000, now);
  EXPECT_EQ(queue.front(effect_line::retries)->rank, (now - 1s).time_since_epoch().count());
  queue.erase("a");
  EXPECT_EQ(queue.front(effect_line::retries)->rank, (now + 2s).time_since_epoch().count());
  put("b", 2, 9000);  // Another node has made an attempt.
  EXPECT_EQ(queue.front(effect_line::retries)->rank, effect_queue::unranked);
}

TEST_F(EffectQueue, HoldsAnEffectThatRunsElsewhereDespiteAnOperator) {
  put("a", 1, 10);
  queue.hold("a", now + 1s);
  put("a", 1, 10, true);
  EXPECT_EQ(front(effect_line::retries), "");
}

}  // namespace
}  // namespace understudy::entities
