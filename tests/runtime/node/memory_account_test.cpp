// Tests that the buffers of a node fit into its memory together.
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/node/limits/memory_limit.hpp"

#include <gtest/gtest.h>

#include <list>
#include <thread>

#include "messages/link.capnp.h"

namespace understudy {
namespace {

/// A node whose records have reached the headroom.
struct full_node_probe final : memory_probe {
  explicit full_node_probe(std::uint64_t bytes) : limit(bytes) {}
  memory_sample sample() override {
    const auto records = limit - rules::memory_headroom(limit);
    return {limit, records, records, records};
  }
  std::uint64_t limit;
};

std::shared_ptr<memory_account> account_of_full_node(std::uint64_t limit) {
  memory_limit memory{"a", std::make_shared<full_node_probe>(limit)};
  (void)memory.poll();
  return memory.account();
}

TEST(MemoryAccount, FitsAllSharesIntoTheHeadroomFrom128MiBTo64GiB) {
  for (std::uint64_t mebibytes = 128; mebibytes <= 65'536; mebibytes += 64) {
    SCOPED_TRACE(mebibytes);
    const auto account = account_of_full_node(mebibytes << 20);
    ASSERT_GE(account->guaranteed(), 1u << 20);
    std::list<memory_claim> claims;
    for (auto i = memory_use_count; i-- > 0;) {  // The idempotency keys come first.
      auto& greedy = claims.emplace_back(account, static_cast<memory_use>(i));
      greedy.set(greedy.limit());
      ASSERT_GE(greedy.bytes(), std::min(account->guaranteed(), greedy.bound()));
    }
    ASSERT_LE(account->total_held(), account->size());
    ASSERT_LE(account->size(), rules::memory_headroom(mebibytes << 20) / 2);
  }
}

TEST(MemoryAccount, SharesABoundAmongTheClaimsOfOneUse) {
  const auto account = std::make_shared<memory_account>(256u << 20);
  memory_claim first{account, memory_use::json_replies};
  first.set(20u << 20);
  EXPECT_EQ(first.limit(), 32u << 20);
  EXPECT_EQ(memory_claim(account, memory_use::json_replies).limit(), 12u << 20);
}

TEST(MemoryAccount, KeepsTheGuaranteesDuringAnOverdraft) {
  const auto account = account_of_full_node(256u << 20);
  const memory_claim bodies{account, memory_use::http_bodies};
  {
    memory_claim stuck{account, memory_use::replication};
    stuck.set(account->size());
    EXPECT_TRUE(stuck.is_exceeded());
    EXPECT_EQ(bodies.limit(), account->guaranteed());
    EXPECT_GT(memory_claim(account, memory_use::replication).limit(), 0u) << "another partition";
  }
  EXPECT_EQ(bodies.limit(), 16u << 20);
}

TEST(MemoryAccount, IsEmptyAfterSeveralThreadsHaveUsedIt) {
  const auto account = account_of_full_node(256u << 20);
  const auto before = account->left_for(memory_use::replies);
  const auto churn = [&] {
    memory_claim claim{account, memory_use::http_bodies};
    for (std::size_t i = 0; i < 100'000; ++i) claim.set((i % 3) << 20);
  };
  std::thread other{churn};
  churn();
  other.join();
  EXPECT_EQ(account->total_held(), 0u);
  EXPECT_EQ(account->left_for(memory_use::replies), before);
}

TEST(MemoryAccount, KeepsThePoolOfAFullNodeBesideEarlierConnections) {
  const auto account = account_of_full_node(256u << 20);
  const auto before = account->left_for(memory_use::replies);
  memory_claim idle{account, memory_use::connections};
  idle.set(60u << 20);
  account->fit_to(rules::memory_headroom(256u << 20) + idle.bytes());
  EXPECT_GE(account->left_for(memory_use::replies), before);
}

TEST(MemoryAccount, KeepsLargeValuesReadableWhileGapsTakeHalfOfTheHeadroom) {
  memory_account account{256u << 20};
  account.fit_to(rules::memory_headroom(256u << 20) / 2);
  EXPECT_GE(account.left_for(memory_use::replies), account.bound(memory_use::replies));
}

TEST(MemoryAccount, KeepsThePoolOfAFullNodeBesideEarlierKeys) {
  const auto account = account_of_full_node(256u << 20);
  const auto before = account->left_for(memory_use::replies);
  memory_claim keys{account, memory_use::idempotency_keys};
  keys.set(48u << 20);
  account->fit_to(rules::memory_headroom(256u << 20) + keys.bytes());
  EXPECT_GE(account->left_for(memory_use::replies), before);
  EXPECT_FALSE(keys.is_exceeded());
}

TEST(MemoryAccount, AdmitsTheKeysOfSmallOwnersAndOfDeletesLongest) {
  EXPECT_TRUE(rules::has_room_for_key(790, 1000, {{64'000}}, key_kind::lasting));
  EXPECT_FALSE(rules::has_room_for_key(810, 1000, {{810}}, key_kind::lasting));
  EXPECT_TRUE(rules::has_room_for_key(990, 1000, {{10}}, key_kind::lasting));
  EXPECT_FALSE(rules::has_room_for_key(1000, 1000, {}, key_kind::lasting));
  EXPECT_TRUE(rules::has_room_for_key(810, 1000, {{810, 10}}, key_kind::temporary));
  EXPECT_FALSE(rules::has_room_for_key(810, 1000, {{810, 810}}, key_kind::temporary));
  EXPECT_TRUE(rules::has_room_for_key(490, 1000, {{490}}, key_kind::optional_reply));
  EXPECT_FALSE(rules::has_room_for_key(510, 1000, {{510}}, key_kind::optional_reply));
  memory_report node{
      .limit = 128u << 20, .room = 60 << 20, .keys = 8u << 20, .key_share = 32u << 20};
  EXPECT_EQ(rules::usable_key_bytes(node, false), 30u << 20);
  node.room = 12 << 20;
  EXPECT_EQ(rules::usable_key_bytes(node, false), 10u << 20) << "half of the room is for records";
  node.room = -1;
  EXPECT_EQ(rules::usable_key_bytes(node, false), 4u << 20);
  EXPECT_EQ(rules::usable_key_bytes(node, true), 32u << 20);
  EXPECT_EQ(message::Heartbeat::Memory::Reader{}.getKeyShareBytes(), UINT64_MAX) << "an older node";
}

TEST(MemoryAccount, NamesTheLimitThatPartitionsNeed) {
  EXPECT_LE(rules::memory_limit_min(100), 128u << 20);
  EXPECT_EQ(rules::memory_limit_min(1000), 481u << 20);
}

}  // namespace
}  // namespace understudy
