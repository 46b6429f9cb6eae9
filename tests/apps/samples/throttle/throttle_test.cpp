// Tests the rate limiter: first alone, and then as a singleton in a simulated cluster.
#include <understudy/alone.hpp>
#include <understudy/testing.hpp>

#include "apps/samples/throttle/throttle.hpp"

#include <algorithm>
#include <vector>

namespace {

namespace us = understudy;
using namespace std::chrono_literals;
using permits = std::vector<us::call_result<Permit>>;

auto granted(const permits& all) {
  return std::ranges::count_if(all, [](const auto& each) { return each.done(); });
}

TEST(Throttle, GrantsOnePermitPerIntervalAndBoundsItsQueue) {
  us::alone<throttle> limiter{"a"};
  permits all;
  for (std::size_t i = 0; i <= throttle::waiting_max; ++i) all.push_back(limiter.call<Acquire>());
  EXPECT_TRUE(all.back().rejected());
  EXPECT_EQ(granted(all), 0) << "a new instance pauses first";
  limiter.advance(350ms);
  EXPECT_EQ(granted(all), 3);
  limiter.advance(2s);
  EXPECT_EQ(granted(all), 20);
  EXPECT_EQ(limiter.call<Acquire>().reply().getWaitedMs(), 0);
}

TEST(Throttle, ServesAllWaitingCallersWhenItsNodeShutsDown) {
  us::simulated_cluster cluster{{.nodes = 3, .seed = us::test_seed()}, throttle_app};
  ASSERT_TRUE(cluster.client_at("a").call<Acquire>(us::ref<throttle>{}).wait().done());
  const auto first = cluster.singleton_node("throttle");
  auto& client = cluster.client_at(first == "a" ? "b" : "a");
  permits all;
  for (int i = 0; i < 10; ++i) all.push_back(client.call<Acquire>(us::ref<throttle>{}));
  cluster.advance(250ms);
  EXPECT_LE(granted(all), 3);
  ASSERT_TRUE(cluster.node(first).stop());
  EXPECT_TRUE(client.call<Acquire>(us::ref<throttle>{}).wait().done());
  EXPECT_EQ(granted(all), 10);
  EXPECT_NE(cluster.singleton_node("throttle"), first);
}

}  // namespace
