// Table-driven unit tests for the pure Raft rules: voting, log matching, commit and follower
// progress (Raft, 5.2 to 5.4; Raft thesis, 9.6).
#include "actors/replication/leader_follower/election/voting_rules.hpp"
#include "actors/replication/leader_follower/log/commit_rules.hpp"
#include "actors/replication/leader_follower/log/log_matching.hpp"
#include "actors/replication/leader_follower/log/tracked_follower.hpp"
#include "actors/replication/leader_follower/roles.hpp"
#include "tests/actors/replication/leader_follower/fake_log.hpp"

#include <gtest/gtest.h>

#include <array>

namespace understudy::raft::rules {
namespace {

constexpr node_id a{1}, b{2}, c{3};

ballot make_ballot(node_id candidate, std::uint64_t epoch, std::uint64_t last_epoch,
                   std::uint64_t last) {
  return {{epoch}, candidate, {{last_epoch}, {last}}};
}

TEST(Vote, IsGrantedOncePerEpoch) {
  EXPECT_TRUE(should_grant_vote({{3}, {}}, {{2}, {5}}, make_ballot(a, 3, 2, 5)));
  EXPECT_FALSE(should_grant_vote({{3}, b}, {{2}, {5}}, make_ballot(a, 3, 2, 5)));
  EXPECT_TRUE(should_grant_vote({{3}, b}, {{2}, {5}}, make_ballot(b, 3, 2, 5)))
      << "the same candidate asks again";
  EXPECT_TRUE(should_grant_vote({{3}, b}, {{2}, {5}}, make_ballot(a, 4, 2, 5)))
      << "a newer epoch has its own vote";
}

TEST(Vote, IsRejectedForOlderEpoch) {
  EXPECT_FALSE(should_grant_vote({{3}, {}}, {{2}, {5}}, make_ballot(a, 2, 2, 9)));
}

TEST(Vote, IsRejectedIfCandidatesLogIsBehind) {
  EXPECT_FALSE(should_grant_vote({{3}, {}}, {{2}, {5}}, make_ballot(a, 4, 2, 4))) << "shorter";
  EXPECT_FALSE(should_grant_vote({{3}, {}}, {{2}, {5}}, make_ballot(a, 4, 1, 99)))
      << "longer, but of an older epoch";
  EXPECT_TRUE(should_grant_vote({{3}, {}}, {{2}, {5}}, make_ballot(a, 4, 3, 1)))
      << "shorter, but of a newer epoch";
}

TEST(PreVote, IsRejectedWhileLeaderIsAlive) {
  EXPECT_FALSE(should_grant_pre_vote({3}, {{2}, {5}}, true, make_ballot(a, 4, 2, 5)));
  EXPECT_TRUE(should_grant_pre_vote({3}, {{2}, {5}}, false, make_ballot(a, 4, 2, 5)));
  EXPECT_FALSE(should_grant_pre_vote({4}, {{2}, {5}}, false, make_ballot(a, 4, 2, 5)))
      << "that epoch is not new";
  EXPECT_FALSE(should_grant_pre_vote({3}, {{2}, {5}}, false, make_ballot(a, 4, 2, 4)))
      << "the candidate's log is behind";
}

TEST(ElectionBackoff, DoublesWithEachLeaderlessEpoch) {
  EXPECT_EQ(rules::election_backoff({5}, {5}), 1u);
  EXPECT_EQ(rules::election_backoff({6}, {5}), 1u) << "the first election after a leader";
  EXPECT_EQ(rules::election_backoff({7}, {5}), 2u);
  EXPECT_EQ(rules::election_backoff({8}, {5}), 4u);
  EXPECT_EQ(rules::election_backoff({500}, {5}), 8u);
  EXPECT_EQ(rules::election_backoff({4}, {5}), 1u);
}

TEST(VoteTally, CountsEveryVoterOnce) {
  vote_tally votes{{a, b, c, node_id_of("d"), node_id_of("e")}};
  EXPECT_FALSE(votes.grant(node_id_of("f"))) << "f is not a voter";
  EXPECT_FALSE(votes.grant(a));
  EXPECT_FALSE(votes.grant(b));
  EXPECT_FALSE(votes.grant(b));
  EXPECT_TRUE(votes.grant(c));
  EXPECT_TRUE(vote_tally{std::vector{a}}.grant(a));
}

// A voter that may have lost entries is uncertain. A candidate needs a majority of certain voters,
// or all voters.
TEST(VoteTally, NeedsMajorityOfCertainVotersOrAllVoters) {
  vote_tally three{{a, b, c}};
  EXPECT_FALSE(three.grant(a));
  EXPECT_FALSE(three.grant(b, false)) << "b may have lost entries that it committed with c";
  EXPECT_FALSE(three.has_certain_majority());
  EXPECT_TRUE(three.grant(c, false)) << "all voters have granted their vote";
  EXPECT_FALSE(three.has_certain_majority());
  vote_tally sure{{a, b, c}};
  EXPECT_FALSE(sure.grant(b, false));
  EXPECT_FALSE(sure.grant(a));
  EXPECT_TRUE(sure.grant(c));
  EXPECT_TRUE(sure.has_certain_majority());
  vote_tally four{{a, b, c, node_id_of("d")}};
  EXPECT_FALSE(four.grant(a));
  EXPECT_FALSE(four.grant(b));
  EXPECT_FALSE(four.grant(c, false)) << "two certain voters of four are not a majority";
  EXPECT_TRUE(four.grant(node_id_of("d")));
  EXPECT_TRUE(four.has_certain_majority());
}

TEST(LogMatching, AcceptsMatchingPreviousEntry) {
  test::fake_log log{{1, 1, 2}};
  EXPECT_TRUE(match_previous(log, {3}, {2}, {0}).accepted);
  EXPECT_TRUE(match_previous(log, {2}, {1}, {0}).accepted);
  EXPECT_TRUE(match_previous(log, {0}, {0}, {0}).accepted) << "index 0 matches every log";
}

TEST(LogMatching, RejectsGapAndHintsAtEndOfLog) {
  test::fake_log log{{1, 1, 2}};
  const auto verdict = match_previous(log, {7}, {2}, {0});
  EXPECT_FALSE(verdict.accepted);
  EXPECT_EQ(verdict.hint, log_index{4});
}

TEST(LogMatching, HintSkipsConflictingEpochButNotCommittedEntries) {
  test::fake_log log{{1, 1, 2, 2, 2}};
  EXPECT_EQ(match_previous(log, {5}, {3}, {0}).hint, log_index{3});
  EXPECT_EQ(match_previous(log, {5}, {3}, {3}).hint, log_index{4});
}

TEST(LogMatching, CountsEntriesAlreadyPresent) {
  test::fake_log log{{1, 1, 2}};
  auto entry = [](std::uint64_t index, std::uint64_t epoch) {
    return log_entry{{index}, {epoch}, nullptr};
  };
  EXPECT_EQ(count_already_present(log, {entry(2, 1), entry(3, 2)}), 2u);
  EXPECT_EQ(count_already_present(log, {entry(2, 1), entry(3, 3), entry(4, 3)}), 1u)
      << "conflict at 3";
  EXPECT_EQ(count_already_present(log, {entry(4, 2)}), 0u);
}

TEST(Commit, NeedsMajority) {
  const auto match_of = [](std::vector<log_index> matches) { return majority_match(matches); };
  EXPECT_EQ(match_of({{5}, {3}, {1}}), log_index{3});
  EXPECT_EQ(match_of({{5}, {5}, {1}, {1}}), log_index{1}) << "half is no majority";
  EXPECT_EQ(match_of({{9}}), log_index{9});
  EXPECT_EQ(match_of({}), log_index{});
}

// Counting replicas never commits an entry from an earlier epoch (Raft thesis, figure 3.7; LogCabin
// issue 44).
TEST(Commit, CountsReplicasOnlyForCurrentEpoch) {
  EXPECT_FALSE(can_commit({4}, {2}, epoch{2}, {4}));
  EXPECT_TRUE(can_commit({4}, {2}, epoch{4}, {4}));
  EXPECT_FALSE(can_commit({2}, {2}, epoch{4}, {4})) << "nothing new";
  EXPECT_FALSE(can_commit({9}, {2}, std::nullopt, {4}));
}

TEST(Roles, AllowOnlyValidTransitions) {
  const role all[] = {role::follower, role::candidate, role::leader};
  std::string table;
  for (auto from : all)
    for (auto to : all)
      if (is_valid_transition(from, to)) table += to_string(from) + "->" + to_string(to) + " ";
  EXPECT_EQ(table,
            "follower->follower follower->candidate candidate->follower candidate->leader "
            "leader->follower ");
}

TEST(Progress, ProbesUntilAcceptedThenPipelinesWithinWindow) {
  follower_progress p{progress_state::probing, {5}};
  EXPECT_TRUE(p.can_send(100));
  p.on_sent({6}, 60);
  EXPECT_FALSE(p.can_send(100)) << "probing: one at a time";
  p.on_acknowledged({6});
  EXPECT_EQ(p.next(), log_index{7});
  p.on_sent({7}, 60);
  EXPECT_TRUE(p.can_send(100));
  p.on_sent({8}, 60);
  EXPECT_FALSE(p.can_send(100)) << "the window is full";
  p.on_acknowledged({7});
  EXPECT_EQ(p.inflight_bytes(), 60u);
  EXPECT_TRUE(p.can_send(100));
}

TEST(Progress, RewindsToHintButNotBelowMatchIndex) {
  follower_progress p;
  p.on_acknowledged({4});
  p.on_sent({9}, 10);
  p.on_rejected({2}, false);
  EXPECT_EQ(p.next(), log_index{5});
  EXPECT_EQ(p.inflight_bytes(), 0u);
  p.on_rejected({99}, false);
  EXPECT_EQ(p.next(), log_index{5}) << "a hint beyond what was sent does not skip entries";
  EXPECT_TRUE(p.can_send(100));
}

// If a follower has lost acknowledged entries, resending on every rejection causes a livelock.
TEST(Progress, PausesWhenFollowerRejectsAcknowledgedEntries) {
  follower_progress p;
  p.on_acknowledged({4});
  p.on_rejected({2}, false);
  EXPECT_FALSE(p.can_send(100));
  p.on_acknowledged({4});
  EXPECT_TRUE(p.can_send(100)) << "the rejection was stale";
}

TEST(Progress, PausesForUnreachableFollowerUntilItReplies) {
  follower_progress p;
  p.on_acknowledged({4});
  p.on_sent({9}, 10);
  p.reset_inflight();
  EXPECT_EQ(p.next(), log_index{5});
  EXPECT_FALSE(p.can_send(100));
  p.on_acknowledged({4});
  EXPECT_TRUE(p.can_send(100));
}

/// Returns a progress in `state` with the match index 4 and the next index 10.
follower_progress progress_in(progress_state state) {
  follower_progress p;
  p.on_acknowledged({4});
  p.on_sent({state == progress_state::replicating ? 9u : 20u}, 10);
  if (state == progress_state::replicating) return p;
  p.on_rejected({state == progress_state::probing ? 10u : 9u}, false);
  if (state == progress_state::probe_sent) p.on_sent({9}, 10);
  return p;
}

TEST(Progress, FollowsTheTransitionTable) {
  using enum progress_state;
  struct transition {
    const char* event;
    void (*apply)(follower_progress&);
    std::array<progress_state, 3> to;  ///< From probing, probe_sent and replicating.
    log_index next;
  };
  const std::vector<transition> table{
      {"sent", [](auto& p) { p.on_sent({12}, 1); }, {probe_sent, probe_sent, replicating}, {13}},
      {"acknowledged",
       [](auto& p) { p.on_acknowledged({6}); },
       {replicating, replicating, replicating},
       {10}},
      {"rejected", [](auto& p) { p.on_rejected({7}, false); }, {probing, probing, probing}, {7}},
      {"stale rejection",
       [](auto& p) { p.on_rejected({4}, false); },
       {probe_sent, probe_sent, probe_sent},
       {5}},
      {"timed out", [](auto& p) { p.reset_inflight(); }, {probe_sent, probe_sent, probe_sent}, {5}},
      {"snapshot",
       [](auto& p) { p.on_snapshot_installed({30}); },
       {probing, probing, probing},
       {31}},
      {"stale snapshot",
       [](auto& p) { p.on_snapshot_installed({3}); },
       {probe_sent, probe_sent, probe_sent},
       {5}},
      {"log lost", [](auto& p) { p.on_log_lost(); }, {probing, probing, probing}, {1}},
  };
  for (const auto& row : table)
    for (const auto from : {probing, probe_sent, replicating}) {
      const auto column = static_cast<std::size_t>(from);
      SCOPED_TRACE(std::string{row.event} + " in state " + std::to_string(column));
      auto p = progress_in(from);
      ASSERT_EQ(p.state(), from);
      row.apply(p);
      EXPECT_EQ(p.state(), row.to.at(column));
      EXPECT_EQ(p.next(), row.next);
      EXPECT_LT(p.match(), p.next());
      EXPECT_EQ(p.can_send(100), p.state() != probe_sent);
    }
}

TEST(Progress, PausesForFullDiskUntilRetryOrAcknowledgement) {
  auto p = progress_in(progress_state::replicating);
  p.on_rejected({5}, true);
  EXPECT_FALSE(p.can_send(100));
  p.retry_full_disk();
  EXPECT_TRUE(p.can_send(100));
  p.on_rejected({5}, true);
  p.on_snapshot_installed({30});
  EXPECT_FALSE(p.can_send(100)) << "a snapshot frees no disk space";
  p.on_acknowledged({30});
  EXPECT_TRUE(p.can_send(100));
}

TEST(Progress, PausesDuringLogReadInEveryState) {
  auto p = progress_in(progress_state::probing);
  p.begin_log_read();
  EXPECT_FALSE(p.can_send(100));
  p.on_acknowledged({9});
  EXPECT_FALSE(p.can_send(100));
  p.end_log_read();
  EXPECT_TRUE(p.can_send(100));
}

TEST(FollowerContact, GrantsGracePeriodAfterQuiescenceUnlessSuspected) {
  const time_point start{std::chrono::seconds{1}};
  const auto later = start + std::chrono::seconds{60};
  follower_contact contact{start};
  contact.set_suspected(true);
  EXPECT_FALSE(contact.restart_timeouts(later));
  EXPECT_EQ(contact.round_sent_at(), start);
  contact.set_suspected(false);
  EXPECT_TRUE(contact.restart_timeouts(later));
  EXPECT_EQ(contact.round_sent_at(), later);
  EXPECT_EQ(contact.lease_granted_until(), time_point{}) << "only a reply extends the lease";
}

TEST(FollowerDisk, NeedsNewAdmissionAfterReplacement) {
  follower_disk disk;
  disk.on_report({.id = 1, .recovering = true});
  disk.on_admission_requested({7, {9}});
  ASSERT_TRUE(disk.admission().has_value());
  disk.on_replaced(true);
  EXPECT_FALSE(disk.admission().has_value());
  EXPECT_TRUE(disk.has_lost_votes());
}

}  // namespace
}  // namespace understudy::raft::rules
