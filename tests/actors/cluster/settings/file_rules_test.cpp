#include "actors/cluster/settings/file_rules.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy {
namespace {

constexpr auto from_file = settings_source::file;
constexpr auto from_view = settings_source::stored;

struct file_case {
  const char* example;
  file_facts file;
  settings_source source;
  file_action step;  ///< Once the node has started with `source`.
};

const file_case file_cases[] = {
    {"a plain restart", {file_age::recorded, "", true}, from_view, file_action::none},
    {"after `settings apply`", {file_age::recorded}, from_view, file_action::none},
    {"a seed file", {file_age::not_applied}, from_view, file_action::none},
    {"a rollout", {file_age::is_new}, from_file, file_action::commit},
    {"a rollout after `settings apply`",
     {file_age::is_new, "", true},
     from_view,
     file_action::commit},
    {"a later pod", {file_age::unrecorded, "", true}, from_view, file_action::record},
    {"a join with an old file", {file_age::unrecorded}, from_view, file_action::record},
    {"a typing error", {file_age::is_new, "unknown key"}, from_view, file_action::report_refusal},
    {"a file that has failed",
     {.age = file_age::is_new, .has_file_failed = true},
     from_view,
     file_action::report_refusal},
    {"stored settings that have failed",
     {.age = file_age::recorded, .has_stored_failed = true},
     from_file,
     file_action::report_fallback},
    {"likewise, without --apply-settings",
     {.age = file_age::not_applied, .has_stored_failed = true},
     from_file,
     file_action::report_fallback},
    {"likewise, with a file for other data",
     {.age = file_age::recorded, .refusal = "cannot change", .has_stored_failed = true},
     from_view,
     file_action::none},
};

TEST(FileRules, ChooseTheStep) {
  for (const auto& each : file_cases) {
    const running_facts node{.source = each.source,
                             .has_started = true,
                             .has_values_of_file = each.file.equals_stored_settings};
    EXPECT_EQ(next_file_action(each.file, node), each.step) << each.example;
  }
}

TEST(FileRules, CommitOnlyAFileWithWhichTheNodeHasStarted) {
  EXPECT_EQ(next_file_action({file_age::is_new}, {from_file}), file_action::await_start);
  running_facts with_stored{.source = from_view, .has_started = true};
  EXPECT_EQ(next_file_action({file_age::is_new}, with_stored), file_action::report_refusal);
  with_stored.has_values_of_file = true;
  EXPECT_EQ(next_file_action({file_age::is_new}, with_stored), file_action::commit)
      << "only live keys, or a quick rollback";
  EXPECT_EQ(next_file_action({file_age::is_new, "too few nodes"}, {from_file}),
            file_action::restart);
}

TEST(FileRules, RestartANodeOnlyForTheSettingsOfItsOwnFile) {
  const running_facts outdated{.needs_restart = true, .has_started = true};
  EXPECT_EQ(next_file_action({file_age::recorded, "", true}, outdated), file_action::restart);
  EXPECT_EQ(next_file_action({file_age::is_new, "", true}, outdated), file_action::restart);
  EXPECT_EQ(next_file_action({file_age::recorded, "", false}, outdated), file_action::none);
}

TEST(FileRules, RetryFailedSettingsWithAPauseThatDoubles) {
  EXPECT_EQ(rounds_before_retry({}), std::nullopt) << "the node may not come back by itself";
  EXPECT_EQ(rounds_before_retry({.has_failed_too = true}), std::nullopt);
  EXPECT_EQ(rounds_before_retry({.was_abandoned = true}), 1u);
  EXPECT_EQ(rounds_before_retry({.was_abandoned = true, .earlier_fallbacks = 1}), std::nullopt);
  const auto after_both_have_failed = [](unsigned fallbacks) {
    return rounds_before_retry(
        {.was_abandoned = true, .has_failed_too = true, .earlier_fallbacks = fallbacks});
  };
  EXPECT_EQ(after_both_have_failed(0), 0u);
  EXPECT_EQ(after_both_have_failed(2), 3u);
  EXPECT_EQ(after_both_have_failed(100), 1023u);
}

status may_run(const std::string& stored, const std::string& file, bool is_new) {
  return check_file_may_run(upgrade_stored(stored), parse_settings(file), is_new);
}

TEST(FileRules, RefuseAFileThatTheDataForbids) {
  const std::string file = "cluster.name = 'demo'\nservice.kv.replicas = 3\n";
  const std::string of_later_release = "log.later_key = 1\n";
  for (const auto& stored : {file, file + of_later_release}) {
    EXPECT_TRUE(may_run(stored, file + "timing.phi_threshold = 3", true));
    EXPECT_TRUE(may_run(stored, file + "service.kv.state = 'rocksdb'", true));
    EXPECT_FALSE(may_run(stored + "service.kv.state = 'rocksdb'", file, true));
    for (const auto* key : {"partitions = 2", "replication = 'leaderless'"})
      EXPECT_FALSE(may_run(stored, file + "service.kv." + key, true)) << key;
  }
}

TEST(FileRules, LetAnOldFileLeaveRocksDbButNotTls) {
  const std::string file = "cluster.name = 'demo'\nservice.kv.replicas = 3\n";
  EXPECT_TRUE(may_run(file + "service.kv.state = 'rocksdb'", file, false));
  EXPECT_FALSE(may_run(file, file + "cluster.insecure = true", false));
  EXPECT_TRUE(may_run(file, file + "cluster.insecure = true", true));
}

TEST(RestartTurns, LeaveSecondsBetweenAnyTwoNodesAndReachEach) {
  using namespace std::chrono_literals;
  std::vector<std::pair<std::chrono::milliseconds, std::size_t>> turns;
  for (auto time = 1'000'000ms; time < 1'030'000ms; time += 100ms)
    for (std::size_t node = 0; node < 3; ++node)
      if (is_turn_to_restart(time, node, 3)) turns.emplace_back(time, node);

  std::size_t handovers = 0;
  for (std::size_t i = 1; i < turns.size(); ++i) {
    if (turns[i].second == turns[i - 1].second) continue;
    ++handovers;
    EXPECT_GE(turns[i].first - turns[i - 1].first, 8s);
  }
  EXPECT_EQ(handovers, 2U);
}

}  // namespace
}  // namespace understudy
