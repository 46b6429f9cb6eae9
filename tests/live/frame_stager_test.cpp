// In which order frames go out to a peer, and in what pieces.
#include "runtime/net/links/frame_stager.hpp"
#include "tests/messages/frame_samples.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace understudy::test {
namespace {

constexpr std::size_t write_bytes = 100'000;

/// Everything that is staged, as it goes out.
std::vector<char> rest_of(frame_stager& stage) {
  std::vector<char> all;
  while (!stage.empty()) {
    std::vector<char> written;
    stage.fill(written, write_bytes);
    EXPECT_LE(written.size(), 2 * write_bytes);
    all.insert(all.end(), written.begin(), written.end());
  }
  return all;
}

/// What a peer reads of it: the previous index of append requests.
std::vector<std::uint64_t> order_of(frame_stager& stage) {
  const auto written = rest_of(stage);
  const auto result = read_all(std::as_bytes(std::span{written}));
  EXPECT_EQ(result.ended, frame_error::none);
  std::vector<std::uint64_t> order;
  for (const auto& each : result.frames) {
    opened_frame opened{each};
    order.push_back(opened.body<message::AppendRequest>().getPreviousIndex());
  }
  return order;
}

/// `number`: its previous index.
frame append(std::uint64_t number, std::size_t bytes, const std::string& to,
             bool overtakes = false) {
  return make_frame<message::AppendRequest>(
      {0, {}, actor_key_of(to), {}, overtakes}, [&](message::AppendRequest::Builder request) {
        request.setPreviousIndex(number);
        request.initEntries(1).init(0, static_cast<unsigned>(bytes));
      });
}

using numbers = std::vector<std::uint64_t>;

TEST(FrameStager, LetsSmallFramesPassALargeOne) {
  frame_stager stage;
  stage.add(append(1, 1'000'000, "x"));
  stage.add(append(2, 10, "y"));
  stage.add_urgent(append(3, 10, "z"));
  EXPECT_EQ(order_of(stage), (numbers{3, 2, 1}));
}

TEST(FrameStager, LetsASmallFramePassALargeOneThatHasBegun) {
  frame_stager stage;
  stage.add(append(1, 1'000'000, "x"));
  std::vector<char> begun;
  stage.fill(begun, write_bytes);
  stage.add(append(2, 10, "y"));
  const auto rest = rest_of(stage);
  wire_reader reader;
  reading result;
  feed(reader, std::as_bytes(std::span{begun}), result);
  EXPECT_TRUE(result.frames.empty());
  feed(reader, std::as_bytes(std::span{rest}).first(1000), result);
  EXPECT_EQ(result.frames.size(), 1u) << "the small one";
}

// The second would be refused before the first, and both sent once more.
TEST(FrameStager, KeepsTheOrderOfWhatGoesToOneActor) {
  frame_stager stage;
  stage.add(append(1, 1'000'000, "x"));
  stage.add(append(2, 10, "x"));
  stage.add(append(3, 10, "x", true));
  EXPECT_EQ(order_of(stage), (numbers{3, 1, 2}));
}

// On a slow link hundreds of KB of small ones wait. A large one that arrived between them would be
// refused, and all sent once more.
TEST(FrameStager, KeepsALargeFrameBehindWhatWasThereBeforeIt) {
  frame_stager stage;
  numbers expected;
  for (std::uint64_t each = 1; each <= 10; ++each) {
    stage.add(append(each, 20'000, "x"));
    expected.push_back(each);
  }
  stage.add(append(11, 70'000, "x"));
  expected.push_back(11);
  EXPECT_EQ(order_of(stage), expected);
}

TEST(FrameStager, GoesOnWithALargeFrameHoweverMuchIsSmall) {
  frame_stager stage;
  stage.add(append(0, 200'000, "x"));
  std::uint64_t number = 0;
  std::vector<char> written;
  wire_reader reader;
  reading result;
  for (int i = 0; i < 4; ++i) {
    for (int each = 0; each < 10; ++each) stage.add(append(++number, 20'000, "y"));
    written.clear();
    stage.fill(written, write_bytes);
    feed(reader, std::as_bytes(std::span{written}), result);
  }
  const auto large =
      std::ranges::count_if(result.frames, [](auto& f) { return f.size() > 200'000; });
  EXPECT_EQ(large, 1);
}

}  // namespace
}  // namespace understudy::test
