// Walks all combinations of the facts of a start, and checks each plan against the rules of "After
// a failed start" in docs/reference/commands.md.
#include "actors/cluster/settings/start_rules.hpp"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <set>

namespace understudy::metadata {
namespace {

constexpr std::uint64_t own_build = 7;
constexpr auto stored_admin = "127.0.0.1:8000";
constexpr auto exposed_admin = "0.0.0.0:8000";

/// Returns the stored settings with a further `line`.
shared_settings stored_with(const std::string& line) {
  return parse_settings("cluster.name = 'demo'\nservice.kv.replicas = 1\n" + line);
}

/// The settings of a file or of a good start, and what they may be beside the stored ones.
struct settings_sample {
  const char* name;
  shared_settings settings;
  bool may_be_fallback = false;
  bool may_be_new = false;
  bool is_stricter = false;  ///< True if anonymous clients get a lower role.
  std::string error = {};
};

std::vector<settings_sample> file_samples() {
  return {{.name = "missing", .settings = {}, .error = "the node has no file"},
          {.name = "invalid", .settings = stored_with("log.retain = 1"), .error = "unknown key"},
          {"equal", stored_with("")},
          {"for other data", stored_with("service.kv.partitions = 2")},
          {"insecure", stored_with("cluster.insecure = true"), false, true},
          {"changed", stored_with("log.retain_seconds = 1"), true, true},
          {"stricter", stored_with("cluster.anonymous = 'read'"), true, true, true}};
}

std::vector<settings_sample> last_good_samples() {
  return {{"none", {}},
          {"equal", stored_with("")},
          {"equal at a start", stored_with("moves.rebuild_after_seconds = 2")},
          {"insecure", stored_with("log.retain_seconds = 2\ncluster.insecure = true")},
          {"changed", stored_with("log.retain_seconds = 2\ncluster.anonymous = 'write'"), true}};
}

enum class last_start { none, failed, proven, failed_in_other_build };

struct start_case {
  settings_sample file;
  settings_sample last_good;
  bool is_applied;
  bool has_file_changed;  ///< Since the view has recorded the node's file.
  bool is_view_stored;
  bool is_directory_replaced;
  last_start outcome;
  settings_source last_source;

  std::string describe() const {
    return fmt::format(
        "file {}, last good {}, applied {}, changed {}, view stored {}, replaced {}, "
        "outcome {} with source {}",
        file.name, last_good.name, is_applied, has_file_changed, is_view_stored,
        is_directory_replaced, static_cast<int>(outcome), static_cast<int>(last_source));
  }
};

std::vector<start_case> all_start_cases() {
  using enum last_start;
  std::vector<start_case> cases;
  const auto add_previous_starts = [&cases](start_case next) {
    for (const auto outcome : {none, failed, proven, failed_in_other_build})
      for (const auto source :
           {settings_source::stored, settings_source::file, settings_source::last_good}) {
        next.outcome = outcome;
        next.last_source = source;
        cases.push_back(next);
      }
  };
  for (const auto& file : file_samples())
    for (const auto& last_good : last_good_samples())
      for (unsigned flags = 0; flags < 16; ++flags)
        add_previous_starts({file, last_good, (flags & 1) != 0, (flags & 2) != 0, (flags & 4) != 0,
                             (flags & 8) != 0, none, settings_source::stored});
  return cases;
}

class StartRules : public testing::Test {
 protected:
  const shared_settings& settings_in(const start_case& each, settings_source source) const {
    if (source == settings_source::stored) return stored_;
    return source == settings_source::file ? each.file.settings : each.last_good.settings;
  }

  start_plan plan_for(const start_case& each) const {
    cluster_view view{.settings = {stored_.text()}, .users = {"[user.ann]\nrole = 'operate'\n"}};
    view.nodes.push_back({node_id_of("a"), "a", "127.0.0.1:7000", stored_admin});
    view.nodes.front().file_hash = each.has_file_changed ? 1 : each.file.settings.hash();
    start_facts facts{.own = {"a", {{"admin", exposed_admin}}},
                      .language = {{"kv"}, {}},
                      .build = own_build,
                      .view = &view,
                      .stored = stored_,
                      .is_view_stored = each.is_view_stored,
                      .is_directory_replaced = each.is_directory_replaced,
                      .last_good = each.last_good.settings};
    facts.own.file = {
        .is_applied = each.is_applied, .settings = each.file.settings, .error = each.file.error};
    if (each.outcome != last_start::none)
      facts.previous = start_record{
          .settings_hash = settings_in(each, each.last_source).hash(),
          .build = each.outcome == last_start::failed_in_other_build ? own_build + 1 : own_build,
          .is_proven = each.outcome == last_start::proven};
    return plan_start(facts);
  }

