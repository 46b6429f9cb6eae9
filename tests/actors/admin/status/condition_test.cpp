// Tests the functions that derive a replica's condition from its state.
#include "actors/failover/active_passive/condition.hpp"
#include "actors/replication/leader_follower/condition.hpp"
#include "actors/replication/multi_writer/condition.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

using namespace std::chrono_literals;

replica_condition raft_condition(const raft::replica_facts& facts) {
  return raft::condition_of(facts, /*grace=*/10s);
}

TEST(RaftCondition, WaitsForALeaderOnlyDuringAnOrdinaryElection) {
  raft::replica_facts follower{.is_caught_up = true};
  EXPECT_EQ(raft_condition(follower),
            (replica_condition{service_state::FORWARDS, vote_state::CURRENT}));
  follower.leaderless_for = 9s;
  EXPECT_EQ(raft_condition(follower).service, service_state::WAITS);
  follower.quorum_problem = condition_cause::NO_QUORUM;
  EXPECT_EQ(raft_condition(follower).service, service_state::REFUSES);
  EXPECT_EQ(raft_condition({.leaderless_for = 10s}).service, service_state::REFUSES);
}

TEST(RaftCondition, LetsARemovedReplicaForwardWithoutHeartbeats) {
  EXPECT_EQ(
      raft_condition(
          {.membership = raft::membership::non_voter, .is_retiring = true, .leaderless_for = 1h}),
      (replica_condition{service_state::FORWARDS, vote_state::NONE}));
}

TEST(RaftCondition, HasNoCurrentVoteWithoutTheData) {
  EXPECT_EQ(
      raft_condition({.is_disk_full = true}),
      (replica_condition{service_state::FORWARDS, vote_state::BEHIND, condition_cause::DISK_FULL}));
  EXPECT_EQ(raft_condition({.has_lost_data = true, .is_caught_up = true}).vote, vote_state::LOST);
  EXPECT_EQ(raft_condition({.role = raft::role::bootstrap}).vote, vote_state::LOST);
  EXPECT_EQ(raft_condition({.membership = raft::membership::in_doubt}).vote, vote_state::UNKNOWN);
}

TEST(MultiWriterCondition, SeparatesTheVoteFromTheWayOfTheRequests) {
  using multi_writer::replica_phase;
  const auto own = node_id_of("a");
  multi_writer::replica_facts facts{
      .node = own, .phase = replica_phase::catching_up, .routing = {node_id_of("b"), 2, 3}};
  EXPECT_EQ(condition_of(facts), (replica_condition{service_state::FORWARDS, vote_state::LOST,
                                                    condition_cause::CATCHING_UP, 2, 3}));
  facts.role = multi_writer::replica_role::joining;
  EXPECT_EQ(condition_of(facts).vote, vote_state::NONE);
  facts = {.node = own, .phase = replica_phase::serving, .is_caught_up = true, .routing = {own}};
  EXPECT_EQ(condition_of(facts).service, service_state::SERVES);
  facts.routing.lacks_quorum = true;
  EXPECT_EQ(condition_of(facts), (replica_condition{service_state::REFUSES, vote_state::CURRENT,
                                                    condition_cause::NO_QUORUM, 1, 1}));
}

TEST(LeaseCondition, RefusesUnlessTheNodeHoldsTheLeaseOrCouldTakeItOver) {
  const auto service_of = [](active_passive::member_facts facts) {
    facts.grant = vote_state::CURRENT;
    return condition_of(facts).service;
  };
  EXPECT_EQ(service_of({}), service_state::FORWARDS);
  EXPECT_EQ(service_of({.role = active_passive::role::active}), service_state::SERVES);
  EXPECT_EQ(service_of({.has_obstacle = true}), service_state::REFUSES);
  EXPECT_EQ(service_of({.is_witness = true}), service_state::REFUSES);
  EXPECT_EQ(service_of({.is_witness = true, .hears_holder = true}), service_state::FORWARDS);
}

}  // namespace
}  // namespace understudy
