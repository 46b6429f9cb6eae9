// Tests `replication = "leader-leader"` (multi-leader) with three real kv processes: convergence,
// catch-up, the loss journal, session guarantees and recovery.
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <set>
#include <signal.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

constexpr const char* leaders = "replication = \"leader-leader\"\n";

class LeaderLeaderProcesses : public testing::Test {
 protected:
  std::string run(const std::string& node, const std::vector<std::string>& command) {
    return redis_client{cluster_.redis_port(node), 10'000}.run(command).text;
  }
  void start() {
    cluster_.start_all();
    for (const auto& node : cluster_.nodes())
      ASSERT_TRUE(eventually([&] {
        return run(node, {"SET", "up-" + node, "1"}) == "OK";
      })) << cluster_.output(node);
  }
  void expect_everywhere(const std::string& key, const std::string& value) {
    for (const auto& node : cluster_.nodes())
      EXPECT_TRUE(eventually([&] {
        return run(node, {"GET", key}) == value;
      })) << key
          << " at " << node << " is " << run(node, {"GET", key});
  }

  process_cluster cluster_{{"a", "b", "c"}, "", leaders};
};

TEST_F(LeaderLeaderProcesses, ReplicatesWritesFromEveryNode) {
  start();
  for (const auto& node : cluster_.nodes()) ASSERT_EQ(run(node, {"SET", "by-" + node, node}), "OK");
  for (const auto& node : cluster_.nodes()) expect_everywhere("by-" + node, node);
  const auto status = cluster_.command("a", "status");
  EXPECT_EQ(status.code, 0) << status.output;
  const auto lead = cluster_.command("a", "lead --node b");
  EXPECT_NE(lead.output.find("is led by every node"), std::string::npos) << lead.output;
}

// While b is down and c is paused, a accepts writes alone. Both nodes catch up afterwards.
TEST_F(LeaderLeaderProcesses, OneNodeServesAloneAndTheOthersCatchUp) {
  start();
  ASSERT_EQ(run("b", {"SET", "before", "1"}), "OK");
  cluster_.kill_hard("b");
  cluster_.signal("c", SIGSTOP);
  for (int i = 0; i < 100; ++i)
    ASSERT_EQ(run("a", {"SET", "alone-" + std::to_string(i), std::to_string(i)}), "OK");
  cluster_.signal("c", SIGCONT);
  cluster_.start("b");
  expect_everywhere("alone-99", "99");
  expect_everywhere("before", "1");
}

TEST_F(LeaderLeaderProcesses, KeepsWritesWhenAllNodesAreKilled) {
  start();
  for (const auto& node : cluster_.nodes()) ASSERT_EQ(run(node, {"SET", "by-" + node, node}), "OK");
  for (const auto& node : cluster_.nodes()) cluster_.kill_hard(node);
  start();
  for (const auto& node : cluster_.nodes()) expect_everywhere("by-" + node, node);
}

// Nodes a and b each write y while isolated. The later write, at b, wins, and a records the
// overwritten write in its loss journal.
TEST_F(LeaderLeaderProcesses, JournalsAndReplaysAWriteThatLostAConflict) {
  start();
  cluster_.kill_hard("b");
  cluster_.kill_hard("c");
  ASSERT_EQ(run("a", {"SET", "y", "by a"}), "OK");
  cluster_.kill_hard("a");
  cluster_.start("b");
  ASSERT_TRUE(eventually([&] { return run("b", {"SET", "y", "by b"}) == "OK"; }));
  cluster_.start("a");
  cluster_.start("c");
  expect_everywhere("y", "by b");
  const auto listed = [&] {
    return cluster_.command("a", "losses --json --data " + cluster_.directory() + "/a").output;
  };
  ASSERT_TRUE(eventually([&] {
    return listed().find("\"SET\",\"y\",\"by a\"") != std::string::npos;
  })) << listed();
  EXPECT_TRUE(eventually([&] {
    const auto text = cluster_.command("a", "losses --data " + cluster_.directory() + "/a").output;
    return text.find("write conflicts since this node started: ") != std::string::npos;
  }));
  const auto replay = "losses --replay --data " + cluster_.directory() + "/a";
  const auto left_out = cluster_.command("a", replay);
  EXPECT_NE(left_out.output.find("0 replayed, 0 failed\n1 skipped: "), std::string::npos)
      << left_out.output;
  expect_everywhere("y", "by b");
  const auto replayed = cluster_.command("a", replay + " --overwrite");
  EXPECT_NE(replayed.output.find("1 replayed, 0 failed"), std::string::npos) << replayed.output;
  expect_everywhere("y", "by a");
}

TEST_F(LeaderLeaderProcesses, RejectsReusedIdempotencyKeysAndLinearizableReads) {
  start();
  const auto path = "/api/v1/services/kv/Command";
  const auto named = [&](const std::string& words) {
    return cluster_.http_post("a", path, "{\"arguments\":[" + words + "]}",
                              "Idempotency-Key: one\r\n");
  };
  EXPECT_NE(named("\"INCR\",\"n\"").find("\"integer\":1"), std::string::npos);
  EXPECT_NE(named("\"INCR\",\"n\"").find("\"integer\":1"), std::string::npos) << "executed once";
  EXPECT_NE(named("\"SET\",\"n\",\"7\"").find("a different request"), std::string::npos);
  const auto read = cluster_.http_post("a", std::string{path} + "?reads=linearizable",
                                       "{\"arguments\":[\"GET\",\"n\"]}");
  EXPECT_NE(read.find("reads: linearizable needs"), std::string::npos) << read;
  redis_client client{cluster_.redis_port("a"), 10'000};
  EXPECT_TRUE(client.run({"CLIENT", "READS", "linearizable"}).text.starts_with("ERR reads: "));
  EXPECT_EQ(client.run({"CLIENT", "READS", "50ms"}).text, "OK");
  EXPECT_EQ(client.run({"CLIENT", "READS", "DEFAULT"}).text, "OK");
  EXPECT_EQ(client.run({"CLIENT", "READS"}).text, "default");
}

TEST_F(LeaderLeaderProcesses, RefusesCommandsThatPickOneWinner) {
  start();
  redis_client client{cluster_.redis_port("a"), 10'000};
  const auto is_refused = [&](const std::vector<std::string>& command) {
    return client.run(command).text.find("needs replication = \"leader-follower\"") !=
           std::string::npos;
  };
  using commands = std::vector<std::vector<std::string>>;
  for (const auto& each : commands{{"SET", "k", "v", "PX", "900", "nx"},
                                   {"SET", "k", "v", "XX"},
                                   {"SET", "k", "v", "GET"},
                                   {"SETNX", "k", "v"},
                                   {"MSETNX", "k", "v"},
                                   {"RENAMENX", "up-a", "k"},
                                   {"RENAME", "up-a", "k"},
                                   {"APPEND", "k", "v"},
                                   {"SETRANGE", "k", "0", "v"},
                                   {"INCRBYFLOAT", "k", "0.5"},
                                   {"COPY", "up-a", "k"},
                                   {"GETSET", "k", "v"},
                                   {"GETDEL", "up-a"},
                                   {"PEXPIRE", "up-a", "1", "LT"}}) {
    EXPECT_TRUE(is_refused(each)) << each[0];
    client.run({"MULTI"});
    client.run({"SET", "k", "queued"});
    client.run(each);
    EXPECT_TRUE(is_refused({"EXEC"})) << each[0];
  }
  EXPECT_TRUE(is_refused({"WATCH", "k"}));
  client.run({"MULTI"});
  client.run({"SET", "k", "unguarded"});
  EXPECT_TRUE(is_refused({"EXEC"}));
  EXPECT_EQ(client.run({"GET", "k"}).text, "");
  EXPECT_EQ(client.run({"SET", "NX", "NX"}).text, "OK");
  EXPECT_FALSE(is_refused({"COPY", "up-a", "k", "REPLACE"}));

  process_cluster cache{{"a"}, "[kv]\nallow_two_winners = true\n", leaders};
  cache.start_all();
  EXPECT_TRUE(eventually([&] {
    return redis_client{cache.redis_port("a"), 10'000}.run({"SET", "k", "v", "NX"}).text == "OK";
  }));
}

TEST_F(LeaderLeaderProcesses, RemovesAnUnreachableNodeOnlyIfItsWritesMayBeLost) {
  start();
  cluster_.kill_hard("c");
  const auto refused = cluster_.command("a", "nodes remove c");
  EXPECT_EQ(refused.code, 1);
  EXPECT_NE(refused.output.find("nodes remove c --lose-writes"), std::string::npos)
      << refused.output;
  EXPECT_EQ(cluster_.command("a", "nodes remove c --lose-writes").code, 0);
}

// With `after`, a node first applies the writes that the client has observed on another node.
TEST_F(LeaderLeaderProcesses, ProvidesReadYourWritesAcrossNodes) {
  start();
  const auto add = [&](const std::string& node, const std::string& after) {
    return cluster_.http_post(node, "/api/v1/services/kv/Command" + after,
                              "{\"arguments\":[\"INCR\",\"moved\"]}");
  };
  std::string after;
  for (int i = 1; i <= 20; ++i) {
    const auto answer = add(cluster_.nodes()[static_cast<std::size_t>(i % 3)], after);
    ASSERT_NE(answer.find("\"integer\":" + std::to_string(i) + "}"), std::string::npos) << answer;
    constexpr std::string_view header = "Understudy-Index: ";
    const auto at = answer.find(header);
    ASSERT_NE(at, std::string::npos) << answer;
    const auto begin = at + header.size();
    after = "?after=" + answer.substr(begin, answer.find("\r\n", begin) - begin);
  }
}

TEST_F(LeaderLeaderProcesses, RebuildsACorruptLogFromOtherReplicas) {
  start();
  for (int i = 0; i < 50; ++i) ASSERT_EQ(run("c", {"SET", "k" + std::to_string(i), "1"}), "OK");
  cluster_.kill_hard("c");
  const std::filesystem::path log = cluster_.directory() + "/c/kv/leaders/log";
  std::set<std::filesystem::path> files;
  for (const auto& each : std::filesystem::directory_iterator{log}) files.insert(each.path());
  {
    std::fstream file{*files.begin(), std::ios::in | std::ios::out | std::ios::binary};
    file.seekp(500);
    file.put('!');
    file.put('?');
  }
  cluster_.start("c");
  EXPECT_TRUE(eventually([&] {
    return cluster_.output("c").find("will be rebuilt from the other replicas") !=
           std::string::npos;
  })) << cluster_.output("c");
  EXPECT_TRUE(eventually([&] { return run("c", {"GET", "k49"}) == "1"; })) << cluster_.output("c");
  EXPECT_TRUE(std::filesystem::exists(log.string() + ".damaged"));
}

// Replication patterns do not share data on disk. Without this check, a configuration change would
// make the data appear to vanish.
TEST_F(LeaderLeaderProcesses, RejectsADataDirectoryOfAnotherReplicationPattern) {
  start();
  cluster_.signal("a", SIGTERM);
  ASSERT_EQ(cluster_.wait_for_exit("a", 30s), 0) << cluster_.output("a");
  cluster_.configure("a", "replication = \"leader-follower\"\n");
  // With any node's view, a would use the cluster's settings.
  for (const auto* node : {"b", "c"}) cluster_.kill_hard(node);
  std::filesystem::remove(cluster_.directory() + "/a/cluster-view");
  cluster_.start("a");
  EXPECT_EQ(cluster_.wait_for_exit("a", 30s), 1);
  EXPECT_NE(cluster_.output("a").find("holds kv of replication = \"leader-leader\""),
            std::string::npos)
      << cluster_.output("a");
}

}  // namespace
}  // namespace understudy::test
