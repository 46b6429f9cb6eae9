// Unit tests for the pure rules that release a pending reply, for each acknowledgement mode.
#include "actors/replication/leader_follower/log/commit_rules.hpp"

#include <gtest/gtest.h>

#include <vector>

namespace understudy::raft {
namespace {

pending_reply make_reply(acknowledgement when, std::uint64_t index, std::uint64_t round = 0) {
  return {{index}, round, {}, {}, when};
}

// The leader's log ends at entry 9. Entry 7 is durable on the leader, entry 5 on a majority, and
// entry 4 on every in-sync replica.
constexpr reply_watermarks now{{9}, {7}, {5}, {4}, 2};

TEST(ReplyRelease, AsyncWaitsForLeadersDisk) {
  EXPECT_TRUE(can_release(make_reply(acknowledgement::async, 7), now));
  EXPECT_FALSE(can_release(make_reply(acknowledgement::async, 8), now));
}

TEST(ReplyRelease, QuorumWaitsForCommitAndHeartbeatRound) {
  EXPECT_TRUE(can_release(make_reply(acknowledgement::quorum, 5), now));
  EXPECT_FALSE(can_release(make_reply(acknowledgement::quorum, 6), now));
  EXPECT_TRUE(can_release(make_reply(acknowledgement::quorum, 5, 2), now));
  EXPECT_FALSE(can_release(make_reply(acknowledgement::quorum, 5, 3), now));
}

TEST(ReplyRelease, AllAlsoWaitsForEveryInSyncFollower) {
  EXPECT_TRUE(can_release(make_reply(acknowledgement::all, 4), now));
  EXPECT_FALSE(can_release(make_reply(acknowledgement::all, 5), now));
  constexpr reply_watermarks not_committed{{9}, {7}, {5}, {7}, 2};
  EXPECT_FALSE(can_release(make_reply(acknowledgement::all, 6), not_committed))
      << "the in-sync set may be smaller than a majority";
}

TEST(ReplyRelease, ModesDoNotBlockEachOther) {
  reply_queue queue;
  queue.push(make_reply(acknowledgement::all, 5), {4});
  queue.push(make_reply(acknowledgement::quorum, 6), {4});
  queue.push(make_reply(acknowledgement::async, 6), {4});
  queue.push(make_reply(acknowledgement::async, 8), {4});
  queue.push(make_reply(acknowledgement::async, 7), {4});  // Queued behind the reply for entry 8.
  std::vector<std::uint64_t> left;
  queue.release(now, [&](const pending_reply& reply) { left.push_back(reply.index.value); });
  EXPECT_EQ(left, std::vector<std::uint64_t>{6});
  queue.release({{9}, {9}, {9}, {9}, 2},
                [&](const pending_reply& reply) { left.push_back(reply.index.value); });
  EXPECT_EQ(left, (std::vector<std::uint64_t>{6, 8, 7, 6, 5}));
  EXPECT_TRUE(queue.empty());
}

TEST(ReplyRelease, CommittedReplyDoesNotWaitForLaterCommits) {
  reply_queue queue;
  queue.push(make_reply(acknowledgement::quorum, 6), {4});
  queue.push(make_reply(acknowledgement::quorum, 4, 2), {4});
  queue.push(make_reply(acknowledgement::quorum, 4, 3), {4});
  std::vector<std::uint64_t> left;
  queue.release(now, [&](const pending_reply& reply) { left.push_back(reply.round); });
  EXPECT_EQ(left, std::vector<std::uint64_t>{2});
  EXPECT_FALSE(queue.empty());
}

}  // namespace
}  // namespace understudy::raft
