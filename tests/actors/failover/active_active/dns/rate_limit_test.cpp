// Unit tests for DNS response rate limiting, which applies one budget to each client network.
#include "actors/failover/active_active/dns/rate_limit.hpp"

#include <gtest/gtest.h>

#include <array>

namespace understudy::dns {
namespace {

using namespace std::chrono_literals;
using ipv4 = std::array<std::uint8_t, 4>;

struct RateLimit : testing::Test {
  rate_limiter limiter{100, 42};
  rate_limiter::time now{1h};

  int sent(const ipv4& from, int queries) {
    int count = 0;
    for (int i = 0; i < queries; ++i) count += limiter.check(from, now) == limit_action::send;
    return count;
  }
};

TEST_F(RateLimit, LimitsResponsesPerSecond) {
  EXPECT_EQ(sent({10, 0, 0, 1}, 1000), 100);
  now += 500ms;
  EXPECT_EQ(sent({10, 0, 0, 1}, 1000), 50);
  now += 1h;  // An idle network accumulates at most one second of budget.
  EXPECT_EQ(sent({10, 0, 0, 1}, 1000), 100);
}

TEST_F(RateLimit, IsSharedOnlyWithinOneNetwork) {
  EXPECT_EQ(sent({10, 0, 0, 1}, 60) + sent({10, 0, 0, 200}, 60), 100);
  EXPECT_EQ(sent({10, 0, 1, 1}, 60), 60);
}

TEST_F(RateLimit, GroupsIpv6ClientsBy56BitPrefix) {
  std::array<std::uint8_t, 16> one{0xfd, 0, 0, 0, 0, 0, 1, 1};
  auto neighbour = one;
  neighbour[7] = 2;
  auto foreign = one;
  foreign[6] = 2;
  for (int i = 0; i < 100; ++i) EXPECT_EQ(limiter.check(one, now), limit_action::send);
  EXPECT_NE(limiter.check(neighbour, now), limit_action::send);
  EXPECT_EQ(limiter.check(foreign, now), limit_action::send);
}

TEST_F(RateLimit, TruncatesEverySecondLimitedResponse) {
  sent({10, 0, 0, 1}, 100);
  int truncated = 0;
  for (int i = 0; i < 100; ++i)
    truncated += limiter.check(ipv4{10, 0, 0, 1}, now) == limit_action::truncate;
  EXPECT_EQ(truncated, 50);
}

TEST(NoRateLimit, SendsEverything) {
  rate_limiter none{0, 1};
  EXPECT_FALSE(none.is_enabled());
  EXPECT_EQ(none.check(ipv4{10, 0, 0, 1}, {}), limit_action::send);
}

}  // namespace
}  // namespace understudy::dns
