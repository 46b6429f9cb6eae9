// The rules of a group's members: who votes, when a change takes effect, what a leader answers.
#include "actors/leader_follower/membership/configuration.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

using namespace std::chrono_literals;
using rules::check_conf_change;

group_member voter(const std::string& name) {
  return {node_id_of(name), name, "", member_kind::voter};
}
group_member learner(const std::string& name) {
  return {node_id_of(name), name, "", member_kind::learner};
}

group_member of_kind(const std::string& name, member_kind kind) {
  return {node_id_of(name), name, "", kind};
}

group_configuration abc(std::uint64_t index = 1) {
  return {{index}, {voter("a"), voter("b"), voter("c")}};
}
group_configuration abc_and_learner_d(std::uint64_t index = 4) {
  return {{index}, {voter("a"), voter("b"), voter("c"), learner("d")}};
}

/// Leader a has committed everything, and hears everybody.
conf_change_context all_is_well() {
  conf_change_context now;
  now.leader = node_id_of("a");
  now.own_epoch_committed = true;
  now.commit = {9};
  now.lag_max = 1s;
  now.knows_address = true;
  for (const char* name : {"b", "c", "d"})
    now.followers.push_back({node_id_of(name), true, false, 0s});
  return now;
}

conf_change_context::follower_status& at(conf_change_context& s, const std::string& name) {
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

TEST(Configuration, CountsWitnessesAndTellsThemApart) {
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

TEST(Membership, AWitnessDoesNotStand) {
  configuration_history members;
  members.set_initial({{}, {voter("a"), voter("b"), of_kind("w", member_kind::witness)}});
  EXPECT_TRUE(members.can_campaign(node_id_of("a"), {}));
  EXPECT_FALSE(members.can_campaign(node_id_of("w"), {}));
  members.append({{5}, {voter("a"), voter("b")}});
  EXPECT_FALSE(members.can_campaign(node_id_of("w"), {4}))
      << "nor while its removal is not committed";
}

// It knows once the group has committed that; not before, and not when it is to come back.
TEST(Membership, KnowsWhoWasRemoved) {
  const auto c = node_id_of("c");
  const std::vector<group_member> a_and_b{voter("a"), voter("b")};
  configuration_history members;
  members.set_initial({{}, a_and_b});
  EXPECT_FALSE(members.is_removed(c, {9}))
      << "no configuration is in the log: it may be a new node";
  members.restore(abc(3));
  EXPECT_FALSE(members.is_removed(c, {4}));
  members.append({{5}, a_and_b});
  EXPECT_FALSE(members.is_removed(c, {4})) << "another leader may undo it";
  EXPECT_TRUE(members.is_removed(c, {5}));
  EXPECT_FALSE(members.is_removed(node_id_of("a"), {5}));
  members.compact({5});
  members.append(abc(7));
  EXPECT_FALSE(members.is_removed(c, {6})) << "it is to come back";
}

TEST(JudgeChange, AWitnessIsPromotedToOneAndStaysOne) {
  auto now = abc();
  const auto added =
      check_conf_change(now, {conf_change_action::add, "d", "", true}, all_is_well());
  ASSERT_EQ(added.verdict, conf_change_verdict::propose) << added.text;
  now = {{5}, added.new_members};
  EXPECT_EQ(now.find(node_id_of("d"))->kind, member_kind::witness_learner);
  const auto otherwise =
      check_conf_change(now, {conf_change_action::add, "d", "", false}, all_is_well());
  EXPECT_EQ(otherwise.verdict, conf_change_verdict::rejected);
  EXPECT_TRUE(contains(otherwise.text, "empty its data directory")) << otherwise.text;
  const auto promoted =
      check_conf_change(now, {conf_change_action::promote, "d", ""}, all_is_well());
  ASSERT_EQ(promoted.verdict, conf_change_verdict::propose) << promoted.text;
  now = {{6}, promoted.new_members};
  EXPECT_EQ(now.find(node_id_of("d"))->kind, member_kind::witness);
  EXPECT_EQ(now.voter_count(), 4u);
}

// Of a, w and x two could commit what neither has, and a restart of a could undo it.
TEST(JudgeChange, EveryMajorityHasOneThatKeepsTheRecords) {
  const auto w = of_kind("w", member_kind::witness);
  auto now = all_is_well();
  for (const char* name : {"w", "x"}) now.followers.push_back({node_id_of(name), true, false, 0s});
  const group_configuration one_each{{1},
                                     {voter("a"), w, of_kind("x", member_kind::witness_learner)}};
  const auto promoted = check_conf_change(one_each, {conf_change_action::promote, "x", ""}, now);
  EXPECT_EQ(promoted.verdict, conf_change_verdict::rejected);
  EXPECT_TRUE(contains(promoted.text, "of a; witness w, x a majority")) << promoted.text;
  const group_configuration two_each{
      {1}, {voter("a"), voter("b"), w, of_kind("x", member_kind::witness)}};
  EXPECT_EQ(check_conf_change(two_each, {conf_change_action::remove, "b", ""}, now).verdict,
            conf_change_verdict::rejected);
  EXPECT_EQ(check_conf_change(two_each, {conf_change_action::remove, "w", ""}, now).verdict,
            conf_change_verdict::propose);
  const group_configuration last_pair{{1}, {voter("a"), voter("b"), w}};
  EXPECT_EQ(check_conf_change(last_pair, {conf_change_action::remove, "b", ""}, now).verdict,
            conf_change_verdict::propose);
}

TEST(JudgeChange, AWitnessDoesNotStayAlone) {
  const group_configuration now{{1}, {voter("b"), of_kind("w", member_kind::witness)}};
  const auto judged = check_conf_change(now, {conf_change_action::remove, "b", ""}, all_is_well());
  EXPECT_EQ(judged.verdict, conf_change_verdict::rejected);
  EXPECT_TRUE(contains(judged.text, "last voter")) << judged.text;
}

TEST(Configuration, ComesBackFromASnapshotAsItWas) {
  group_configuration with_address{
      {7}, {voter("a"), {node_id_of("d"), "d", "host:1", member_kind::learner}}};
  std::string bytes;
  with_address.save(bytes);
  group_configuration read;
  ASSERT_TRUE(read.load(bytes));
  EXPECT_EQ(read.index(), log_index{7});
  EXPECT_EQ(read.members(), with_address.members());
  EXPECT_EQ(read.voter_count(), 1u);
}

TEST(Configuration, RefusesBytesThatAreNone) {
  std::string bytes;
  abc_and_learner_d().save(bytes);
  for (std::size_t length = 0; length < bytes.size(); ++length)
    EXPECT_FALSE(group_configuration{}.load(std::string_view{bytes}.substr(0, length))) << length;
  EXPECT_FALSE(group_configuration{}.load(bytes + "x"));
  auto many = bytes;
  many[10] = '\x7f';  // of the count
  EXPECT_FALSE(group_configuration{}.load(many));
}

TEST(Membership, IsInForceFromTheEntryOnAndUndoneWhenThatIsCut) {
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
  EXPECT_EQ(members.latest().index(), log_index{0}) << "the founders again";
}

TEST(Membership, OfTheLogOverridesTheConfigurationFile) {
  configuration_history members;
  members.append(abc(1));
  members.set_initial({{}, {voter("x")}});
  EXPECT_EQ(members.latest().voter_count(), 3u);
  members.compact({1});
  members.set_initial({{}, {voter("x")}});
  EXPECT_EQ(members.latest().voter_count(), 3u);
}

TEST(Membership, KeepsWhatMayComeBack) {
  configuration_history members;
  members.set_initial(abc(0));
  members.append(abc(1));
  members.append(abc_and_learner_d(4));
  members.compact({3});
  EXPECT_EQ(members.at({3}).index(), log_index{1});
  EXPECT_TRUE(members.truncate_after({3}));
  EXPECT_EQ(members.latest().index(), log_index{1});
}

TEST(Membership, ASnapshotReplacesIt) {
  configuration_history members;
  members.set_initial(abc(0));
  members.append(abc(1));
  members.restore(abc_and_learner_d(40));
  EXPECT_EQ(members.latest().index(), log_index{40});
  EXPECT_FALSE(members.truncate_after({40}));
}

// Thesis 4.2.2: who is removed may be the only one that has the entry.
TEST(Membership, TheRemovedOneStandsUntilItsRemovalIsCommitted) {
  configuration_history members;
  members.set_initial(abc(0));
  members.append(abc(1));
  members.append({{6}, {voter("a"), voter("b")}});
  EXPECT_TRUE(members.can_campaign(node_id_of("c"), {5}));
  EXPECT_FALSE(members.can_campaign(node_id_of("c"), {6}));
  EXPECT_FALSE(members.can_campaign(node_id_of("d"), {5}));
  EXPECT_TRUE(members.can_campaign(node_id_of("a"), {6}));
}

TEST(Membership, ALearnerNeverStands) {
  configuration_history members;
  members.append(abc_and_learner_d(4));
  EXPECT_FALSE(members.can_campaign(node_id_of("d"), {}));
}

TEST(MemberChange, AddsAsLearner) {
  const auto judged =
      check_conf_change(abc(), {conf_change_action::add, "d", "host:1"}, all_is_well());
  EXPECT_EQ(judged.verdict, conf_change_verdict::propose);
  const group_configuration next{{10}, judged.new_members};
  EXPECT_EQ(next.voter_count(), 3u);
  ASSERT_NE(next.find(node_id_of("d")), nullptr);
  EXPECT_EQ(next.find(node_id_of("d"))->address, "host:1");
}

// Ongaro's correction of 2015: else two leaders may each change the same configuration.
TEST(MemberChange, WaitsForAnEntryOfTheLeadersOwnEpoch) {
  auto now = all_is_well();
  now.own_epoch_committed = false;
  EXPECT_EQ(check_conf_change(abc(), {conf_change_action::add, "d", ""}, now).verdict,
            conf_change_verdict::retry_later);
  EXPECT_EQ(check_conf_change(abc(), {conf_change_action::remove, "a", ""}, now).verdict,
            conf_change_verdict::retry_later);
}

TEST(MemberChange, WaitsForTheOneBeforeIt) {
  auto now = all_is_well();
  now.commit = {3};
  EXPECT_EQ(
      check_conf_change(abc_and_learner_d(4), {conf_change_action::promote, "d", ""}, now).verdict,
      conf_change_verdict::retry_later);
  now.commit = {4};
  EXPECT_EQ(
      check_conf_change(abc_and_learner_d(4), {conf_change_action::promote, "d", ""}, now).verdict,
      conf_change_verdict::propose);
}

TEST(MemberChange, IsDoneOnceHoweverOftenItIsAskedFor) {
  const auto now = all_is_well();
  EXPECT_EQ(check_conf_change(abc_and_learner_d(), {conf_change_action::add, "d", ""}, now).verdict,
            conf_change_verdict::already_applied);
  EXPECT_EQ(check_conf_change(abc(), {conf_change_action::promote, "b", ""}, now).verdict,
            conf_change_verdict::already_applied);
  EXPECT_EQ(check_conf_change(abc(), {conf_change_action::remove, "d", ""}, now).verdict,
            conf_change_verdict::already_applied);
}

TEST(MemberChange, OfAnAddressIsRefused) {
  const group_configuration with{
      {2}, {voter("a"), {node_id_of("d"), "d", "host:1", member_kind::learner}}};
  EXPECT_EQ(
      check_conf_change(with, {conf_change_action::add, "d", "host:2"}, all_is_well()).verdict,
      conf_change_verdict::rejected);
  EXPECT_EQ(
      check_conf_change(with, {conf_change_action::add, "d", "host:1"}, all_is_well()).verdict,
      conf_change_verdict::already_applied);
}

// A founder's address is in the configuration files only.
TEST(MemberChange, OfTheAddressThatTheFileHasIsRefused) {
  auto now = all_is_well();
  now.configured_address = "host:1";
  const auto judged = check_conf_change(abc(), {conf_change_action::add, "b", "host:2"}, now);
  EXPECT_EQ(judged.verdict, conf_change_verdict::rejected);
  EXPECT_TRUE(contains(judged.text, "b is a member with the address host:1")) << judged.text;
  for (const char* same : {"", "host:1"})
    EXPECT_EQ(check_conf_change(abc(), {conf_change_action::add, "b", same}, now).verdict,
              conf_change_verdict::already_applied);
}

// It may be asked for again, and a wrong name must not look as if it had gone well.
TEST(MemberChange, RemovesNobodyWhomItDoesNotKnow) {
  auto now = all_is_well();
  const conf_change_spec remove{conf_change_action::remove, "e", ""};
  EXPECT_EQ(check_conf_change(abc(), remove, now).verdict, conf_change_verdict::already_applied);
  now.knows_address = false;
  const auto judged = check_conf_change(abc(), remove, now);
  EXPECT_EQ(judged.verdict, conf_change_verdict::rejected);
  EXPECT_TRUE(contains(judged.text, "there is no member e")) << judged.text;
  EXPECT_EQ(check_conf_change(abc(), {conf_change_action::remove, "b", ""}, now).verdict,
            conf_change_verdict::propose);
}

TEST(MemberChange, NeedsAnAddress) {
  auto now = all_is_well();
  now.knows_address = false;
  const auto judged = check_conf_change(abc(), {conf_change_action::add, "d", ""}, now);
  EXPECT_EQ(judged.verdict, conf_change_verdict::rejected);
  EXPECT_TRUE(contains(judged.text, "--address")) << judged.text;
}

TEST(MemberChange, PromotesOnlyWhoHasCaughtUp) {
  auto now = all_is_well();
  const conf_change_spec promote{conf_change_action::promote, "d", ""};
  EXPECT_EQ(check_conf_change(abc(), promote, now).verdict, conf_change_verdict::rejected)
      << "no member";
  at(now, "d").lag = 1500ms;
  auto judged = check_conf_change(abc_and_learner_d(), promote, now);
  EXPECT_EQ(judged.verdict, conf_change_verdict::rejected);
  EXPECT_TRUE(contains(judged.text, "1500 ms")) << judged.text;
  at(now, "d").lag = 1s;
  judged = check_conf_change(abc_and_learner_d(), promote, now);
  EXPECT_EQ(judged.verdict, conf_change_verdict::propose);
  EXPECT_EQ((group_configuration{{10}, judged.new_members}.voter_count()), 4u);
  at(now, "d").recovering = true;
  EXPECT_EQ(check_conf_change(abc_and_learner_d(), promote, now).verdict,
            conf_change_verdict::rejected);
  at(now, "d").recovering = false;
  at(now, "d").reachable = false;
  EXPECT_EQ(check_conf_change(abc_and_learner_d(), promote, now).verdict,
            conf_change_verdict::rejected);
}

TEST(MemberChange, RemovesADeadOneButNotTheMajority) {
  auto now = all_is_well();
  at(now, "c").reachable = false;
  auto judged = check_conf_change(abc(), {conf_change_action::remove, "c", ""}, now);
  EXPECT_EQ(judged.verdict, conf_change_verdict::propose);
  EXPECT_EQ((group_configuration{{10}, judged.new_members}.voter_count()), 2u);
  judged = check_conf_change(abc(), {conf_change_action::remove, "b", ""}, now);
  EXPECT_EQ(judged.verdict, conf_change_verdict::rejected) << "a alone of {a, c} would be left";
  EXPECT_EQ(
      check_conf_change(abc_and_learner_d(), {conf_change_action::remove, "d", ""}, now).verdict,
      conf_change_verdict::propose)
      << "a learner is never needed";
}

TEST(MemberChange, TheLeaderHandsOverBeforeItIsRemoved) {
  EXPECT_EQ(check_conf_change(abc(), {conf_change_action::remove, "a", ""}, all_is_well()).verdict,
            conf_change_verdict::transfer_leadership);
  const group_configuration alone{{4}, {voter("a"), learner("d")}};
  EXPECT_EQ(check_conf_change(alone, {conf_change_action::remove, "a", ""}, all_is_well()).verdict,
            conf_change_verdict::rejected);
}

// Of those that would be left, one has priority 0 and one keeps no records.
TEST(MemberChange, LeavesOneThatMayLead) {
  const group_configuration with{
      {4}, {voter("a"), voter("b"), voter("c"), of_kind("w", member_kind::witness)}};
  auto now = all_is_well();
  now.followers.push_back({node_id_of("w"), true, false, {}});
  now.zero_priority_nodes = {node_id_of("c")};
  const auto judged = check_conf_change(with, {conf_change_action::remove, "b", ""}, now);
  EXPECT_EQ(judged.verdict, conf_change_verdict::propose) << "a is left: " << judged.text;
  now.zero_priority_nodes = {node_id_of("b"), node_id_of("c")};
  const auto last = check_conf_change(with, {conf_change_action::remove, "a", ""}, now);
  EXPECT_EQ(last.verdict, conf_change_verdict::rejected);
  EXPECT_EQ(last.text,
            "a is the last voter that may lead: the others have priority = 0 or keep no records");
  EXPECT_EQ(check_conf_change(with, {conf_change_action::remove, "c", ""}, now).verdict,
            conf_change_verdict::propose);
}

TEST(MemberChange, HasBounds) {
  EXPECT_EQ(check_conf_change(abc(), {conf_change_action::add, "", ""}, all_is_well()).verdict,
            conf_change_verdict::rejected);
  EXPECT_EQ(
      check_conf_change(abc(), {conf_change_action::add, std::string(300, 'x'), ""}, all_is_well())
          .verdict,
      conf_change_verdict::rejected);
  std::vector<group_member> many;
  for (std::size_t i = 0; i < members_max; ++i) many.push_back(voter("n" + std::to_string(i)));
  EXPECT_EQ(
      check_conf_change({{1}, many}, {conf_change_action::add, "d", ""}, all_is_well()).verdict,
      conf_change_verdict::rejected);
}

}  // namespace
}  // namespace understudy
