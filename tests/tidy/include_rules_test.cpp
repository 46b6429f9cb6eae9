// Checks the include rules of the source tree. Dependencies point one way, messages <- runtime <-
// actors <- apps, and tests may include every layer. cmake/folders.txt orders the folders.
#include "tests/tidy/source_tree.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <set>

namespace understudy::tidy {
namespace {

constexpr std::array<std::string_view, 5> layers{"messages", "runtime", "actors", "apps", "tests"};

/// The folders that hold one pattern each.
constexpr std::array<std::string_view, 6> patterns{
    "actors/replication/leader_follower/", "actors/replication/leader_leader/",
    "actors/replication/leaderless/",      "actors/failover/active_passive/",
    "actors/failover/active_active/dns/",  "actors/failover/active_active/balancer/"};

/// Returns the row that covers `path`, or null. Of nested folders, the innermost decides.
const folder_row* row_of(std::string_view path) {
  const folder_row* found = nullptr;
  for (const auto& row : folder_table())
    if (path.starts_with(row.folder) && (!found || row.folder.size() > found->folder.size()))
      found = &row;
  return found;
}

/// Adds the includes of `file` to `found`. A public header has no row, so it stands for the headers
/// that it includes.
void collect_includes(const source_file& file, std::set<std::string>& found) {
  for (const auto& include : file.includes) {
    if (!found.insert(include).second || !is_public_header(include)) continue;
    const auto header = std::ranges::find(source_tree(), include, &source_file::path);
    if (header != source_tree().end()) collect_includes(*header, found);
  }
}

std::ptrdiff_t layer_of(std::string_view path) {
  return std::ranges::find(layers, folder_of(path, 1)) - layers.begin();
}

template <class Allowed>
void expect_includes(std::string_view folder, Allowed allowed, const std::string& rule) {
  for (const auto& file : source_tree()) {
    if (!file.in(folder) || !file.cpp()) continue;
    for (const auto& include : file.includes)
      EXPECT_TRUE(allowed(file, include)) << file.path << " includes " << include << ": " << rule;
  }
}

/// Returns the name of the port implementation that `path` belongs to, or "" for portable code.
std::string_view implementation_of(std::string_view path) {
  if (is_live(path)) return "live";
  if (path.starts_with("runtime/simulation/checkers/")) return "";
  if (path.starts_with("runtime/simulation/")) return "simulation";
  if (path.starts_with("runtime/storage/rocks/")) return "rocks";
  return "";
}

/// Returns the folder of the pattern that `path` belongs to, or "".
std::string_view pattern_of(std::string_view path) {
  const auto found =
      std::ranges::find_if(patterns, [&](auto folder) { return path.starts_with(folder); });
  return found == patterns.end() ? "" : *found;
}

/// Returns true for the parts of actors/ that assemble a node, or that run beside its services.
/// They choose the patterns and the port implementations.
bool assembles_nodes(std::string_view path) {
  const auto* row = row_of(path);
  return row == nullptr || (row->library != "actors" && pattern_of(path).empty());
}

TEST(Includes, UsePathsFromTheProjectRoot) {
  expect_includes(
      "", [](auto&, std::string_view include) { return layer_of(include) < std::ssize(layers); },
      "paths start at the project's root");
}

TEST(Includes, StartWithTheSourceFilesOwnHeader) {
  for (const auto& file : source_tree()) {
    const auto own = file.path.substr(0, file.path.rfind('.')) + ".hpp";
    const bool has_own =
        std::ranges::any_of(source_tree(), [&](const auto& other) { return other.path == own; });
    if (file.header() || !file.cpp() || !has_own) continue;
    EXPECT_EQ(file.includes.empty() ? "" : file.includes.front(), own) << file.path;
  }
}

TEST(Includes, GoOneWayThroughTheLayers) {
  expect_includes(
      "",
      [](auto& file, std::string_view include) { return layer_of(include) <= layer_of(file.path); },
      "messages <- runtime <- actors <- apps");
}

TEST(Includes, FollowTheOrderOfTheFolderTable) {
  for (const auto& file : source_tree()) {
    if (!file.cpp() || file.in("tests/") || file.is_public_header()) continue;
    const auto* own = row_of(file.path);
    ASSERT_NE(own, nullptr) << file.path << ": add its folder to cmake/folders.txt";
    std::set<std::string> includes;
    collect_includes(file, includes);
    // The one exception: execute() reports the bugs and crashes of handlers to the node, and asks
    // it for the service's settings.
    if (file.path == "runtime/service/execute.cpp")
      std::erase_if(includes, [](const std::string& each) {
        return each == "runtime/node/context.hpp" || each.starts_with("runtime/node/crashes/") ||
               each == "runtime/node/settings/node_settings.hpp";
      });
    for (const auto& include : includes) {
      const auto* row = row_of(include);
      EXPECT_TRUE(row == nullptr || row <= own)
          << file.path << " includes " << include << ", which is below it in cmake/folders.txt";
    }
  }
}

TEST(Includes, KeepActorsIndependentOfPortImplementations) {
  expect_includes(
      "actors/",
      [](auto& file, std::string_view include) {
        return assembles_nodes(file.path) || is_live(file.path) ||
               implementation_of(include).empty();
      },
      "actors may include runtime/ports, but no port implementation");
}

TEST(Includes, KeepTheRuntimeIndependentOfPortImplementations) {
  expect_includes(
      "runtime/",
      [](auto& file, std::string_view include) {
        const auto used = implementation_of(include);
        return used.empty() || used == implementation_of(file.path);
      },
      "only programs may include a port implementation");
}

TEST(Includes, KeepPatternsIndependentOfEachOther) {
  expect_includes(
      "actors/",
      [](auto& file, std::string_view include) {
        auto own = pattern_of(file.path);
        // A singleton is an active-passive group whose active node runs an actor.
        if (file.in("actors/application/singleton/")) own = "actors/failover/active_passive/";
        // The calls to any instance of an actor are active-active.
        if (file.path == "actors/application/calls/instance_pool.hpp")
          own = "actors/failover/active_active/balancer/";
        return assembles_nodes(file.path) || pattern_of(include).empty() ||
               pattern_of(include) == own;
      },
      "neither patterns nor shared code build on a pattern");
}

TEST(Includes, RestrictSampleProgramsToPublicHeaders) {
  expect_includes(
      "apps/samples/",
      [](auto& file, std::string_view include) {
        return folder_of(include, 3) == folder_of(file.path, 3) || is_public_header(include);
      },
      "a sample includes only its own headers and <understudy/...>");
}

}  // namespace
}  // namespace understudy::tidy
