// The elastic cluster with real processes, through the commands that an operator uses.
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"
#include "tests/support/soak.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <csignal>
#include <list>
#include <regex>
#include <thread>

namespace understudy::test {
namespace {

using testing::ContainsRegex;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

constexpr std::chrono::seconds moves_timeout{120};
constexpr std::chrono::milliseconds write_interval{10};
constexpr std::chrono::milliseconds command_interval{200};

/// A client that writes new keys through one node, on its own thread.
class background_writer {
 public:
  background_writer(std::uint16_t port, std::string prefix)
      : thread_([this, port, prefix = std::move(prefix)] { write(port, prefix); }) {}
  ~background_writer() { stop(); }

  /// Waits for ten further acknowledged writes. Returns false on timeout.
  bool makes_progress() const {
    return eventually([this, wanted = count_ + 10] { return count_ >= wanted; });
  }
  void stop() {
    is_stopped_ = true;
    if (thread_.joinable()) thread_.join();
  }

  // Read these members only after stop().
  std::vector<std::string> acknowledged;
  std::vector<std::string> failures;

 private:
  void write(std::uint16_t port, const std::string& prefix) {
    redis_client client;
    for (int number = 0; !is_stopped_; ++number, pause_thread(write_interval)) {
      if (!client.connected()) client.connect(port, 30'000);
      const auto key = prefix + std::to_string(number);
      // An increment reveals a write that was executed twice.
      const auto reply = client.run({"INCR", key});
      if (reply.text != "1") {
        failures.push_back(key + ": " + reply.text);
        continue;
      }
      acknowledged.push_back(key);
      ++count_;
    }
  }

  std::atomic<bool> is_stopped_ = false;
  std::atomic<int> count_ = 0;
  std::thread thread_;
};

class elastic_processes {
 public:
  /// Starts the nodes `founders`. `service` has the lines of the table [service.kv].
  elastic_processes(std::vector<std::string> founders, const std::string& service,
                    const std::string& tables = "")
      : cluster(std::move(founders), tables + "[timing]\nrequest_timeout_ms = 15000\n",
                "acknowledge = \"quorum\"\n" + service, "lan") {
    cluster.start_all();
    EXPECT_TRUE(cluster.wait_until_ready());
  }
  ~elastic_processes() {
    writers_.clear();
    if (!testing::Test::HasFailure()) return;
    for (const auto& node : cluster.nodes()) {
      const auto output = cluster.output(node);
      std::cerr << "-- " << node << "\n"
                << output.substr(output.size() - std::min<std::size_t>(output.size(), 6000));
    }
  }

  std::string admin_of(const std::string& node) const {
    return " --admin 127.0.0.1:" + std::to_string(cluster.admin_port(node));
  }
  /// Runs a command with the file of the founders, and expects the exit code.
  std::string run(const std::string& words, int code = 0) const {
    const auto ran = cluster.command("a", words);
    EXPECT_EQ(ran.code, code) << words << "\n" << ran.output;
    return ran.output;
  }
  /// Repeats a command until the output matches the regular expression `wanted`.
  testing::AssertionResult prints(const std::string& words, const std::string& wanted) const {
    std::string output;
    const std::regex expression{wanted};
    const auto matches = [&] {
      return std::regex_search(output = cluster.command("a", words).output, expression);
    };
    if (eventually(matches, moves_timeout, command_interval)) return testing::AssertionSuccess();
    return testing::AssertionFailure() << words << " does not print " << wanted << ":\n" << output;
  }
  /// Waits until no move is in progress, and each of the one-letter `nodes` is up with `replicas`.
  testing::AssertionResult settles(std::string_view nodes, int replicas,
                                   const std::string& option = "") const {
    std::string wanted;
    for (const char node : nodes)
      wanted.append("\n")
          .append(1, node)
          .append(" +up +active +- +\\S+ +")
          .append(std::to_string(replicas))
          .append(" .*");
    return prints("nodes list" + option, wanted + "(\n.*unreachable.*)?\nno move is in progress");
  }

