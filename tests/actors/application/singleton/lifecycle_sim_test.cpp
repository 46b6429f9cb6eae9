// Tests the restarts of a singleton, and how it follows the nodes' priorities, in a whole node.
#include <understudy/testing.hpp>

#include "actors/failover/active_passive/roles.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "tests/support/corrupt_file.hpp"
#include "tests/support/simulated_console.hpp"

#include <gmock/gmock.h>

#include "tests/actors/application/singleton/tickets.capnp.h"

namespace understudy::lifecycle_test {
namespace {

using namespace std::chrono_literals;
using test::Crash;
using testing::ContainsRegex;
using testing::HasSubstr;
using testing::Not;

constexpr auto longest_backoff = 5s;

struct site {
  std::set<std::string> broken;  ///< The nodes on which start() throws.
  std::string starts;            ///< The node of each start, failed or not.
};

struct importer : actor {
  using requests = list<Crash>;
  explicit importer(site* shared) : outside(shared) {}
  void start() {
    outside->starts += node().name;
    if (outside->broken.contains(node().name)) throw std::runtime_error{"the database is down"};
  }
  void on(Crash::Reader) { throw std::runtime_error{"a bad request"}; }
  site* outside;
};

class importer_cluster : public site, public simulated_cluster {
 public:
  explicit importer_cluster(const cluster_options& options)
      : simulated_cluster(
            options, app{.name = "test",
                         .actors = {on_one_node<importer>("importer", static_cast<site*>(this))}}),
        options_(options) {
    allow_failure("importer");
  }

  std::string host() const { return singleton_node("importer"); }
  [[nodiscard]] bool runs_within(duration limit, const std::string& on = {}) {
    return advance_until([&] { return on.empty() ? !host().empty() : host() == on; }, limit);
  }
  std::string status() {
    auto config = simulated_config({}, options_);
    config.singletons.push_back(default_singleton("importer", {}));
    return simulated_console{world(), config}.status();
  }

