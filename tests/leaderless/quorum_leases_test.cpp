// Leases: what one owner grants another, and that no request misses what was acknowledged.
#include "actors/multi_writer/quorum_leases.hpp"
#include "tests/leaderless/cluster_fixture.hpp"

namespace understudy {
namespace {

using namespace std::chrono_literals;
using multi_writer::quorum_leases;

constexpr node_id a{1};
constexpr node_id b{2};
constexpr node_id c{3};
constexpr time_point start{1h};
constexpr duration length = 10ms;

TEST(Leases, OneOwnerHoldsItAtATime) {
  quorum_leases own{c, length, start};
  EXPECT_EQ(own.holder(start), quorum_leases::unknown_holder) << "whom a former run granted one";
  EXPECT_FALSE(own.grant(a, start));
  auto now = start + length;
  EXPECT_TRUE(own.holder(now).is_none());
  EXPECT_TRUE(own.grant(a, now));
  EXPECT_TRUE(own.grant(a, now += 1ms));
  EXPECT_EQ(own.holder(now + length - 1ns), a);
  EXPECT_FALSE(own.grant(b, now += 1ms));
  EXPECT_FALSE(own.grant(a, now += length)) << "b executes, too";
  EXPECT_TRUE(own.holder(now).is_none());
  EXPECT_TRUE(own.grant(a, now + 1s));
}

TEST(Leases, ItsHolderCountsFromItsQuestionOn) {
  quorum_leases own{a, length, start};
  EXPECT_TRUE(own.needs_renewal(start));
  own.request(7, start);
  EXPECT_TRUE(own.is_requested(7));
  EXPECT_FALSE(own.needs_renewal(start + 1ms));
  EXPECT_TRUE(own.needs_renewal(start + length / 2));
  EXPECT_EQ(own.expiry(7, length), start + length * 9 / 10);
  EXPECT_EQ(own.expiry(7, 0ms), time_point{}) << "it was not granted";
  EXPECT_EQ(own.expiry(6, length), time_point{}) << "that question wanted none";
}

// a and b do not hear each other, and each executes what its own clients ask. c hears both. Now and
// then b has been silent for long enough that c grants a leases.
TEST(LeaderlessLeases, TwoOwnersThatExecuteSeeEachOthersWrites) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(3, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    cluster.network().cut("a", "b");
    cluster.network().cut("b", "a");
    cluster.advance(1s);
    for (int i = 0; i < 20; ++i) {
      for (int heartbeat = 0; heartbeat < 60; ++heartbeat) {
        auto read = add(cluster, "a", "other");
        ASSERT_TRUE(cluster.advance_until([&] { return read.done(); }, 5s));
        cluster.advance(2ms);
      }
      const auto name = std::to_string(i);
      auto write = add(cluster, "b", name);
      ASSERT_TRUE(cluster.advance_until([&] { return write.completed(); }, 5s));
      ASSERT_TRUE(write.done()) << write.error_message();
      ASSERT_EQ(value_at(cluster, "a", name), 1);
    }
  });
}

// A question before each write would take as long as the write.
TEST(LeaderlessLeases, DistantOwnersWriteInOneRoundTrip) {
  auto how = owners(3, test_seed());
  how.timing = *timing::profile("wan");
  simulated_cluster cluster{how, counter_service};
  cluster.network().set_delay(40ms, 40ms);
  ASSERT_TRUE(owners_begin(cluster, 60s));
  cluster.advance(5s);
  add_now(cluster, "a", "x");
  const auto begin = cluster.now();
  for (int i = 0; i < 20; ++i) add_now(cluster, "a", "x");
  EXPECT_LT(cluster.now() - begin, 20 * 85ms);
}

}  // namespace
}  // namespace understudy
