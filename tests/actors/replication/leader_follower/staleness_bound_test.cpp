// Unit tests for staleness_bound, which tracks how recent a replica's state is, and for parsing
// read policies.
#include "actors/replication/leader_follower/reads/staleness_bound.hpp"

#include <gtest/gtest.h>

namespace understudy::raft {
namespace {

using namespace std::chrono_literals;
using kind = read_policy::kind;

constexpr time_point at(duration since) {
  return time_point{since};
}
constexpr read_policy within(duration staleness) {
  return {.mode = kind::bounded, .staleness = staleness};
}

TEST(StalenessBound, CountsSampleOnceItsIndexIsApplied) {
  staleness_bound fresh;
  EXPECT_FALSE(fresh.as_of());
  fresh.add({at(1s), {10}}, {9});
  EXPECT_FALSE(fresh.as_of());
  EXPECT_EQ(fresh.latest_sample_time(), at(1s));
  fresh.on_applied({10});
  EXPECT_EQ(fresh.as_of(), at(1s));
  fresh.add({at(2s), {10}}, {10});
  EXPECT_EQ(fresh.as_of(), at(2s));
}

TEST(StalenessBound, IgnoresOlderSamples) {
  staleness_bound fresh;
  fresh.add({at(2s), {5}}, {5});
  fresh.add({at(1s), {9}}, {5});
  EXPECT_EQ(fresh.latest_sample_time(), at(2s));
  fresh.on_applied({9});
  EXPECT_EQ(fresh.as_of(), at(2s));
}

// Under steady writes, every read index is ahead of the applied index. The bound must still
// advance.
TEST(StalenessBound, AdvancesWhileReplicaLags) {
  staleness_bound fresh;
  for (std::uint64_t i = 1; i <= 1000; ++i) {
    fresh.add({at(i * 1ms), {i * 10}}, {i * 10 - 100});
    if (i > 80) {
      EXPECT_TRUE(fresh.as_of() && *fresh.as_of() >= at((i - 80) * 1ms)) << i;
    }
  }
}

TEST(StalenessBound, ServesReadAccordingToPolicy) {
  EXPECT_TRUE(can_serve_read({.mode = kind::local}, at(5s), {}, {}));
  EXPECT_FALSE(can_serve_read(within(1s), at(5s), {7}, {})) << "the replica has no sample";
  EXPECT_FALSE(can_serve_read(within(1s), at(5s), {7}, at(3999ms)));
  EXPECT_TRUE(can_serve_read(within(1s), at(5s), {7}, at(4s)));
  EXPECT_FALSE(can_serve_read(within(0s), at(5s), {7}, at(4999ms)));
  EXPECT_TRUE(can_serve_read(within(0s), at(5s), {7}, at(5s)));
  EXPECT_FALSE(can_serve_read({.mode = kind::local, .min_index = {8}}, at(5s), {7}, at(5s)));
  EXPECT_TRUE(can_serve_read({.mode = kind::local, .min_index = {8}}, at(5s), {8}, {}));
}

TEST(ReadPolicy, ParsesAndFormatsText) {
  EXPECT_EQ(parse_read_policy("linearizable"), (read_policy{.mode = kind::linearizable}));
  EXPECT_EQ(parse_read_policy("quorum"), (read_policy{.mode = kind::quorum}));
  EXPECT_EQ(parse_read_policy("all"), (read_policy{.mode = kind::all}));
  EXPECT_EQ(parse_read_policy("local"), (read_policy{.mode = kind::local}));
  EXPECT_EQ(parse_read_policy("50ms"), within(50ms));
  EXPECT_EQ(parse_read_policy("2s"), within(2s));
  EXPECT_EQ(parse_read_policy("0ms"), within(0ms));
  for (const auto* wrong : {"", "ms", "5", "5m", "-5ms", "4000s", "99999999999ms", "5 ms", "none"})
    EXPECT_FALSE(parse_read_policy(wrong)) << wrong;
  for (const auto* text : {"default", "linearizable", "quorum", "all", "local", "50ms"})
    EXPECT_EQ(to_string(*parse_read_policy(text)), text);
}

}  // namespace
}  // namespace understudy::raft
