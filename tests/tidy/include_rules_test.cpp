// Checks the include rules of the source tree. Dependencies point one way, messages <- runtime <-
// actors <- apps, and tests may include every layer.
#include "tests/tidy/source_tree.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>

namespace understudy::tidy {
namespace {

constexpr std::array<std::string_view, 5> layers{"messages", "runtime", "actors", "apps", "tests"};
/// Folders of actors/ that all patterns share. Every other folder of actors/ holds one pattern.
constexpr std::array<std::string_view, 6> shared_actors{"actors/client",       "actors/include",
                                                        "actors/multi_writer", "actors/node",
                                                        "actors/replica",      "actors/testkit"};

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
  if (path.starts_with("runtime/live/") || path.starts_with("runtime/net/")) return "live";
  if (path.starts_with("runtime/simulation/")) return "simulation";
  if (path.starts_with("runtime/storage/rocks/")) return "rocks";
  return "";
}

/// Returns true for code that assembles a node, and therefore chooses the port implementations.
bool assembles_nodes(std::string_view path) {
  return (path.starts_with("actors/node/") && !path.starts_with("actors/health/")) ||
         path.starts_with("actors/testkit/") || path.starts_with("actors/include/");
}

bool is_pattern(std::string_view path) {
  return path.starts_with("actors/") && folder_of(path, 2) != "actors" &&
         std::ranges::find(shared_actors, folder_of(path, 2)) == shared_actors.end();
}

/// Returns true for the one allowed dependency between patterns. A singleton is an active-passive
/// group whose active node runs an actor instead of holding addresses.
bool may_depend_on(std::string_view path, std::string_view other) {
  return path.starts_with("actors/singleton/") && other.starts_with("actors/active_passive/");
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

TEST(Includes, KeepActorsIndependentOfPortImplementations) {
  expect_includes(
      "actors/",
      [](auto& file, std::string_view include) {
        return assembles_nodes(file.path) || implementation_of(include).empty();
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
        return !is_pattern(file.path) || !is_pattern(include) ||
               folder_of(include, 2) == folder_of(file.path, 2) ||
               may_depend_on(file.path, include);
      },
      "patterns do not build on each other");
}

TEST(Includes, KeepPatternsIndependentOfNodeAssembly) {
  expect_includes(
      "actors/",
      [](auto& file, std::string_view include) {
        return !is_pattern(file.path) || !assembles_nodes(include) || is_public_header(include);
      },
      "actors/node starts patterns, not the other way");
}

TEST(Includes, RestrictSampleProgramsToPublicHeaders) {
  for (const std::string sample : {"apps/auction/", "apps/balance/", "apps/counter/", "apps/kv/",
                                   "apps/starter/", "apps/tags/"}) {
    ASSERT_TRUE(
        std::ranges::any_of(source_tree(), [&](const auto& file) { return file.in(sample); }));
    expect_includes(
        sample,
        [&](auto&, std::string_view include) {
          return include.starts_with(sample) || is_public_header(include);
        },
        "a sample includes only its own headers and <understudy/...>");
  }
}

}  // namespace
}  // namespace understudy::tidy
