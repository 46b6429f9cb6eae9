// Unit tests for the pure membership rules: which members vote, when a configuration takes effect,
// and which changes a leader accepts.
#include "actors/replication/leader_follower/membership/configuration.hpp"

#include <gtest/gtest.h>

namespace understudy::raft {
namespace {

using namespace std::chrono_literals;
using rules::check_conf_change;

group_member voter(const std::string& name) {
  return {node_id_of(name), name, member_kind::voter};
}
group_member learner(const std::string& name) {
  return {node_id_of(name), name, member_kind::learner};
}

group_member of_kind(const std::string& name, member_kind kind) {
  return {node_id_of(name), name, kind};
}

group_configuration abc(std::uint64_t index = 1) {
  return {{index}, {voter("a"), voter("b"), voter("c")}};
}
group_configuration abc_and_learner_d(std::uint64_t index = 4) {
  return {{index}, {voter("a"), voter("b"), voter("c"), learner("d")}};
}

/// Returns a context in which leader a has committed all entries and every follower is reachable.
conf_change_context healthy_context() {
  conf_change_context now;
  now.leader = node_id_of("a");
  now.own_epoch_committed = true;
  now.commit = {9};
  now.lag_max = 1s;
  for (const char* name : {"b", "c", "d"})
    now.followers.push_back({node_id_of(name), true, false, 0s});
  return now;
}

conf_change_context::follower_status& status_of(conf_change_context& s, const std::string& name) {
  for (auto& other : s.followers)
    if (other.node == node_id_of(name)) return other;
  throw std::out_of_range{name};
}

bool contains(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

TEST(Configuration, CountsVotersOnly) {
  const auto four = abc_and_learner_d();
  EXPECT_EQ(four.voter_count(), 3u);
  EXPECT_TRUE(four.is_voter(node_id_of("c")));
  EXPECT_FALSE(four.is_voter(node_id_of("d")));
  EXPECT_FALSE(four.is_voter(node_id_of("e")));
  EXPECT_EQ(four.nodes().size(), 4u);
  EXPECT_EQ(to_string(four), "a, b, c; learner d");
}

TEST(Configuration, RemovesAMemberWhoseNameTheClusterHasForgotten) {
  const group_configuration now{
      {1}, {voter("a"), voter("b"), {node_id_of("c"), "5f3a", member_kind::voter}}};
  const auto decision =
      check_conf_change(now, {conf_change_action::remove, "5f3a"}, healthy_context());
  EXPECT_EQ(to_string(group_configuration{{}, decision.new_members}), "a, b") << decision.text;
}

TEST(Configuration, CountsAndIdentifiesWitnesses) {
  const group_configuration now{{4},
                                {voter("a"), voter("b"), of_kind("w", member_kind::witness),
                                 of_kind("x", member_kind::witness_learner), learner("d")}};
  EXPECT_EQ(now.voter_count(), 3u);
  EXPECT_TRUE(now.is_voter(node_id_of("w")));
  EXPECT_FALSE(now.is_voter(node_id_of("x")));
  EXPECT_TRUE(now.is_witness(node_id_of("w")));
  EXPECT_TRUE(now.is_witness(node_id_of("x")));
  EXPECT_FALSE(now.is_witness(node_id_of("b")));
  EXPECT_FALSE(now.is_witness(node_id_of("nobody")));
  EXPECT_EQ(to_string(now), "a, b; witness w; learner d; learner (witness) x");
  std::string bytes;
  now.save(bytes);
  group_configuration again;
  ASSERT_TRUE(again.load(bytes));
  EXPECT_EQ(again.members(), now.members());
}

TEST(ConfigurationHistory, WitnessNeverCampaigns) {
  configuration_history members;
  members.set_initial({{}, {voter("a"), voter("b"), of_kind("w", member_kind::witness)}});
  EXPECT_TRUE(members.can_campaign(node_id_of("a"), {}));
  EXPECT_FALSE(members.can_campaign(node_id_of("w"), {}));
  members.append({{5}, {voter("a"), voter("b")}});
  EXPECT_FALSE(members.can_campaign(node_id_of("w"), {4}))
      << "a witness must not campaign while its removal is uncommitted";
}

// A node counts as removed only if the removal is committed and no later configuration adds the
// node again.
TEST(ConfigurationHistory, ReportsRemovalOnlyOnceCommitted) {
  const auto c = node_id_of("c");
  const std::vector<group_member> a_and_b{voter("a"), voter("b")};
  configuration_history members;
  members.set_initial({{}, a_and_b});
  EXPECT_FALSE(members.is_removed(c, {9}))
      << "without a configuration in the log, the node may be new";
  members.restore(abc(3));
  EXPECT_FALSE(members.is_removed(c, {4}));
  members.append({{5}, a_and_b});
  EXPECT_FALSE(members.is_removed(c, {4})) << "another leader may revert the removal";
  EXPECT_TRUE(members.is_removed(c, {5}));
  EXPECT_FALSE(members.is_removed(node_id_of("a"), {5}));
  members.compact({5});
  members.append(abc(7));
  EXPECT_FALSE(members.is_removed(c, {6})) << "a later configuration adds the node again";
}

TEST(ConfChange, WitnessRemainsWitnessAfterPromotion) {
  auto now = abc();
  const auto added =
      check_conf_change(now, {conf_change_action::add, "d", true}, healthy_context());
  ASSERT_EQ(added.outcome, conf_change_outcome::propose) << added.text;
  now = {{5}, added.new_members};
  EXPECT_EQ(now.find(node_id_of("d"))->kind, member_kind::witness_learner);
  const auto promoted =
      check_conf_change(now, {conf_change_action::promote, "d"}, healthy_context());
  ASSERT_EQ(promoted.outcome, conf_change_outcome::propose) << promoted.text;
  now = {{6}, promoted.new_members};
  EXPECT_EQ(now.find(node_id_of("d"))->kind, member_kind::witness);
  EXPECT_EQ(now.voter_count(), 4u);
}

// With voters a, w and x, the two witnesses could commit an entry whose data neither witness
// stores, and a restart of a could lose the entry.
TEST(ConfChange, EveryMajorityMustIncludeFullReplica) {
  const auto w = of_kind("w", member_kind::witness);
  auto now = healthy_context();
  for (const char* name : {"w", "x"}) now.followers.push_back({node_id_of(name), true, false, 0s});
  const group_configuration one_each{{1},
                                     {voter("a"), w, of_kind("x", member_kind::witness_learner)}};
  const auto promoted = check_conf_change(one_each, {conf_change_action::promote, "x"}, now);
  EXPECT_EQ(promoted.outcome, conf_change_outcome::rejected);
  EXPECT_TRUE(contains(promoted.text, "configuration a; witness w, x, a majority"))
      << promoted.text;
  const group_configuration two_each{
      {1}, {voter("a"), voter("b"), w, of_kind("x", member_kind::witness)}};
  EXPECT_EQ(check_conf_change(two_each, {conf_change_action::remove, "b"}, now).outcome,
            conf_change_outcome::rejected);
  EXPECT_EQ(check_conf_change(two_each, {conf_change_action::remove, "w"}, now).outcome,
            conf_change_outcome::propose);
  const group_configuration last_pair{{1}, {voter("a"), voter("b"), w}};
  EXPECT_EQ(check_conf_change(last_pair, {conf_change_action::remove, "b"}, now).outcome,
            conf_change_outcome::propose);
}

TEST(ConfChange, WitnessCannotBeLastVoter) {
  const group_configuration now{{1}, {voter("b"), of_kind("w", member_kind::witness)}};
  const auto decision =
      check_conf_change(now, {conf_change_action::remove, "b"}, healthy_context());
  EXPECT_EQ(decision.outcome, conf_change_outcome::rejected);
  EXPECT_TRUE(contains(decision.text, "last voter")) << decision.text;
}

TEST(Configuration, SurvivesSerializationRoundTrip) {
  group_configuration saved{{7}, {voter("a"), {node_id_of("d"), "d", member_kind::learner}}};
  std::string bytes;
  saved.save(bytes);
  group_configuration read;
  ASSERT_TRUE(read.load(bytes));
  EXPECT_EQ(read.index(), log_index{7});
  EXPECT_EQ(read.members(), saved.members());
  EXPECT_EQ(read.voter_count(), 1u);
}

TEST(Configuration, RejectsMalformedBytes) {
  std::string bytes;
  abc_and_learner_d().save(bytes);
  for (std::size_t length = 0; length < bytes.size(); ++length)
    EXPECT_FALSE(group_configuration{}.load(std::string_view{bytes}.substr(0, length))) << length;
  EXPECT_FALSE(group_configuration{}.load(bytes + "x"));
  auto many = bytes;
  many[10] = '\x7f';  // Corrupts the member count.
  EXPECT_FALSE(group_configuration{}.load(many));
}

TEST(ConfigurationHistory, TakesEffectOnAppendAndRevertsOnTruncation) {
  configuration_history members;
  members.set_initial(abc(0));
  members.append(abc(1));
  members.append(abc_and_learner_d(4));
  EXPECT_EQ(members.latest().members().size(), 4u);
  EXPECT_EQ(members.at({3}).members().size(), 3u);
  EXPECT_FALSE(members.truncate_after({4}));
  EXPECT_TRUE(members.truncate_after({3}));
  EXPECT_EQ(members.latest().members().size(), 3u);
  EXPECT_EQ(members.latest().index(), log_index{1});
  EXPECT_TRUE(members.truncate_after({0}));
  EXPECT_EQ(members.latest().index(), log_index{0}) << "the initial members apply again";
}

TEST(ConfigurationHistory, LogOverridesConfigurationFile) {
  configuration_history members;
  members.append(abc(1));
  members.set_initial({{}, {voter("x")}});
  EXPECT_EQ(members.latest().voter_count(), 3u);
  members.compact({1});
  members.set_initial({{}, {voter("x")}});
  EXPECT_EQ(members.latest().voter_count(), 3u);
}

TEST(ConfigurationHistory, CompactionKeepsConfigurationNeededForRevert) {
  configuration_history members;
  members.set_initial(abc(0));
  members.append(abc(1));
  members.append(abc_and_learner_d(4));
  members.compact({3});
  EXPECT_EQ(members.at({3}).index(), log_index{1});
  EXPECT_TRUE(members.truncate_after({3}));
  EXPECT_EQ(members.latest().index(), log_index{1});
}

TEST(ConfigurationHistory, SnapshotReplacesHistory) {
  configuration_history members;
  members.set_initial(abc(0));
  members.append(abc(1));
  members.restore(abc_and_learner_d(40));
  EXPECT_EQ(members.latest().index(), log_index{40});
  EXPECT_FALSE(members.truncate_after({40}));
}

// The removed member may be the only node that has the removal entry (Raft thesis, 4.2.2).
TEST(ConfigurationHistory, RemovedMemberMayCampaignUntilRemovalCommits) {
  configuration_history members;
  members.set_initial(abc(0));
  members.append(abc(1));
  members.append({{6}, {voter("a"), voter("b")}});
  EXPECT_TRUE(members.can_campaign(node_id_of("c"), {5}));
  EXPECT_FALSE(members.can_campaign(node_id_of("c"), {6}));
  EXPECT_FALSE(members.can_campaign(node_id_of("d"), {5}));
  EXPECT_TRUE(members.can_campaign(node_id_of("a"), {6}));
}

TEST(ConfigurationHistory, LearnerNeverCampaigns) {
  configuration_history members;
  members.append(abc_and_learner_d(4));
  EXPECT_FALSE(members.can_campaign(node_id_of("d"), {}));
}

TEST(ConfChange, AddsNodeAsLearner) {
  const auto decision = check_conf_change(abc(), {conf_change_action::add, "d"}, healthy_context());
  EXPECT_EQ(decision.outcome, conf_change_outcome::propose);
  const group_configuration next{{10}, decision.new_members};
  EXPECT_EQ(next.voter_count(), 3u);
  ASSERT_NE(next.find(node_id_of("d")), nullptr);
}

// Without this rule, two leaders could each change the same configuration (Ongaro's correction of
// 2015).
TEST(ConfChange, WaitsForCommitInLeadersOwnEpoch) {
  auto now = healthy_context();
  now.own_epoch_committed = false;
  EXPECT_EQ(check_conf_change(abc(), {conf_change_action::add, "d"}, now).outcome,
            conf_change_outcome::retry_later);
  EXPECT_EQ(check_conf_change(abc(), {conf_change_action::remove, "b"}, now).outcome,
            conf_change_outcome::retry_later);
}

TEST(ConfChange, WaitsForPreviousChangeToCommit) {
  auto now = healthy_context();
  now.commit = {3};
  EXPECT_EQ(
      check_conf_change(abc_and_learner_d(4), {conf_change_action::promote, "d"}, now).outcome,
      conf_change_outcome::retry_later);
  now.commit = {4};
  EXPECT_EQ(
      check_conf_change(abc_and_learner_d(4), {conf_change_action::promote, "d"}, now).outcome,
      conf_change_outcome::propose);
}

TEST(ConfChange, PromotesOnlyCaughtUpLearner) {
  auto now = healthy_context();
  const conf_change_spec promote{conf_change_action::promote, "d"};
  EXPECT_EQ(check_conf_change(abc(), promote, now).outcome, conf_change_outcome::rejected)
      << "d is not a member";
  status_of(now, "d").lag = 1500ms;
  auto decision = check_conf_change(abc_and_learner_d(), promote, now);
  EXPECT_EQ(decision.outcome, conf_change_outcome::rejected);
  EXPECT_TRUE(contains(decision.text, "1500 ms")) << decision.text;
  status_of(now, "d").lag = 1s;
  decision = check_conf_change(abc_and_learner_d(), promote, now);
  EXPECT_EQ(decision.outcome, conf_change_outcome::propose);
  EXPECT_EQ((group_configuration{{10}, decision.new_members}.voter_count()), 4u);
  status_of(now, "d").recovering = true;
  EXPECT_EQ(check_conf_change(abc_and_learner_d(), promote, now).outcome,
            conf_change_outcome::rejected);
  status_of(now, "d").recovering = false;
  status_of(now, "d").reachable = false;
  EXPECT_EQ(check_conf_change(abc_and_learner_d(), promote, now).outcome,
            conf_change_outcome::rejected);
}

TEST(ConfChange, RemovesFailedMemberButKeepsLiveMajority) {
  auto now = healthy_context();
  status_of(now, "c").reachable = false;
  auto decision = check_conf_change(abc(), {conf_change_action::remove, "c"}, now);
  EXPECT_EQ(decision.outcome, conf_change_outcome::propose);
  EXPECT_EQ((group_configuration{{10}, decision.new_members}.voter_count()), 2u);
  decision = check_conf_change(abc(), {conf_change_action::remove, "b"}, now);
  EXPECT_EQ(decision.outcome, conf_change_outcome::rejected)
      << "only a of {a, c} would be reachable";
  EXPECT_EQ(check_conf_change(abc_and_learner_d(), {conf_change_action::remove, "d"}, now).outcome,
            conf_change_outcome::propose)
      << "removing a learner never affects the quorum";
}

TEST(ConfChange, LeaderTransfersLeadershipBeforeOwnRemoval) {
  EXPECT_EQ(check_conf_change(abc(), {conf_change_action::remove, "a"}, healthy_context()).outcome,
            conf_change_outcome::rejected);
  const group_configuration alone{{4}, {voter("a"), learner("d")}};
  EXPECT_EQ(check_conf_change(alone, {conf_change_action::remove, "a"}, healthy_context()).outcome,
            conf_change_outcome::rejected);
}

TEST(ConfChange, LimitsTheNumberOfMembers) {
  std::vector<group_member> many;
  for (std::size_t i = 0; i < members_max; ++i) many.push_back(voter("n" + std::to_string(i)));
  EXPECT_EQ(
      check_conf_change({{1}, many}, {conf_change_action::add, "d"}, healthy_context()).outcome,
      conf_change_outcome::rejected);
}

}  // namespace
}  // namespace understudy::raft
