// Owners under load: a gives one of b and c its entries at once, and the other one many together.
// What clients ask at once is executed in chunks.
#include "tests/leaderless/cluster_fixture.hpp"

#include "messages/leader_leader.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;

/// Writes at a without a pause; returns the longest time that one write took.
duration write_for(simulated_cluster& cluster, duration length) {
  duration longest{0};
  for (const auto until = cluster.now() + length; cluster.now() < until;) {
    const auto begin = cluster.now();
    add_now(cluster, "a", "x");
    longest = std::max<duration>(longest, cluster.now() - begin);
  }
  return longest;
}

TEST(LeaderlessLoad, TheThirdOwnerGetsEntriesEveryTwentyMilliseconds) {
  simulated_cluster cluster{owners(3, 1), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  write_for(cluster, 200ms);
  std::array<int, 3> frames{};
  cluster.network().set_observer([&](const sim::frame_event& seen) {
    if (seen.type == capnp::typeId<message::EntryBatches>()) ++frames.at(seen.to);
  });
  const auto before = value_at(cluster, "a", "x");
  write_for(cluster, 1s);
  const auto writes = value_at(cluster, "a", "x") - before;
  EXPECT_GE(std::min(frames[1], frames[2]), 40);
  EXPECT_LT(frames[1] + frames[2], writes + 100);
  cluster.network().set_observer({});
}

TEST(LeaderlessLoad, AnOwnerThatHangsAmidWritesDelaysThemByMilliseconds) {
  for (const auto* slow : {"b", "c"})
    for_each_seed(1, 10, [slow](std::uint64_t seed) {
      simulated_cluster cluster{owners(3, seed), counter_service};
      ASSERT_TRUE(owners_begin(cluster));
      write_for(cluster, 200ms + seed * 2ms);
      cluster.node(slow).pause();
      EXPECT_LT(write_for(cluster, 100ms), 15ms) << slow;
    });
}

// 300 KB of requests come at once, and a dies at some moment among their chunks.
TEST(LeaderlessLoad, EachRequestOfABurstIsDoneOnce) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(4, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    add_now(cluster, "d", "x");
    write_for(cluster, 200ms);  // a holds leases
    const std::string name(10'000, 'n');
    std::vector<simulated_call<counter::Total>> calls;
    for (int i = 0; i < 30; ++i) calls.push_back(add(cluster, "d", name));
    cluster.advance(seed * 100us);
    cluster.node("a").kill();
    ASSERT_TRUE(cluster.advance_until(
        [&] { return std::ranges::all_of(calls, [](auto& each) { return each.done(); }); }, 1s));
    EXPECT_EQ(value_at(cluster, "d", name), 30);
  });
}

// After reads no disk and no peer says anything that would begin the next chunk.
TEST(LeaderlessLoad, ChunksOfReadsFollowEachOtherAtOnce) {
  simulated_cluster cluster{owners(3, test_seed()), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  write_for(cluster, 200ms);
  const std::string name(20'000, 'n');
  std::vector<simulated_call<counter::Total>> calls;
  for (int i = 0; i < 30; ++i)
    calls.push_back(cluster.client_at("a").call<counter::Get, counter::Total>(
        [&](counter::Get::Builder to) { to.setName(name); }));
  EXPECT_TRUE(cluster.advance_until([&] { return calls.back().done(); }, 5ms));
}

}  // namespace
}  // namespace understudy
