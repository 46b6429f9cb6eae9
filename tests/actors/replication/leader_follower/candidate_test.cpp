// Tests a single candidate actor on a manual node. Each test injects frames and checks the vote
// requests and role changes.
#include "actors/replication/leader_follower/candidate.hpp"
#include "tests/actors/replication/leader_follower/fake_log.hpp"
#include "tests/actors/replication/leader_follower/role_fixture.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>

#include "messages/leader_follower.capnp.h"

namespace understudy::test {

using namespace raft;
namespace {

caf::behavior listen_to_role(caf::event_based_actor*, const std::shared_ptr<role_ended>& ended) {
  return {local_handlers{[ended](const role_ended& last) { *ended = last; }}};
}

// A voter in epoch 5 rejects a pre-vote from epoch 0 as stale. If the candidate kept its old epoch
// and the voter had the shorter log, neither node could ever win. Found by seed 5 of the sweep
// ThreeLoseDisks.
TEST(Candidate, AdoptsNewerEpochFromRejection) {
  manual_node at;
  auto store = store_with(std::make_unique<fake_log>());
  const auto* log = store->log.get();
  auto ended = std::make_shared<role_ended>();
  auto replica = at.system().spawn(listen_to_role, ended);
  auto role =
      at.system().spawn<candidate_actor>(make_role_args(at, std::move(store), replica), candidate);
  at.run();
  caf::anon_send(role, make_frame<message::VoteReply>(
                           {0, {node_id_of("b"), test_replica_key()}, test_replica_key(), {5}},
                           [](message::VoteReply::Builder reply) {
                             reply.setForEpoch(1);
                             reply.setPreVote(true);
                           }));
  at.run();
  EXPECT_EQ(ended->next, raft::role::follower);
  EXPECT_EQ(log->vote().epoch, epoch{5});
  EXPECT_TRUE(log->vote().candidate.is_none()) << "no vote was cast in the new epoch yet";
  caf::anon_send_exit(replica, caf::exit_reason::kill);
  at.run();
}

/// A log that reports pending disk writes until the test calls become_idle().
class busy_log final : public fake_log {
 public:
  void attach(caf::actor, callbacks calls) override { calls_ = std::move(calls); }
  bool is_idle() const override { return idle_; }
  void become_idle() {
    idle_ = true;
    calls_.on_durable(last_index());
  }

 private:
  callbacks calls_;
  bool idle_ = false;
};

/// A candidate that has seen a newer epoch, and waits for its disk before it becomes a follower.
class CandidateSteppingDown : public testing::Test {
 protected:
  CandidateSteppingDown() {
    auto log = std::make_unique<busy_log>();
    disk_ = log.get();
    replica_ = at.system().spawn(listen_to_role, ended);
    role = at.system().spawn<candidate_actor>(
        make_role_args(at, store_with(std::move(log)), replica_), candidate);
    at.run();
    caf::anon_send(role, make_frame<message::VoteReply>(from_rival, [](auto) {}));
  }

  ~CandidateSteppingDown() override {
    caf::anon_send_exit(replica_, caf::exit_reason::kill);
    at.run();
  }

  void finish_disk_writes() {
    caf::anon_send(role, task{[this] { disk_->become_idle(); }});
    at.run();
  }

  const envelope from_rival{0, {node_id_of("b"), test_replica_key()}, test_replica_key(), {1}};
  manual_node at;
  std::shared_ptr<role_ended> ended = std::make_shared<role_ended>();
  caf::actor role;

