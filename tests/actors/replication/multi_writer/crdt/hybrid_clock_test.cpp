// Unit tests for the hybrid logical clock, version vectors and base vectors (shared vectors against
// which a version vector is delta-encoded).
#include "actors/replication/multi_writer/crdt/hybrid_clock.hpp"
#include "actors/replication/multi_writer/crdt/version_vector.hpp"

#include <gtest/gtest.h>

#include <limits>

namespace understudy::crdt {
namespace {

TEST(HybridClock, FollowsWallTimeAndIsMonotonic) {
  hybrid_clock clock;
  const auto first = clock.next(1000);
  EXPECT_EQ(first.ms(), 1000);
  const auto second = clock.next(500);  // the wall clock jumps back
  EXPECT_GT(second, first);
  EXPECT_GT(clock.next(1001), second);
  EXPECT_EQ(clock.last().ms(), 1001);
}

TEST(HybridClock, CounterOverflowCarriesIntoTheMilliseconds) {
  hybrid_clock clock;
  auto last = clock.next(1);
  for (int i = 0; i < 70000; ++i) {
    const auto next = clock.next(1);
    ASSERT_GT(next, last);
    last = next;
  }
  EXPECT_EQ(last.ms(), 2);
}

TEST(HybridClock, AdvancesPastObservedTimestamps) {
  hybrid_clock clock;
  clock.observe({std::uint64_t{5000} << 16});
  EXPECT_GT(clock.next(1000).ms(), 4999);
}

TEST(HybridClock, SaturatesAtTheMaximumTimestamp) {
  hybrid_clock clock;
  clock.observe({std::numeric_limits<std::uint64_t>::max()});
  EXPECT_EQ(clock.next(1000), hybrid_clock::timestamp_max);
  hybrid_clock other;
  EXPECT_EQ(other.next(std::numeric_limits<std::int64_t>::max()), hybrid_clock::timestamp_max);
  EXPECT_EQ(other.next(-1), hybrid_clock::timestamp_max);
}

const origin_id vector_a{7};
const origin_id vector_b{9};

TEST(VersionVector, CoversADotAndAllEarlierDotsOfItsOrigin) {
  version_vector v;
  EXPECT_TRUE(v.covers(dot{}));
  EXPECT_FALSE(v.covers({vector_a, 1}));
  v.advance_to({vector_a, 3});
  v.advance_to({vector_a, 2});
  EXPECT_TRUE(v.covers({vector_a, 1}));
  EXPECT_FALSE(v.covers({vector_a, 4}));
  EXPECT_FALSE(v.covers({vector_b, 1}));
}

TEST(VersionVector, ComputesMergeIntersectionAndDifference) {
  version_vector one;
  one.advance_to({vector_a, 3});
  one.advance_to({vector_b, 1});
  version_vector other;
  other.advance_to({vector_a, 2});
  other.advance_to({{8}, 4});
  EXPECT_FALSE(one.covers(other));
  auto both = one;
  both.merge(other);
  EXPECT_TRUE(both.covers(one) && both.covers(other));
  EXPECT_EQ(both.dots().size(), 3u);
  auto common = one;
  common.intersect(other);
  version_vector two;
  two.advance_to({vector_a, 2});
  EXPECT_EQ(common, two);
  auto caught_up = other;
  caught_up.merge(one.difference(other));
  EXPECT_EQ(caught_up, both);
}

TEST(VersionVector, EncodingRoundTripsAndRejectsMalformedInput) {
  version_vector written;
  written.advance_to({vector_a, 300});
  written.advance_to({vector_b, dot_number_max});
  std::string bytes;
  written.encode(bytes);
  std::string_view left = bytes;
  EXPECT_EQ(version_vector::decode(left), written);
  EXPECT_TRUE(left.empty());
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    std::string_view part{bytes.data(), size};
    EXPECT_EQ(version_vector::decode(part), std::nullopt) << size;
  }
  std::string_view endless{"\xff\xff\xff\xff\xff\xff\xff\xff\x01 and more"};
  EXPECT_EQ(version_vector::decode(endless), std::nullopt);
}

/// Returns a vector with `count` origins, in which origin i is at entry number i.
version_vector vector_with_origins(std::uint64_t count) {
  version_vector vector;
  for (std::uint64_t i = 1; i <= count; ++i) vector.advance_to({{i}, i});
  return vector;
}

base_vector_ptr base_vector_of(const version_vector& source) {
  return std::make_shared<base_vector>(base_vector{{vector_b, 1}, source.dots()});
}

TEST(VersionVector, SuccessorHasTheSameOriginsAndCoversItsPredecessor) {
  const auto encoded = [](std::initializer_list<dot> dots) {
    version_vector all;
    for (const auto& each : dots) all.advance_to(each);
    std::string bytes;
    all.encode(bytes);
    return bytes;
  };
  const auto before = encoded({{{1}, 5}, {{2}, 300}});
  EXPECT_TRUE(version_vector::is_successor(before, encoded({{{1}, 5}, {{2}, 301}})));
  EXPECT_FALSE(version_vector::is_successor(before, encoded({{{1}, 4}, {{2}, 301}})));
  EXPECT_FALSE(version_vector::is_successor(before, encoded({{{1}, 5}, {{3}, 301}})));
  EXPECT_FALSE(version_vector::is_successor(before, encoded({{{1}, 5}})));
  EXPECT_FALSE(version_vector::is_successor(before.substr(0, 12), before));
}

TEST(VersionVector, BehavesTheSameWithAndWithoutABaseVector) {
  const auto old = vector_with_origins(100);
  auto more = old;
  more.advance_to({{50}, 70});
  more.advance_to({{500}, 1});
  const auto base = base_vector_of(old);
  auto small = more;
  small.rebase(base);
  EXPECT_EQ(small.delta_size(), 2u);
  EXPECT_EQ(small, more);
  EXPECT_EQ(small[{50}], 70u);
  EXPECT_EQ(small[{51}], 51u);
  EXPECT_TRUE(small.covers(more) && more.covers(small) && small.covers(old));
  EXPECT_FALSE(version_vector{base}.covers(small));
  EXPECT_EQ(small.difference(version_vector{base}), more.difference(old));
  EXPECT_EQ(small.difference(old), more.difference(old));
  for (auto* one : {&small, &more}) {
    auto intersection = *one;
    intersection.intersect(version_vector{base});
    EXPECT_EQ(intersection, old);
    auto joined = old;
    joined.merge(*one);
    EXPECT_EQ(joined, more);
    auto from_nothing = version_vector{};
    from_nothing.advance_to({{50}, 80});
    from_nothing.merge(*one);
    EXPECT_EQ(from_nothing[{50}], 80u);
    EXPECT_EQ(from_nothing[{500}], 1u);
  }
  auto lacks_some = vector_with_origins(99);
  lacks_some.rebase(base);
  EXPECT_EQ(lacks_some.base(), nullptr) << "the vector does not cover the base vector";
}

TEST(BaseVectorSet, EncodingRoundTripsAndRejectsTruncatedInput) {
  base_vector_set all;
  for (std::uint64_t i = 1; i < 5; ++i)
    all.add(
        std::make_shared<base_vector>(base_vector{{{i}, i}, vector_with_origins(i * 10).dots()}));
  all.add(std::make_shared<base_vector>(base_vector{{{7}, 7}, vector_with_origins(3).dots()}));
  EXPECT_EQ(all.preferred()->id, (dot{{4}, 4}));
  std::string bytes;
  all.encode(bytes);
  std::string_view left = bytes;
  const auto read = base_vector_set::decode(left);
  ASSERT_TRUE(read);
  EXPECT_TRUE(left.empty());
  for (std::uint64_t i = 1; i < 5; ++i)
    EXPECT_EQ(version_vector{read->find({{i}, i})}, vector_with_origins(i * 10)) << i;
  EXPECT_EQ(version_vector{read->find({{7}, 7})}, vector_with_origins(3));
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    std::string_view part{bytes.data(), size};
    EXPECT_FALSE(base_vector_set::decode(part)) << size;
  }
}

}  // namespace
}  // namespace understudy::crdt
