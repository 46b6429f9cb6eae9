// Tests membership changes with real kv processes: replacing a node under load, removing a member,
// and running with a witness.
#include "tests/support/list_writer.hpp"
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <memory>
#include <regex>
#include <vector>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

/// Checks the operator commands when d is leader but is missing from the configuration file of the
/// first three nodes. Requires d to be a voter, and makes `first` the leader at the end. Each check
/// is retried, because any leader may be replaced on a busy machine.
void expect_commands_handle_unlisted_leader(const process_cluster& cluster,
                                            const std::string& first) {
  const auto prints = [&](const std::string& by, const std::vector<std::string>& all, int code,
                          const std::string& text) {
    process_cluster::command_result last{};
    const bool matched = eventually([&] {
      for (const auto& words : all) last = cluster.command(by, words);
      return last.code == code && last.output.find(text) != std::string::npos;
    });
    return matched ? testing::AssertionSuccess()
                   : testing::AssertionFailure() << all.back() << ": " << last.output;
  };
  ASSERT_TRUE(prints("a", {"lead --node d"}, 0, "d leads kv"));
  EXPECT_TRUE(prints("a", {"lead --node d"}, 0, "d leads kv already, in epoch"));
  EXPECT_TRUE(prints("a", {"lead --node d", "status"}, 0, "follower")) << "the group has a leader";
  EXPECT_TRUE(prints("a", {"lead --node d", "members list"}, 0, " entries, "))
      << "d reports the lags";
  EXPECT_TRUE(prints("a", {"lead --node d", "lead --node " + first}, 0, first + " leads kv"));
  const auto unknown_node = cluster.command("a", "lead --node x");
  EXPECT_EQ(unknown_node.code, 2);
  EXPECT_NE(unknown_node.output.find("there is no node x"), std::string::npos)
      << unknown_node.output;
  ASSERT_TRUE(prints("d", {"lead --node " + first}, 0, first + " leads kv"));
}