 private:
  busy_log* disk_ = nullptr;
  caf::actor replica_;
};

// Dropping a rival's vote request would leave the group without a leader until the next election.
TEST_F(CandidateSteppingDown, ForwardsVoteRequestToNextRole) {
  const auto request = make_frame<message::VoteRequest>(from_rival, [](auto) {});
  caf::anon_send(role, request);
  at.run();
  EXPECT_TRUE(ended->pending.empty()) << "the candidate waits for its disk";

  finish_disk_writes();
  EXPECT_EQ(ended->next, raft::role::follower);
  ASSERT_EQ(ended->pending.size(), 1u);
  EXPECT_EQ(ended->pending.front().type(), request.type());
}

// Without a reply, `status` would wait for its timeout, and then call a healthy replica unknown.
TEST_F(CandidateSteppingDown, ForwardsTheLatestLocalStatusRequestToNextRole) {
  const envelope from_local{0, {node_id_of("a"), test_replica_key()}, test_replica_key(), {}};
  for (const auto& head : {from_local, from_local, from_rival})
    caf::anon_send(role, make_frame<message::StatusRequest>(head, [](auto) {}));

  finish_disk_writes();
  ASSERT_EQ(ended->pending.size(), 1u);
  EXPECT_EQ(ended->pending.front().type(), capnp::typeId<message::StatusRequest>());
}

TEST(Candidate, DefersLocalMessagesToNextRoleWhenSteppingDown) {
  manual_node at;
  auto role = at.system().spawn<candidate_actor>(
      make_role_args(at, store_with(std::make_unique<fake_log>())), candidate);
  const envelope from_rival{0, {node_id_of("b"), test_replica_key()}, test_replica_key(), {1}};
  post(role, make_frame<message::VoteReply>(from_rival, [](auto) {}));
  post(role, std::string{"for the next role"});
  post(role, make_frame<message::SubmitBatch>(from_rival, [](auto) {}));
  post(role, stop_request{});
  const exit_permitted permit{std::make_shared<deferred_messages>()};
  post(role, permit);
  at.run();
  const auto deferred = permit.deferred->take();
  ASSERT_EQ(deferred.size(), 1u);
  EXPECT_NE(deferred.front().get<std::string>(), nullptr);
}

/// Returns `flag` of each vote request sent since the previous call.
std::vector<bool> vote_request_flags(
    manual_node& at, const std::function<bool(message::VoteRequest::Reader)>& flag) {
  std::vector<bool> flags;
  for (auto& [to, f] : std::exchange(at.network().sent, {})) {
    if (f.type() != capnp::typeId<message::VoteRequest>()) continue;
    opened_frame opened{f};
    flags.push_back(flag(opened.body<message::VoteRequest>()));
  }
  return flags;
}

/// A log whose vote writes complete only when the test runs the stored callbacks.
class slow_vote_log final : public fake_log {
 public:
  void store_vote(understudy::vote v, std::function<void()> then) override {
    fake_log::store_vote(v, [] {});
    waiting.push_back(std::move(then));
  }
  std::vector<std::function<void()>> waiting;
};

// With thousands of groups, vote writes queue behind each other's syncs. Campaigning again before
// the previous vote is durable would lengthen that queue.
TEST(Candidate, DoesNotCampaignAgainBeforeOwnVoteIsDurable) {
  manual_node at;
  auto log = std::make_unique<slow_vote_log>();
  auto& disk = *log;
  auto role =
      at.system().spawn<candidate_actor>(make_role_args(at, store_with(std::move(log))), candidate);
  at.run();
  const auto sent_requests = [&] {
    return vote_request_flags(at, [](auto request) { return request.getPreVote(); });
  };
  EXPECT_FALSE(sent_requests().empty());
  caf::anon_send(role, make_frame<message::VoteReply>(
                           {0, {node_id_of("b"), test_replica_key()}, test_replica_key(), {}},
                           [](message::VoteReply::Builder reply) {
                             reply.setForEpoch(1);
                             reply.setPreVote(true);
                             reply.setGranted(true);
                           }));
  at.run();
  ASSERT_EQ(disk.waiting.size(), 1u);
  at.advance(20 * at.node()->timing.election_timeout_min);
  EXPECT_TRUE(sent_requests().empty());
  EXPECT_EQ(disk.vote().epoch, epoch{1});
  disk.waiting.front()();
  at.run();
  const auto then = sent_requests();
  ASSERT_FALSE(then.empty());
  EXPECT_TRUE(std::ranges::none_of(then, std::identity{}))
      << "expected real vote requests, not pre-votes";
  at.advance(20 * at.node()->timing.election_timeout_min);
  EXPECT_TRUE(sent_requests().empty()) << "the timeout must allow for equally slow voters";
  at.advance(100 * at.node()->timing.election_timeout_min);
  EXPECT_FALSE(sent_requests().empty());
  caf::anon_send_exit(role, caf::exit_reason::kill);
  at.run();
}

// A disk that hung for an hour must not delay the next campaign for hours.
TEST(Candidate, CampaignsAgainSoonAfterItsDiskHasHung) {
  manual_node at;
  auto log = std::make_unique<slow_vote_log>();
  auto& disk = *log;
  auto start = make_role_args(at, store_with(std::move(log)));
  start.transfer = true;
  auto role = at.system().spawn<candidate_actor>(std::move(start), candidate);
  at.run();
  const auto sent_requests = [&] {
    return vote_request_flags(at, [](auto request) { return request.getPreVote(); });
  };
  at.advance(std::chrono::hours{1});
  ASSERT_EQ(disk.waiting.size(), 1u);
  disk.waiting.front()();
  at.run();
  EXPECT_FALSE(sent_requests().empty());
  at.advance(3 * at.node()->timing.request_timeout);
  EXPECT_FALSE(sent_requests().empty());
  caf::anon_send_exit(role, caf::exit_reason::kill);
  at.run();
}

// After a restart, the candidate skips epochs that may have been forgotten. Counting the skipped
// epochs as failed elections would multiply the election timeout by eight.
TEST(Candidate, SkippedEpochsDoNotIncreaseElectionBackoff) {
  manual_node at;
  auto store = store_with(std::make_unique<fake_log>());
  store->epochs_to_skip = 500;
  auto role = at.system().spawn<candidate_actor>(make_role_args(at, std::move(store)), candidate);
  at.run();
  caf::anon_send(role, make_frame<message::VoteReply>(
                           {0, {node_id_of("b"), test_replica_key()}, test_replica_key(), {}},
                           [](message::VoteReply::Builder reply) {
                             reply.setForEpoch(1);
                             reply.setPreVote(true);
                             reply.setGranted(true);
                           }));
  at.run();
  const auto sent_requests = [&] {
    return vote_request_flags(at, [](auto request) { return request.getPreVote(); }).size();
  };
  EXPECT_GT(sent_requests(), 0u);
  at.advance(at.node()->timing.election_timeout_min);
  EXPECT_GT(sent_requests(), 0u) << "the candidate must retry when no vote arrives";
  caf::anon_send_exit(role, caf::exit_reason::kill);
  at.run();
}

class TransferCandidate : public testing::Test {
 protected:
  TransferCandidate() {
    auto log = std::make_unique<slow_vote_log>();
    disk_ = log.get();
    replica_ = node_.system().spawn(listen_to_role, ended_);
    auto start = make_role_args(node_, store_with(std::move(log)), replica_);
    start.transfer = true;
    role_ = node_.system().spawn<candidate_actor>(std::move(start), candidate);
    node_.run();
  }
  ~TransferCandidate() override {
    for (auto& each : {role_, replica_}) caf::anon_send_exit(each, caf::exit_reason::kill);
    node_.run();
  }
  std::size_t vote_requests_sent() {
    return vote_request_flags(node_, [](auto request) { return request.getPreVote(); }).size();
  }
  void receive_vote_from(const std::string& voter) {
    caf::anon_send(role_, make_frame<message::VoteReply>(
                              {0, {node_id_of(voter), test_replica_key()}, test_replica_key(), {1}},
                              [](message::VoteReply::Builder reply) {
                                reply.setForEpoch(1);
                                reply.setGranted(true);
                              }));
    node_.run();
  }
  void make_own_vote_durable() {
    caf::anon_send(role_, task{std::exchange(disk_->waiting.back(), nullptr)});
    node_.run();
  }

