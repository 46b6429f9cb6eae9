// Unit tests for frame_stager, which orders and fragments the frames that a link sends to a peer.
#include "runtime/live/net/links/frame_stager.hpp"
#include "tests/messages/frame_samples.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace understudy::test {
namespace {

constexpr std::size_t write_bytes = 100'000;

/// Drains the stager and returns the bytes in send order.
std::vector<char> drain_stager(frame_stager& stage) {
  std::vector<char> all;
  while (!stage.empty()) {
    std::vector<char> written;
    stage.fill(written, write_bytes);
    EXPECT_LE(written.size(), 2 * write_bytes);
    all.insert(all.end(), written.begin(), written.end());
  }
  return all;
}

/// Drains the stager and returns the previousIndex of each AppendRequest, in the order in which a
/// peer would receive the frames.
std::vector<std::uint64_t> order_of(frame_stager& stage) {
  const auto written = drain_stager(stage);
  const auto result = read_all(std::as_bytes(std::span{written}));
  EXPECT_EQ(result.ended, frame_error::none);
  std::vector<std::uint64_t> order;
  for (const auto& each : result.frames) {
    opened_frame opened{each};
    order.push_back(opened.body<message::AppendRequest>().getPreviousIndex());
  }
  return order;
}

/// Creates an AppendRequest for the actor `to`. `number` is stored as previousIndex and identifies
/// the frame.
frame append(std::uint64_t number, std::size_t bytes, const std::string& to,
             bool overtakes = false) {
  return make_frame<message::AppendRequest>(
      {0, {}, actor_key_of(to), {}, overtakes}, [&](message::AppendRequest::Builder request) {
        request.setPreviousIndex(number);
        request.initEntries(1).init(0, static_cast<unsigned>(bytes));
      });
}

using numbers = std::vector<std::uint64_t>;

TEST(FrameStager, SmallFramesOvertakeALargeFrame) {
  frame_stager stage;
  stage.add(append(1, 1'000'000, "x"));
  stage.add(append(2, 10, "y"));
  stage.add_urgent(append(3, 10, "z"));
  EXPECT_EQ(order_of(stage), (numbers{3, 2, 1}));
}

TEST(FrameStager, SmallFrameOvertakesAPartiallySentLargeFrame) {
  frame_stager stage;
  stage.add(append(1, 1'000'000, "x"));
  std::vector<char> started;
  stage.fill(started, write_bytes);
  stage.add(append(2, 10, "y"));
  const auto rest = drain_stager(stage);
  wire_reader reader;
  wire_read_result result;
  feed(reader, std::as_bytes(std::span{started}), result);
  EXPECT_TRUE(result.frames.empty());
  feed(reader, std::as_bytes(std::span{rest}).first(1000), result);
  EXPECT_EQ(result.frames.size(), 1u) << "only the small frame is complete";
}

// A follower would reject the second append if it arrived before the first, and the leader would
// have to resend both.
TEST(FrameStager, PreservesTheOrderOfFramesToOneActor) {
  frame_stager stage;
  stage.add(append(1, 1'000'000, "x"));
  stage.add(append(2, 10, "x"));
  stage.add(append(3, 10, "x", true));
  EXPECT_EQ(order_of(stage), (numbers{3, 1, 2}));
}

// On a slow link, hundreds of KB of small appends can be queued. If a large append overtook them,
// the follower would reject the large append and the leader would have to resend all appends.
TEST(FrameStager, LargeFrameDoesNotOvertakeEarlierSmallFrames) {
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

TEST(FrameStager, SmallFramesDoNotStarveALargeFrame) {
  frame_stager stage;
  stage.add(append(0, 200'000, "x"));
  std::uint64_t number = 0;
  std::vector<char> written;
  wire_reader reader;
  wire_read_result result;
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