  background_writer& write_through(const std::string& node) {
    return writers_.emplace_back(cluster.redis_port(node),
                                 node + std::to_string(writers_.size()) + "-");
  }
  /// Stops the writers, and reads each acknowledged write through `node`.
  /// @returns the requests that have failed.
  std::vector<std::string> expect_writes_at(const std::string& node) {
    std::vector<std::string> failures;
    for (auto& each : writers_) each.stop();
    for (const auto& each : writers_) {
      std::vector<std::string> missing = each.acknowledged;
      EXPECT_THAT(missing, Not(IsEmpty()));
      // A leader-leader node may receive the last writes a moment later.
      const auto is_complete = [&] { return (missing = missing_at(node, missing)).empty(); };
      EXPECT_TRUE(eventually(is_complete))
          << missing.size() << " writes are lost, such as " << missing.front();
      failures.insert(failures.end(), each.failures.begin(), each.failures.end());
    }
    return failures;
  }

  process_cluster cluster;

 private:
  std::vector<std::string> missing_at(const std::string& node,
                                      const std::vector<std::string>& keys) const {
    redis_client client{cluster.redis_port(node), 30'000};
    std::vector<std::string> missing;
    for (const auto& key : keys) client.send({"GET", key});
    for (const auto& key : keys)
      if (client.receive().text != "1") missing.push_back(key);
    return missing;
  }

  std::list<background_writer> writers_;
};

/// Grows from a, b and c to six nodes, and then removes a, b and c, under load.
/// @returns the requests that have failed.
std::vector<std::string> grow_and_shrink(const std::string& service, int replicas_at_six,
                                         int replicas_at_three) {
  elastic_processes nodes{{"a", "b", "c"}, service};
  auto& at_a = nodes.write_through("a");
  EXPECT_TRUE(at_a.makes_progress());
  for (const auto* node : {"d", "e", "f"}) nodes.cluster.join(node, "b");
  EXPECT_TRUE(nodes.cluster.wait_until_ready());
  const auto& at_d = nodes.write_through("d");
  EXPECT_TRUE(nodes.settles("abcdef", replicas_at_six));
  EXPECT_TRUE(nodes.prints("status", "healthy: all 6 nodes are up"));
  if (testing::Test::HasFailure()) return {};

  EXPECT_THAT(nodes.run("nodes drain a"), HasSubstr("a is drained and can be stopped"));
  EXPECT_TRUE(at_a.makes_progress()) << "a drained node forwards requests";
  at_a.stop();
  nodes.run("nodes remove b --no-wait");
  for (const std::string node : {"a", "b", "c"}) {
    EXPECT_THAT(nodes.run("nodes remove " + node + nodes.admin_of("e")),
                HasSubstr(node + " is removed"));
    nodes.cluster.kill_hard(node);
  }
  EXPECT_TRUE(nodes.settles("def", replicas_at_three, nodes.admin_of("e")));
  EXPECT_TRUE(nodes.prints("status" + nodes.admin_of("f"), "healthy: all 3 nodes are up"));
  EXPECT_TRUE(at_d.makes_progress());
  return nodes.expect_writes_at("f");
}

TEST(Scaling, LeaderFollowerGrowsAndShrinksWithoutAFailedRequest) {
  EXPECT_THAT(grow_and_shrink("partitions = 4\nreplicas = 3\n", 2, 4), IsEmpty());
}

TEST(Scaling, LeaderlessGrowsAndShrinksWithoutALostWrite) {
  grow_and_shrink("replication = \"leaderless\"\npartitions = 4\nreplicas = 3\n", 2, 4);
}

TEST(ScalingSoak, LeaderLeaderGrowsAndShrinksWithoutALostWrite) {
  grow_and_shrink("replication = \"leader-leader\"\n", 1, 1);
}

TEST(Scaling, ReplacesADeadNode) {
  elastic_processes nodes{{"a", "b", "c"}, "partitions = 2\nreplicas = 3\n"};
  EXPECT_TRUE(nodes.write_through("b").makes_progress());
  nodes.cluster.kill_hard("a");
  EXPECT_TRUE(
      nodes.prints("status", "degraded: node a is unreachable.*\n.*run --join.*nodes remove a"));
  EXPECT_THAT(nodes.run("nodes remove a", 1), HasSubstr("join another node first"));
  EXPECT_THAT(nodes.run("nodes drain x", 2), HasSubstr("the cluster has no node \"x\""));
  nodes.cluster.join("d", "c");
  ASSERT_TRUE(nodes.cluster.wait_until_ready());
  EXPECT_THAT(nodes.run("nodes remove a"), HasSubstr("a is removed"));
  EXPECT_TRUE(nodes.prints("status", "healthy: all 3 nodes are up")) << "the file still lists a";
  EXPECT_THAT(nodes.run("status"), Not(ContainsRegex("\na ")));
  EXPECT_THAT(nodes.expect_writes_at("d"), IsEmpty());
}

TEST(Scaling, RemovesAnUnreachableLeaderOfAQuorum) {
  elastic_processes nodes{{"a", "b", "c"}, "replication = \"leader-leader\"\n"};
  nodes.run("nodes drain b");
  EXPECT_THAT(nodes.run("losses --data " + nodes.cluster.directory() + "/b"),
              HasSubstr("0 acknowledged and lost"));
  nodes.run("nodes undrain b");
  ASSERT_TRUE(nodes.settles("abc", 1));
  nodes.cluster.kill_hard("c");
  ASSERT_TRUE(nodes.prints("nodes list", "\nc +unreachable"));
  EXPECT_THAT(nodes.run("nodes remove c"), HasSubstr("c is removed")) << "a quorum has each write";
}

TEST(Scaling, NamesTheNodeWithoutWhichAMoveHasNoMajority) {
  elastic_processes nodes{{"a", "b"}, ""};
  ASSERT_TRUE(nodes.settles("ab", 1));
  nodes.run("lead --node a");
  nodes.cluster.kill_hard("b");
  // Until a steps down, it can commit the removal alone, because it is the only remaining voter.
  ASSERT_TRUE(nodes.prints("status", "\na +up +kv +(follower|candidate)"));
  nodes.run("nodes remove b --no-wait");
  EXPECT_TRUE(nodes.prints("nodes list", "the return of b"));
}

TEST(Scaling, RebuildsTheReplicasOfANodeThatStaysAway) {
  elastic_processes nodes{{"a", "b", "c", "d"},
                          "partitions = 4\nreplicas = 3\n",
                          "[moves]\nrebuild_after_seconds = 2\n"};
  const auto& writer = nodes.write_through("a");
  EXPECT_TRUE(writer.makes_progress());
  nodes.cluster.kill_hard("d");
  ASSERT_TRUE(nodes.settles("abc", 4));
  EXPECT_TRUE(nodes.prints("status", "degraded: node d is unreachable; d: "));
  EXPECT_THAT(nodes.cluster.http_get("a", "/metrics"),
              HasSubstr("understudy_replicas{service=\"kv\"} 4"));
  nodes.cluster.kill_hard("c");
  EXPECT_TRUE(writer.makes_progress()) << "the rebuilt replicas tolerate a second failure";
  nodes.expect_writes_at("b");
}

TEST(Scaling, ServesElectsAndRestartsWithoutTheMajorityOfTheMetadataGroup) {
  // The metadata group is on a, b and c. Five replicas of kv outlast the loss of a and b.
  elastic_processes nodes{{"a", "b", "c", "d", "e"}, "partitions = 2\nreplicas = 5\n"};
  ASSERT_TRUE(nodes.prints("nodes list", "\na .* yes\nb .* yes\nc .* yes\n"));
  nodes.run("lead --node a");
  const auto& writer = nodes.write_through("d");
  for (const auto* node : {"a", "b"}) nodes.cluster.kill_hard(node);
  EXPECT_TRUE(writer.makes_progress());
  nodes.cluster.kill_hard("e");
  nodes.cluster.start("e");
  EXPECT_TRUE(nodes.cluster.wait_until_ready());
  EXPECT_TRUE(writer.makes_progress());
  EXPECT_THAT(nodes.cluster.http_get("e", "/readyz"),
              ContainsRegex("200 OK.*joins and moves wait"));
  EXPECT_TRUE(nodes.prints("status", "degraded: .*joins and moves wait.*\n.*recover"));
  EXPECT_THAT(nodes.run("nodes list"), HasSubstr("paused: joins and moves wait"));
  nodes.expect_writes_at("e");
  nodes.cluster.start("a");
  EXPECT_TRUE(nodes.prints("nodes list", "controller [ac]\n"));
}

}  // namespace
}  // namespace understudy::test
