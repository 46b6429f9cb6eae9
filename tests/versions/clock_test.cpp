#include "runtime/versions/stamp.hpp"
#include "runtime/versions/vector.hpp"

#include <gtest/gtest.h>

#include <limits>

namespace us::versions {
namespace {

TEST(StampClock, FollowsTheTimeAndNeverGoesBack) {
  stamp_clock clock;
  const auto first = clock.next(1000);
  EXPECT_EQ(first.ms(), 1000);
  const auto second = clock.next(500);  // set back
  EXPECT_GT(second, first);
  EXPECT_GT(clock.next(1001), second);
  EXPECT_EQ(clock.last().ms(), 1001);
}

TEST(StampClock, RunsIntoTheMillisecondsInABurst) {
  stamp_clock clock;
  auto last = clock.next(1);
  for (int i = 0; i < 70000; ++i) {
    const auto next = clock.next(1);
    ASSERT_GT(next, last);
    last = next;
  }
  EXPECT_EQ(last.ms(), 2);
}

TEST(StampClock, GoesOnFromWhatItHeard) {
  stamp_clock clock;
  clock.heard({std::uint64_t{5000} << 16});
  EXPECT_GT(clock.next(1000).ms(), 4999);
}

TEST(StampClock, StopsInTheMiddleOfItsRange) {
  stamp_clock clock;
  clock.heard({std::numeric_limits<std::uint64_t>::max()});
  EXPECT_EQ(clock.next(1000), stamp_clock::last_possible);
  stamp_clock other;
  EXPECT_EQ(other.next(std::numeric_limits<std::int64_t>::max()), stamp_clock::last_possible);
  EXPECT_EQ(other.next(-1), stamp_clock::last_possible);
}

const origin_id vector_a{7};
const origin_id vector_b{9};

TEST(Vector, CoversWhatItWasGivenAndAllBefore) {
  vector v;
  EXPECT_TRUE(v.covers(dot{}));
  EXPECT_FALSE(v.covers({vector_a, 1}));
  v.cover({vector_a, 3});
  v.cover({vector_a, 2});
  EXPECT_TRUE(v.covers({vector_a, 1}));
  EXPECT_FALSE(v.covers({vector_a, 4}));
  EXPECT_FALSE(v.covers({vector_b, 1}));
}

TEST(Vector, IsMergedMetAndToldByItsDifference) {
  vector one;
  one.cover({vector_a, 3});
  one.cover({vector_b, 1});
  vector other;
  other.cover({vector_a, 2});
  other.cover({{8}, 4});
  EXPECT_FALSE(one.covers(other));
  auto both = one;
  both.merge(other);
  EXPECT_TRUE(both.covers(one) && both.covers(other));
  EXPECT_EQ(both.dots().size(), 3u);
  auto common = one;
  common.meet(other);
  vector two;
  two.cover({vector_a, 2});
  EXPECT_EQ(common, two);
  auto caught_up = other;
  caught_up.merge(one.beyond(other));
  EXPECT_EQ(caught_up, both);
}

TEST(Vector, IsReadBackAndRefusedWhenMalformed) {
  vector written;
  written.cover({vector_a, 300});
  written.cover({vector_b, number_max});
  std::string bytes;
  written.encode(bytes);
  std::string_view left = bytes;
  EXPECT_EQ(vector::decode(left), written);
  EXPECT_TRUE(left.empty());
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    std::string_view part{bytes.data(), size};
    EXPECT_EQ(vector::decode(part), std::nullopt) << size;
  }
  std::string_view endless{"\xff\xff\xff\xff\xff\xff\xff\xff\x01 and more"};
  EXPECT_EQ(vector::decode(endless), std::nullopt);
}

/// Of so many origins, each with its own number.
vector many(std::uint64_t count) {
  vector made;
  for (std::uint64_t i = 1; i <= count; ++i) made.cover({{i}, i});
  return made;
}

landmark_ptr mark(const vector& of) {
  return std::make_shared<landmark>(landmark{{vector_b, 1}, of.dots()});
}

// Whatever they rest on, vectors say the same as without.
TEST(Vector, ContinuesOneOfTheSameOriginsThatItCovers) {
  const auto encoded = [](std::initializer_list<dot> dots) {
    vector all;
    for (const auto& each : dots) all.cover(each);
    std::string bytes;
    all.encode(bytes);
    return bytes;
  };
  const auto before = encoded({{{1}, 5}, {{2}, 300}});
  EXPECT_TRUE(vector::continues(before, encoded({{{1}, 5}, {{2}, 301}})));
  EXPECT_FALSE(vector::continues(before, encoded({{{1}, 4}, {{2}, 301}})));
  EXPECT_FALSE(vector::continues(before, encoded({{{1}, 5}, {{3}, 301}})));
  EXPECT_FALSE(vector::continues(before, encoded({{{1}, 5}})));
  EXPECT_FALSE(vector::continues(before.substr(0, 12), before));
}

TEST(Vector, SaysTheSameByALandmark) {
  const auto old = many(100);
  auto more = old;
  more.cover({{50}, 70});
  more.cover({{500}, 1});
  const auto base = mark(old);
  auto small = more;
  small.rebase(base);
  EXPECT_EQ(small.loose(), 2u);
  EXPECT_EQ(small, more);
  EXPECT_EQ(small[{50}], 70u);
  EXPECT_EQ(small[{51}], 51u);
  EXPECT_TRUE(small.covers(more) && more.covers(small) && small.covers(old));
  EXPECT_FALSE(vector{base}.covers(small));
  EXPECT_EQ(small.beyond(vector{base}), more.beyond(old));
  EXPECT_EQ(small.beyond(old), more.beyond(old));
  for (auto* one : {&small, &more}) {
    auto met = *one;
    met.meet(vector{base});
    EXPECT_EQ(met, old);
    auto joined = old;
    joined.merge(*one);
    EXPECT_EQ(joined, more);
    auto from_nothing = vector{};
    from_nothing.cover({{50}, 80});
    from_nothing.merge(*one);
    EXPECT_EQ(from_nothing[{50}], 80u);
    EXPECT_EQ(from_nothing[{500}], 1u);
  }
  auto lacks_some = many(99);
  lacks_some.rebase(base);
  EXPECT_EQ(lacks_some.base(), nullptr) << "it does not cover the landmark";
}

TEST(Landmarks, AreReadBack) {
  landmarks all;
  for (std::uint64_t i = 1; i < 5; ++i)
    all.add(std::make_shared<landmark>(landmark{{{i}, i}, many(i * 10).dots()}));
  all.add(std::make_shared<landmark>(landmark{{{7}, 7}, many(3).dots()}));
  EXPECT_EQ(all.best()->at, (dot{{4}, 4}));
  std::string bytes;
  all.encode(bytes);
  std::string_view left = bytes;
  const auto read = landmarks::decode(left);
  ASSERT_TRUE(read);
  EXPECT_TRUE(left.empty());
  for (std::uint64_t i = 1; i < 5; ++i)
    EXPECT_EQ(vector{read->find({{i}, i})}, many(i * 10)) << i;
  EXPECT_EQ(vector{read->find({{7}, 7})}, many(3));
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    std::string_view part{bytes.data(), size};
    EXPECT_FALSE(landmarks::decode(part)) << size;
  }
}

}  // namespace
}  // namespace us::versions