  /// Returns true if the previous start had `outcome` with the same values as `source` has.
  bool had(const start_case& each, last_start outcome, settings_source source) const {
    return each.outcome == outcome &&
           settings_in(each, each.last_source).hash() == settings_in(each, source).hash();
  }

  static settings_source usual_source(const start_case& each) {
    const bool has_own_disk = each.is_view_stored && !each.is_directory_replaced;
    const bool is_new = each.is_applied && each.has_file_changed && has_own_disk;
    return is_new && each.file.may_be_new ? settings_source::file : settings_source::stored;
  }

  static std::optional<settings_source> other_source(const start_case& each) {
    if (usual_source(each) == settings_source::file) return settings_source::stored;
    if (each.last_good.may_be_fallback) return settings_source::last_good;
    if (each.last_good.settings.empty() && each.file.may_be_fallback) return settings_source::file;
    return std::nullopt;
  }

  void check_source(const start_case& each, const start_plan& plan) const {
    const auto other = other_source(each);
    const bool falls_back = other && had(each, last_start::failed, usual_source(each));
    EXPECT_EQ(plan.source, falls_back ? *other : usual_source(each));
    EXPECT_EQ(plan.failed_start.has_value(), falls_back);
    EXPECT_EQ(plan.has_other_source, other.has_value());
    EXPECT_EQ(plan.settings, settings_in(each, plan.source));
  }

  // A failure counts against the settings unless the same build has started with them before.
  void check_record(const start_case& each, const start_plan& plan) const {
    EXPECT_EQ(plan.record.settings_hash, plan.settings.hash());
    EXPECT_EQ(plan.record.build, own_build);
    EXPECT_EQ(plan.record.is_proven, had(each, last_start::proven, plan.source));

    // A failing actor leads to the other source at once only if the settings are new to the node.
    const bool had_other_values = each.last_good.settings.values().contains("log.retain_seconds");
    EXPECT_EQ(plan.has_new_settings, plan.source != settings_source::stored || had_other_values);
  }

  static void check_access(const start_case& each, const start_plan& plan) {
    const bool runs_stored = plan.source == settings_source::stored;
    EXPECT_EQ(plan.file_access, runs_stored ? std::nullopt : std::optional{plan.settings.access()});

    const bool is_refused = each.is_applied && !each.file.error.empty();
    const bool withholds =
        plan.source != settings_source::file && (is_refused || each.file.is_stricter);
    EXPECT_EQ(plan.node_keys.at("admin"), withholds ? stored_admin : exposed_admin);
    EXPECT_EQ(plan.withheld_ports.size(), withholds ? 1u : 0u);
  }

 private:
  const shared_settings stored_ = stored_with("");
};

TEST_F(StartRules, HoldForAllCombinationsOfFacts) {
  std::set<std::pair<settings_source, bool>> reached;
  for (const auto& each : all_start_cases()) {
    const auto plan = plan_for(each);
    check_source(each, plan);
    check_record(each, plan);
    check_access(each, plan);
    ASSERT_FALSE(HasFailure()) << each.describe();
    reached.emplace(plan.source, plan.failed_start.has_value());
  }
  // Each source serves as a fallback, and two of them also as the usual one.
  EXPECT_EQ(reached.size(), 5u);
}

TEST_F(StartRules, LeaveANodeWithoutAViewOnlyItsFile) {
  start_facts facts{.build = own_build};
  facts.own.file = {.settings = stored_with("cluster.anonymous = 'read'")};
  const auto plan = plan_start(facts);
  EXPECT_EQ(plan.source, settings_source::file);
  EXPECT_FALSE(plan.knows_cluster);
  EXPECT_FALSE(plan.has_other_source);
  EXPECT_EQ(plan.record.settings_hash, facts.own.file.settings.hash());
  EXPECT_EQ(plan.file_access, facts.own.file.settings.access());
}

}  // namespace
}  // namespace understudy::metadata