  manual_node node_;
  slow_vote_log* disk_ = nullptr;
  std::shared_ptr<role_ended> ended_ = std::make_shared<role_ended>();
  caf::actor replica_;
  caf::actor role_;
};

// Clients wait during a leadership transfer, so the candidate requests votes in parallel with
// syncing its own vote.
TEST_F(TransferCandidate, RequestsVotesAtOnceAndLeadsWhenOwnVoteIsDurable) {
  ended_->next = raft::role::candidate;
  EXPECT_EQ(vote_requests_sent(), 2u);
  receive_vote_from("b");
  receive_vote_from("c");
  EXPECT_EQ(ended_->next, raft::role::candidate)
      << "after a restart, the node could win this epoch again";
  make_own_vote_durable();
  EXPECT_EQ(ended_->next, raft::role::leader);
}

// An old vote no longer counts, because the voter may have lost its disk in the meantime.
TEST_F(TransferCandidate, RequestsVotesAgainIfOwnVoteSyncTookTooLong) {
  ended_->next = raft::role::candidate;
  EXPECT_EQ(vote_requests_sent(), 2u);
  receive_vote_from("b");
  node_.advance(2 * node_.node()->timing.election_timeout_min);
  make_own_vote_durable();
  EXPECT_EQ(ended_->next, raft::role::candidate) << "the vote was too old to count";
  EXPECT_EQ(vote_requests_sent(), 2u);
  receive_vote_from("b");
  EXPECT_EQ(ended_->next, raft::role::leader);
}

// The candidate loses the election that a leadership transfer started. Voters ignore their lease
// grants for transfer elections, and another leader may hold a lease by the next attempt. Only the
// first attempt may therefore set the transfer flag.
TEST(Candidate, SetsTransferFlagOnlyInFirstElection) {
  manual_node at;
  auto start = make_role_args(at, store_with(std::make_unique<fake_log>()));
  start.transfer = true;
  auto role = at.system().spawn<candidate_actor>(std::move(start), candidate);
  at.run();
  const auto transfer_flags = [&] {
    return vote_request_flags(at, [](auto request) { return request.getTransfer(); });
  };
  const auto first = transfer_flags();
  ASSERT_FALSE(first.empty());
  EXPECT_TRUE(std::ranges::all_of(first, std::identity{}));
  at.advance(2 * at.node()->timing.election_timeout_min);
  const auto later = transfer_flags();
  ASSERT_FALSE(later.empty());
  EXPECT_TRUE(std::ranges::none_of(later, std::identity{}));
  caf::anon_send_exit(role, caf::exit_reason::kill);
  at.run();
}

}  // namespace
}  // namespace understudy::test
