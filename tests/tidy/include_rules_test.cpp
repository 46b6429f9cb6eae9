// Checks the include rules of the source tree. Dependencies point one way, messages <- runtime <-
// actors <- apps, and tests may include every layer.
#include "tests/tidy/source_tree.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>

namespace understudy::tidy {
namespace {

constexpr std::array<std::string_view, 5> layers{"messages", "runtime", "actors", "apps", "tests"};
/// Folders of actors/ that all patterns share.
constexpr std::array<std::string_view, 4> shared_actors{"actors/client", "actors/heartbeat",
                                                        "actors/replication/multi_writer",
                                                        "actors/replication/replica"};
/// Folders of actors/ that assemble a node, or that run beside its services. They may choose the
/// port implementations. Every folder that is in neither list holds one pattern.
constexpr std::array<std::string_view, 8> node_folders{
    "actors/cluster/backup", "actors/cluster/metadata",   "actors/admin/http",   "actors/include",
    "actors/node",           "actors/cluster/partitions", "actors/admin/status", "actors/testkit"};

/// The folders of actors/ in order. A file includes only its own folder and those before it. The
/// public headers are outside the order, because several folders implement them.
constexpr std::array<std::string_view, 20> actors_order{
    "replica",       "health",     "client",    "multi_writer", "leader_follower",
    "leader_leader", "leaderless", "stateless", "router",       "active_passive",
    "singleton",     "dns",        "entity",    "partitions",   "cluster",
    "backup",        "status",     "http",      "node",         "testkit"};

/// The folders of runtime/ in order. A file includes only its own folder and those before it. ""
/// stands for the files directly in runtime/.
constexpr std::array<std::string_view, 21> runtime_order{
    "",       "caf",    "ports", "storage", "service",   "crdt",      "json",        "checkers",
    "dns",    "config", "users", "cluster", "node",      "telemetry", "supervision", "loss_journal",
    "entity", "posix",  "net",   "live",    "simulation"};

/// The folder of runtime/ to which each public header belongs.
const std::map<std::string_view, std::string_view> folders_of_public_headers{
    {"actor.hpp", "node"},
    {"caller.hpp", "entity"},
    {"checkers.hpp", "checkers"},
    {"client.hpp", "net"},
    {"commit_hook.hpp", "service"},
    {"config.hpp", "config"},
    {"config_reader.hpp", "config"},
    {"entity.hpp", "entity"},
    {"error.hpp", ""},
    {"lists.hpp", "entity"},
    {"options.hpp", "service"},
    {"record.hpp", "service"},
    {"ref.hpp", "entity"},
    {"service.hpp", "service"},
    {"version.hpp", ""},
    {"http.hpp", "ports"},
    {"steps.hpp", "entity"},
    {"table.hpp", "entity"},
    {"json.hpp", "json"},
    {"span.hpp", "telemetry"}};

/// Includes against the order that would cost more to remove than they hurt.
const std::set<std::pair<std::string_view, std::string_view>> order_exceptions{
    {"runtime/ports/prober.hpp", "runtime/include/understudy/config.hpp"},  // For `endpoint`.
    {"runtime/service/execute.cpp", "runtime/node/context.hpp"},  // Logs the bugs of handlers.
};

std::ptrdiff_t runtime_rank_of(std::string_view path) {
  auto folder = folder_of(path, 2).substr(std::string_view{"runtime"}.size());
  if (!folder.empty()) folder.remove_prefix(1);
  if (folder == "include") folder = folders_of_public_headers.at(path.substr(path.rfind('/') + 1));
  const auto found = std::ranges::find(runtime_order, folder);
  EXPECT_NE(found, runtime_order.end()) << path << ": add its folder to runtime_order";
  return found - runtime_order.begin();
}

bool has_actors_rank(std::string_view path) {
  return folder_of(path, 2).starts_with("actors/") && !is_public_header(path);
}

std::ptrdiff_t actors_rank_of(std::string_view path) {
  const auto found = std::ranges::find(
      actors_order, folder_of(path, 2).substr(std::string_view{"actors/"}.size()));
  EXPECT_NE(found, actors_order.end()) << path << ": add its folder to actors_order";
  return found - actors_order.begin();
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
  if (path.starts_with("runtime/live/") || path.starts_with("runtime/live/net/") ||
      path.starts_with("runtime/live/posix/"))
    return "live";
  if (path.starts_with("runtime/simulation/")) return "simulation";
  if (path.starts_with("runtime/storage/rocks/")) return "rocks";
  return "";
}

bool assembles_nodes(std::string_view path) {
  return std::ranges::find(node_folders, folder_of(path, 2)) != node_folders.end();
}

bool is_pattern(std::string_view path) {
  return path.starts_with("actors/") && folder_of(path, 2) != "actors" && !assembles_nodes(path) &&
         std::ranges::find(shared_actors, folder_of(path, 2)) == shared_actors.end();
}

/// Returns true for the one allowed dependency between patterns. A singleton is an active-passive
/// group whose active node runs an actor instead of holding addresses.
bool may_depend_on(std::string_view path, std::string_view other) {
  return path.starts_with("actors/application/singleton/") &&
         other.starts_with("actors/failover/active_passive/");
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

TEST(Includes, FollowTheOrderOfTheRuntimeFolders) {
  expect_includes(
      "runtime/",
      [](auto& file, std::string_view include) {
        return !include.starts_with("runtime/") ||
               runtime_rank_of(include) <= runtime_rank_of(file.path) ||
               order_exceptions.contains({file.path, include});
      },
      "a folder of runtime/ includes only the folders before it in runtime_order");
}

TEST(Includes, FollowTheOrderOfTheActorsFolders) {
  expect_includes(
      "actors/",
      [](auto& file, std::string_view include) {
        return !has_actors_rank(file.path) || !has_actors_rank(include) ||
               actors_rank_of(include) <= actors_rank_of(file.path);
      },
      "a folder of actors/ includes only the folders before it in actors_order");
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

TEST(Includes, RestrictSampleProgramsToPublicHeaders) {
  for (const std::string sample :
       {"apps/samples/auction/", "apps/balance/", "apps/samples/counter/", "apps/kv/",
        "apps/samples/chat/", "apps/samples/embedded/", "apps/samples/orders/",
        "apps/samples/starter/", "apps/samples/tags/", "apps/samples/throttle/",
        "apps/samples/workers/"}) {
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