// Node d, which is missing from the configuration file of a, b and c, is added, promoted and
// temporarily made leader. Then the leader is killed and removed, and a second original node is
// killed.
TEST(Members, ReplacesANodeUnderLoad) {
  process_cluster cluster;
  cluster.add_node("d");
  for (const auto* node : {"a", "b", "c"}) cluster.start(node);
  const auto first = cluster.wait_for_leader();
  ASSERT_FALSE(first.empty()) << cluster.output("a");
  std::vector<std::unique_ptr<list_writer>> writers;
  for (int i = 0; i < 3; ++i) writers.push_back(std::make_unique<list_writer>(cluster, i));
  const auto acknowledged = [&] {
    std::size_t sum = 0;
    for (const auto& w : writers) sum += w->acknowledged();
    return sum;
  };
  const auto makes_progress = [&] {
    const auto enough = acknowledged() + 100;
    return eventually([&] { return acknowledged() > enough; });
  };
  const auto succeeds = [&](const std::string& words) {
    process_cluster::command_result last{};
    const bool done = eventually([&] {
      last = cluster.command("d", words);
      return last.code == 0;
    });
    return done ? testing::AssertionSuccess()
                : testing::AssertionFailure() << words << ": " << last.output;
  };
  ASSERT_TRUE(makes_progress());
  EXPECT_EQ(cluster.command("a", "members promote --node d").code, 1);
  EXPECT_EQ(cluster.command("a", "members add --node d").code, 1) << "the address of d is unknown";
  cluster.start("d");
  ASSERT_TRUE(succeeds("members add --node d"));
  const auto added = cluster.command("a", "members add --node d");
  EXPECT_EQ(added.output, "d is a learner\n");
  ASSERT_TRUE(succeeds("members promote --node d")) << cluster.output("d");
  const auto list = cluster.command("a", "members list");
  EXPECT_EQ(list.code, 0) << list.output;
  EXPECT_NE(list.output.find("127.0.0.1:" + std::to_string(cluster.link_port("d"))),
            std::string::npos)
      << list.output;
  ASSERT_NO_FATAL_FAILURE(expect_commands_handle_unlisted_leader(cluster, first));

  const auto leader = cluster.wait_for_leader();
  ASSERT_FALSE(leader.empty());
  cluster.kill_hard(leader);
  ASSERT_TRUE(succeeds("members remove --node " + leader));
  ASSERT_TRUE(makes_progress()) << "without " << leader;
  // This leaves a quorum of two out of three members, with only one of the original nodes.
  const std::string other = leader == "a" ? "b" : "a";
  cluster.kill_hard(other);
  ASSERT_TRUE(makes_progress()) << "without " << leader << " and " << other << ": "
                                << cluster.output("d");

  for (auto& w : writers) w->stop();
  redis_client client{cluster.redis_port("d"), 10'000};
  for (const auto& w : writers) w->reconcile(client);
}

// A removed member receives no more writes, so local reads on that member would return stale data.
TEST(Members, ARemovedMemberReportsRemovalAndRejectsRequests) {
  process_cluster cluster;
  cluster.start_all();
  const auto leader = cluster.wait_for_leader();
  ASSERT_FALSE(leader.empty()) << cluster.output("a");
  const std::string removed = leader == "a" ? "b" : "a";
  redis_client client{cluster.redis_port(removed), 10'000};
  ASSERT_EQ(client.run({"SET", "key", "old"}).text, "OK");
  ASSERT_EQ(client.run({"CLIENT", "READS", "LOCAL"}).text, "OK");
  ASSERT_TRUE(eventually([&] { return client.run({"GET", "key"}).text == "old"; }));
  ASSERT_TRUE(eventually(
      [&] { return cluster.command(leader, "members remove --node " + removed).code == 0; }));
  const std::string message = removed + " was removed from kv";
  EXPECT_TRUE(eventually([&] {
    const auto ready = cluster.http_get(removed, "/readyz");
    return ready.find(" 503 ") != std::string::npos && ready.find(message) != std::string::npos;
  })) << cluster.http_get(removed, "/readyz");
  EXPECT_NE(client.run({"GET", "key"}).text.find(message), std::string::npos);
  EXPECT_NE(client.run({"SET", "key", "new"}).text.find(message), std::string::npos);
  EXPECT_TRUE(std::regex_search(cluster.command(leader, "status").output,
                                std::regex{removed + " +up +kv +removed"}));
  const auto unknown_node = cluster.command(leader, "members remove --node x");
  EXPECT_EQ(unknown_node.code, 2);
  EXPECT_NE(unknown_node.output.find("there is no node x"), std::string::npos)
      << unknown_node.output;
}

TEST(Members, AreChosenByTheClusterForAServiceWithReplicas) {
  process_cluster cluster{{"a", "b", "c"}, "", "replicas = 3\n"};
  cluster.start_all();
  ASSERT_TRUE(cluster.wait_until_ready()) << cluster.output("a");
  for (const auto* words :
       {"members add --node d --address 127.0.0.1:1", "members remove --node b"}) {
    const auto refused = cluster.command("a", words);
    EXPECT_EQ(refused.code, 1);
    EXPECT_NE(refused.output.find("add a node with `run --join`"), std::string::npos)
        << refused.output;
  }
  EXPECT_EQ(cluster.command("a", "nodes list").output.find("127.0.0.1:1 "), std::string::npos);
}

// The metadata group has its three voters on a, b and c, and kv has its only voter on a.
TEST(Members, NeedTheMetadataGroupOnlyToRegisterANode) {
  process_cluster cluster;
  cluster.start_all();
  ASSERT_TRUE(cluster.wait_until_ready()) << cluster.output("a");
  for (const std::string node : {"b", "c"}) {
    process_cluster::command_result removed{};
    ASSERT_TRUE(eventually([&] {
      removed = cluster.command("a", "members remove --node " + node);
      return removed.code == 0;
    })) << removed.output;
    EXPECT_NE(removed.output.find("run `nodes remove " + node + "`"), std::string::npos);
  }
  for (const auto* node : {"b", "c"}) cluster.kill_hard(node);
  const auto unknown = cluster.command("a", "members add --node d --address 127.0.0.1:1");
  EXPECT_EQ(unknown.code, 1);
  EXPECT_NE(unknown.output.find("the metadata group has no leader"), std::string::npos)
      << unknown.output;
  EXPECT_EQ(cluster.command("a", "members add --node b").output, "b is a learner\n");
}

/// Returns true if any file under `directory` contains `text`.
bool any_file_contains(const std::string& directory, const std::string& text) {
  for (const auto& each : std::filesystem::recursive_directory_iterator{directory}) {
    if (!each.is_regular_file()) continue;
    std::ifstream in{each.path(), std::ios::binary};
    const std::string bytes{std::istreambuf_iterator<char>{in}, {}};
    if (bytes.find(text) != std::string::npos) return true;
  }
  return false;
}

// The group has two full replicas and the witness c. After the leader is killed, the other replica
// takes over with all writes. No value ever reaches the disk of the witness.
TEST(Members, AWitnessVotesButStoresNoData) {
  process_cluster cluster{{"a", "b", "c"}, "", "witnesses = [\"c\"]\n"};
  cluster.start_all();
  const auto leader = cluster.wait_for_leader();
  ASSERT_FALSE(leader.empty()) << cluster.output("a");
  ASSERT_NE(leader, "c");
  const std::string other = leader == "a" ? "b" : "a";
  const std::string value = "a-value-that-is-nowhere-else";
  redis_client by_witness{cluster.redis_port("c"), 10'000};
  for (int i = 0; i < 100; ++i)
    ASSERT_EQ(by_witness.run({"SET", "key-" + std::to_string(i), value + std::to_string(i)}).text,
              "OK");
  const auto list = cluster.command("a", "members list");
  EXPECT_NE(list.output.find("c       witness"), std::string::npos) << list.output;
  EXPECT_NE(cluster.command("a", "status").output.find("witness"), std::string::npos);
  EXPECT_NE(cluster.http_get("c", "/readyz").find("200 OK"), std::string::npos);
  const auto refused = cluster.command("a", "lead --node c");
  EXPECT_EQ(refused.code, 1);
  EXPECT_NE(refused.output.find("c is a witness"), std::string::npos) << refused.output;
  // Node w is unreachable and is in no configuration file. A learner does not affect the quorum.
  const auto added = cluster.command("a", "members add --node w --witness --address 127.0.0.1:1");
  EXPECT_EQ(added.code, 0) << added.output;
  const auto with_w = cluster.command("a", "members list").output;
  EXPECT_TRUE(std::regex_search(with_w, std::regex{"w +learner \\(witness\\) .* 127.0.0.1:1\n"}))
      << with_w;
  cluster.kill_hard(leader);
  EXPECT_EQ(cluster.wait_for_leader(), other);
  redis_client after{cluster.redis_port("c"), 10'000};
  for (int i = 0; i < 100; ++i)
    EXPECT_EQ(after.run({"GET", "key-" + std::to_string(i)}).text, value + std::to_string(i));
  cluster.kill_hard("c");
  EXPECT_FALSE(any_file_contains(cluster.directory() + "/c", value));
  EXPECT_TRUE(any_file_contains(cluster.directory() + "/" + other, value))
      << "the search must find the value on a full replica";
}

}  // namespace
}  // namespace understudy::test