 private:
  cluster_options options_;
};

TEST(FailingSingleton, IsBackSoonAfterManyBadRequests) {
  for (const std::size_t nodes : {1u, 3u}) {
    importer_cluster cluster{{.nodes = nodes, .seed = test_seed()}};
    for (int i = 0; i < 30; ++i) {
      ASSERT_TRUE(cluster.runs_within(longest_backoff + 100ms)) << "request " << i;
      EXPECT_EQ(cluster.client_at("a").call<Crash>(ref<importer>{}).wait().reason(),
                message::Reason::INTERNAL_ERROR);
    }
    EXPECT_THAT(cluster.status(), HasSubstr(" keeps failing: a bad request"));
  }
}

constexpr auto lease_file = "singleton-importer/promise";

void restart_with_corrupted_lease_file(importer_cluster& cluster, const std::string& node) {
  ASSERT_TRUE(cluster.runs_within(5s));
  cluster.advance(3s);
  cluster.node(node).crash();
  ASSERT_TRUE(test::corrupt_file(cluster.world().node(node).disk(), lease_file));
  cluster.node(node).start();
}

TEST(SingletonGranter, ReportsACorruptedLeaseFileThatNoOtherGranterCanReplace) {
  importer_cluster cluster{{.nodes = 1, .seed = test_seed()}};
  ASSERT_NO_FATAL_FAILURE(restart_with_corrupted_lease_file(cluster, "a"));
  EXPECT_FALSE(cluster.runs_within(60s));
  EXPECT_THAT(cluster.status(), HasSubstr("promise is corrupted"));
  EXPECT_THAT(cluster.status(), HasSubstr("remove the file from the data directory of a"));
  ASSERT_TRUE(test::remove_file(cluster.world().node("a").disk(), lease_file));
  EXPECT_TRUE(cluster.runs_within(5s));
  EXPECT_THAT(cluster.status(), testing::StartsWith("healthy"));
}

TEST(SingletonGranter, DiscardsACorruptedLeaseFileWithoutALease) {
  const auto use_heartbeats = [](cluster_config& config) {
    config.singletons = {default_singleton("importer", {})};
    config.singletons.front().uses_lease = false;
  };
  importer_cluster cluster{{.nodes = 1, .seed = test_seed(), .configure = use_heartbeats}};
  ASSERT_NO_FATAL_FAILURE(restart_with_corrupted_lease_file(cluster, "a"));
  EXPECT_TRUE(cluster.runs_within(5s));
}

TEST(SingletonGranter, ReplacesACorruptedLeaseFileFromTheOtherGranters) {
  importer_cluster cluster{{.seed = test_seed()}};
  ASSERT_NO_FATAL_FAILURE(restart_with_corrupted_lease_file(cluster, "b"));
  cluster.advance(10s);
  EXPECT_THAT(cluster.status(), testing::StartsWith("healthy"));
  cluster.node("a").crash();
  cluster.advance(10s);
  EXPECT_NE(cluster.host(), "") << "b and c are a majority";
}

TEST(FailingSingleton, IsNamedInTheStatusWhileItMovesAndUntilItIsCured) {
  importer_cluster cluster{{.seed = test_seed()}};
  cluster.broken = {"a", "b", "c"};
  cluster.advance(3s);
  for (int i = 0; i < 60; ++i, cluster.advance(1s))
    ASSERT_THAT(cluster.status(),
                ContainsRegex("^degraded: importer on .+ keeps failing: the database is down"));
  for (const auto* node : {"a", "b", "c"}) EXPECT_THAT(cluster.starts, HasSubstr(node));
  EXPECT_LT(cluster.starts.size(), 100u) << "the restarts back off";
  cluster.broken.clear();
  ASSERT_TRUE(cluster.runs_within(longest_backoff));
  const auto starts = cluster.starts;
  cluster.advance(16s);
  EXPECT_THAT(cluster.status(), testing::StartsWith("healthy"));
  cluster.advance(60s);
  EXPECT_EQ(cluster.starts, starts) << "a cured instance stays";
}

TEST(FailingSingleton, StaysInTheStatusAfterAMoveAlthoughItsFailuresAreRare) {
  importer_cluster cluster{{.seed = test_seed()}};
  for (int second = 0; second < 45; ++second, cluster.advance(1s)) {
    if (second % 7 == 0) (void)cluster.client_at("a").call<Crash>(ref<importer>{}).wait();
    if (second < 14) continue;
    ASSERT_THAT(cluster.status(), HasSubstr(" keeps failing: a bad request")) << second;
  }
  EXPECT_GT(std::set(cluster.starts.begin(), cluster.starts.end()).size(), 1u);
}

TEST(FailingSingleton, KeepsRestartingOnTheOnlyNodeThatCanRunIt) {
  importer_cluster cluster{
      {.nodes = 2, .seed = test_seed(), .configure = [](cluster_config& config) {
         config.singletons.push_back(default_singleton("importer", {}));
         config.singletons.back().uses_lease = false;
       }}};
  ASSERT_TRUE(cluster.runs_within(5s));
  const auto first = cluster.host();
  cluster.node(first == "a" ? "b" : "a").kill();
  cluster.advance(1s);
  cluster.broken = {first};
  ASSERT_TRUE(crash_actor(cluster.node(first), "importer"));
  cluster.advance(30s);
  cluster.broken.clear();
  EXPECT_TRUE(cluster.runs_within(longest_backoff, first));
}

TEST(PreferredNode, RunsTheSingletonFromTheStart) {
  for (const std::size_t nodes : {3u, 7u})
    for (const auto* preferred : {"a", "c", nodes == 3 ? "b" : "g"}) {
      importer_cluster cluster{
          {.nodes = nodes, .seed = test_seed(), .priorities = {{preferred, 100}}}};
      cluster.advance(5s);
      EXPECT_EQ(cluster.starts, preferred);
    }
}

TEST(PreferredNode, IsNotOvertakenByANodeThatLearnsFirstOfTheGranters) {
  for (std::uint64_t seed = 1; seed <= 40; ++seed) {
    importer_cluster cluster{{.seed = seed, .priorities = {{"b", 100}}}};
    ASSERT_TRUE(cluster.runs_within(5s));
    EXPECT_EQ(cluster.starts, "b") << "seed " << seed;
  }
}

TEST(PreferredNode, TakesTheSingletonBackOnceItHasBeenStable) {
  for (const auto kind : {fault_kind::kill, fault_kind::pause, fault_kind::partition}) {
    SCOPED_TRACE(to_string(kind));
    importer_cluster cluster{{.seed = test_seed(), .priorities = {{"b", 100}, {"c", 2}}}};
    ASSERT_TRUE(cluster.runs_within(5s, "b"));
    for (int i = 0; i < 5; ++i) {
      cluster.world().play({{{0s, 3s, kind, {"b"}}}});
      cluster.advance(4s);
    }
    EXPECT_EQ(cluster.starts, "bc");
    cluster.advance(30s);
    EXPECT_EQ(cluster.starts, "bcb");
  }
}

TEST(PreferredNode, StaysAwayAfterFailuresUntilItRestartsOrAnOperatorAsks) {
  for (const bool restarts : {false, true}) {
    importer_cluster cluster{{.seed = test_seed(), .priorities = {{"b", 100}, {"c", 2}}}};
    cluster.broken = {"b"};
    ASSERT_TRUE(cluster.runs_within(5s, "c"));
    const auto starts = cluster.starts;
    cluster.advance(restarts ? 30s : 400s);
    EXPECT_EQ(cluster.starts, starts);
    EXPECT_THAT(cluster.status(),
                HasSubstr("has failed on its preferred node b: the database is down"));
    cluster.broken.clear();
    auto& host = cluster.world().node(restarts ? "b" : "c");
    if (restarts) {
      ASSERT_TRUE(host.stop());
      host.start();
    } else {
      host.call([&] {
        post(host.context()->registry->find(replica_key("importer")),
             active_passive::handover_command{});
      });
    }
    cluster.advance(10s);
    EXPECT_EQ(cluster.starts, starts + "b");
    EXPECT_THAT(cluster.status(), Not(HasSubstr("the database is down")));
  }
}

TEST(PreferredNode, TakesOverAfterFailuresOnlyIfNoOtherNodeWorks) {
  importer_cluster cluster{{.seed = test_seed(), .priorities = {{"b", 100}, {"c", 2}}}};
  cluster.broken = {"b"};
  ASSERT_TRUE(cluster.runs_within(5s, "c"));
  cluster.advance(15s);
  const auto starts = cluster.starts;
  cluster.node("c").crash();
  cluster.advance(5s);
  EXPECT_EQ(cluster.starts, starts + "a");
  cluster.broken = {"a"};
  ASSERT_TRUE(crash_actor(cluster.node("a"), "importer"));
  EXPECT_TRUE(cluster.runs_within(5s, "b"));
}

TEST(PreferredNode, ChangesWithThePrioritiesOfTheClusterView) {
  importer_cluster cluster{{.nodes = 6, .seed = test_seed(), .priorities = {{"a", 2}}}};
  ASSERT_TRUE(cluster.runs_within(5s, "a"));
  // The node announcer sends this command after a restart with a changed file.
  auto& host = cluster.world().node("f");
  const auto node = host.context();
  const auto own = *node->view()->find(node->id);
  const auto raise = [own](message::ClusterCommand::Builder command) {
    write_node(own, 3, command.initUpdateNode());
  };
  host.call([&] { send_cluster_command(*node, raise, [](auto) {}); });
  EXPECT_TRUE(cluster.runs_within(30s, "f"));
}

}  // namespace
}  // namespace understudy::lifecycle_test
