// Runs the recipes of docs/operate/upgrades.md and docs/operate/recovery.md, and the other recipes
// for lost nodes and disks, with real processes.
#include "actors/cluster/schemas/schema_catalog.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"
#include "tests/support/scoped_variable.hpp"
#include "tests/support/soak.hpp"

#include <gmock/gmock.h>

#include <atomic>
#include <csignal>
#include <cstdlib>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <thread>
#include <unistd.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;
namespace fs = std::filesystem;

const std::string raft = "acknowledge = \"quorum\"\n";
const std::string leader_leader = raft + "replication = \"leader-leader\"\n";
const std::string leaderless = raft + "replication = \"leaderless\"\n";

/// Three running nodes, with the steps that the recipes share.
class operated_cluster : public process_cluster {
 public:
  explicit operated_cluster(const std::string& service, const std::string& extra = "",
                            bool tls = false)
      : process_cluster({"a", "b", "c"}, extra, service, "lan") {
    if (tls) enable_tls();
    tls_ = tls || tls_from_environment();
    start_all();
    EXPECT_TRUE(wait_until_ready()) << output("a");
    for (const auto& node : nodes())
      EXPECT_TRUE(eventually([&] {
        return fs::exists(data(node) / "cluster_id/MANIFEST") && has_committed_view(node);
      }));
  }

  fs::path data(const std::string& node) const { return fs::path{directory()} / node; }
  std::string run(const std::string& node, const std::vector<std::string>& words) const {
    return redis_client{redis_port(node), 20'000, tls_}.run(words).text;
  }
  /// Returns true once `node` reads `value` for the key "x".
  bool reads(const std::string& node, const std::string& value) const {
    return eventually([&] { return run(node, {"GET", "x"}) == value; });
  }
  /// Writes the key "x", and waits until all running nodes have stored the value.
  void write_everywhere(const std::string& value) const {
    const std::string first = running("a") ? "a" : "c";
    redis_client client{redis_port(first), 20'000, tls_};
    ASSERT_EQ(client.run({"SET", "x", value}).text, "OK");
    for (const auto& node : nodes()) {
      if (!running(node)) continue;
      ASSERT_TRUE(eventually([&] {
        return http_post(node, "/api/v1/services/kv/Command?reads=local",
                         R"({"arguments":["GET","x"]})")
                   .find('"' + value + '"') != std::string::npos;
      }));
    }
  }
  void stop(const std::string& node) {
    signal(node, SIGTERM);
    EXPECT_EQ(wait_for_exit(node, 30s), 0) << output(node);
  }
  void stop_all() {
    for (const auto& node : nodes())
      if (running(node)) stop(node);
  }
  void start_empty(const std::string& node) {
    fs::remove_all(data(node));
    start(node);
  }
  /// Repeats a command until the command succeeds.
  testing::AssertionResult succeeds(const std::string& words) const {
    command_result last{};
    if (eventually([&] { return (last = command("a", words)).code == 0; }))
      return testing::AssertionSuccess();
    return testing::AssertionFailure() << words << ": " << last.output;
  }
  /// Returns true if all nodes are members of the metadata group, and no replica moves.
  bool has_grown_back() const {
    const auto list = http_get("a", "/api/v1/nodes");
    return list.find(R"("moves":[])") != list.npos &&
           list.find(R"("in_metadata_group":false)") == list.npos;
  }
  /// Runs `recover` with a terminal on which the operator types `answer`.
  command_result recover_interactively(const std::string& answer) const {
    const int terminal = ::posix_openpt(O_RDWR | O_NOCTTY);
    EXPECT_TRUE(::grantpt(terminal) == 0 && ::unlockpt(terminal) == 0);
    EXPECT_EQ(::write(terminal, answer.data(), answer.size()), std::ssize(answer));
    auto ran = command("a", std::string{"recover --lost b,c <"} + ::ptsname(terminal));
    ::close(terminal);
    return ran;
  }

 private:
  bool has_committed_view(const std::string& node) const {
    const auto storage = live_disk::open_read_only(data(node));
    const auto view = storage ? load_view(**storage) : storage.error();
    return view && (*view).generation() > 0;
  }

  bool tls_ = false;
};

// -- docs/operate/upgrades.md

class RollingUpdate : public testing::TestWithParam<std::string> {};

TEST_P(RollingUpdate, WaitingOnlyForReadyzLosesNoRequest) {
  operated_cluster cluster{GetParam(),
                           "[log]\nsegment_bytes = 1048576\nsnapshot_bytes = 1048576\n"
                           "retain_bytes = 0\nsnapshot_bytes_per_second = 2097152\n"};
  cluster.stop("c");
  for (int i = 0; i < 64; ++i)
    ASSERT_EQ(cluster.run("a", {"SET", std::to_string(i), std::string(65536, 'x')}), "OK");
  // The load follows a load balancer, which stops using a node before the node is stopped.
  std::atomic<const char*> target = "a";
  std::atomic<int> done = 0;
  std::vector<std::string> errors;
  std::jthread load{[&](const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      const auto reply = cluster.run(target.load(), {"SET", "x", std::to_string(done)});
      if (reply != "OK") errors.push_back(reply);
      ++done;
    }
  }};
  const auto await_progress = [&] {
    const int from = done;
    return eventually([&] { return done > from + 10; });
  };
  const auto await_readyz = [&](const std::string& node) {
    return eventually([&] { return cluster.http_get(node, "/readyz").starts_with("HTTP/1.1 200"); },
                      60s);
  };
  cluster.start("c");
  ASSERT_TRUE(await_readyz("c"));
  EXPECT_THAT(cluster.http_get("c", "/api/v1/status"), HasSubstr("\"records\":65,"));
  for (const std::string node : {"b", "a"}) {
    target = node == "a" ? "c" : "a";
    ASSERT_TRUE(await_progress());
    cluster.stop(node);
    ASSERT_TRUE(await_progress());
    cluster.start(node);
    ASSERT_TRUE(await_readyz(node));
  }
  load = {};
  EXPECT_THAT(errors, testing::IsEmpty());
}

INSTANTIATE_TEST_SUITE_P(Patterns, RollingUpdate,
                         testing::Values(raft + "partitions = 4\nstate = \"rocksdb\"\n",
                                         leader_leader, leaderless));

TEST(SchemaChange, IsRejectedUntilTheLeaderRunsTheNewVersion) {
  const auto program = run_program(VERSIONED_BANK_PROGRAM);
  operated_cluster cluster{raft};
  const auto run_version = [&](const std::string& node, const char* version) {
    cluster.stop(node);
    cluster.set_environment(node, {{"BANK_VERSION", version}});
    cluster.start(node);
    ASSERT_TRUE(cluster.wait_until_ready());
  };
  const auto pay = [&](const std::string& options) {
    return cluster.http_post("c", "/api/v1/services/kv/Pay",
                             R"({"name":"ann","amount":-30,"options":)" + options + "}");
  };
  run_version("c", "2");
  ASSERT_TRUE(cluster.succeeds("lead --node a"));
  EXPECT_THAT(cluster.command("a", "status").output,
              HasSubstr("version 1.0 on a, b\nversion 2.0 on c\n"));
  EXPECT_THAT(pay(R"({"onlyTry":true})"),
              testing::AllOf(HasSubstr(" 503 "), HasSubstr(R"("reason":"unknownField")")));
  EXPECT_THAT(pay(R"({"onlyTry":false})"), HasSubstr(R"({"value":-30,"payments":1})"));
  for (const auto* node : {"b", "a"}) run_version(node, "2");
  EXPECT_THAT(pay(R"({"onlyTry":true})"), HasSubstr(R"({"value":-30,"payments":2})"));
  for (const auto* node : {"a", "b", "c"}) run_version(node, "1");
  EXPECT_THAT(pay("{}"), HasSubstr(R"({"value":-60,"payments":3})"));
}

TEST(SchemaChange, KeepsAnIncompatibleProgramFromStartingOrJoining) {
  const auto program = run_program(VERSIONED_BANK_PROGRAM);
  operated_cluster cluster{raft};
  const auto expect_refusal = [&](const std::string& node) {
    EXPECT_EQ(cluster.wait_for_exit(node, 30s), 2);
    EXPECT_THAT(cluster.output(node), HasSubstr("WideItem.id @0 has changed its type"));
  };
  for (const auto* node : {"c", "d"}) cluster.set_environment(node, {{"BANK_WIDE", "1"}});
  cluster.stop("c");
  cluster.start("c");
  expect_refusal("c");
  cluster.start_empty("c");
  expect_refusal("c");
  cluster.join("d", "a");
  expect_refusal("d");
  EXPECT_THAT(cluster.http_get("a", "/api/v1/nodes"), testing::Not(HasSubstr(R"("d")")));

  const auto output = cluster.output("d");
  const std::string option = "--accept-schema-change";
  cluster.join("d", "a", {option, output.substr(output.rfind(option) + option.size() + 1, 8)});
  ASSERT_TRUE(eventually([&] {
    const auto view = load_view(**live_disk::open_read_only(cluster.data("a")));
    return view && std::ranges::count(decode_catalog((*view).schemas.get())->back().layouts,
                                      "WideItem", &type_layout::name) > 0;
  })) << cluster.output("d");
  cluster.start("c");
  EXPECT_TRUE(cluster.wait_until_ready()) << cluster.output("c");
}

TEST(ServiceChange, AddsRemovesAndDeletesAServiceNodeByNodeWithJoinedNodes) {
  const auto program = run_program(VERSIONED_BANK_PROGRAM);
  operated_cluster cluster{raft};
  const auto replies = [&](const std::string& node, const std::string& path, const char* text) {
    return eventually([&] { return cluster.http_get(node, path).find(text) != std::string::npos; });
  };
  const auto restart = [&](const std::string& node, bool has_counter) {
    SCOPED_TRACE(node);
    if (cluster.running(node)) cluster.stop(node);
    cluster.set_environment(node, {{has_counter ? "BANK_COUNTER" : "UNUSED", "1"}});
    if (node < "d")
      cluster.configure(node, raft + (has_counter ? "[service.counter]\nreplicas = 3\n" : ""));
    cluster.start(node);
    ASSERT_TRUE(replies(node, "/readyz", " 200 ")) << cluster.output(node);
  };
  const auto counts_to = [&](const std::string& request, const std::string& value) {
    return eventually([&] {
      return cluster.http_post("a", "/api/v1/services/counter/" + request, R"({"name":"x"})")
                 .find("{\"value\":" + value) != std::string::npos;
    });
  };
  cluster.join("d", "a");
  ASSERT_TRUE(replies("d", "/readyz", " 200 "));
  cluster.stop("d");  // The stored settings of d lack the new service.
  for (const auto* node : {"a", "b", "c", "d"}) restart(node, true);
  ASSERT_TRUE(counts_to("Get", "0"));
  ASSERT_THAT(cluster.http_post("a", "/api/v1/services/counter/Add", R"({"name":"x","amount":7})"),
              HasSubstr(" 200 "));

  restart("a", false);
  ASSERT_TRUE(replies("a", "/api/v1/nodes", "does not run on a"));
  restart("d", true);  // A node with the previous version restarts during the upgrade.
  cluster.join("e", "b");
  ASSERT_TRUE(replies("e", "/readyz", " 200 ")) << cluster.output("e");
  for (const auto* node : {"d", "b", "c"}) restart(node, false);
  ASSERT_TRUE(replies("a", "/api/v1/cluster", "no node runs the service counter"));
  ASSERT_TRUE(cluster.succeeds("nodes remove c"));

  for (const auto* node : {"e", "d", "b", "a"}) restart(node, true);
  EXPECT_TRUE(counts_to("Get", "7"));

  EXPECT_THAT(cluster.http_post("a", "/api/v1/settings/services/counter/delete", ""),
              HasSubstr("a runs it"));
  for (const auto* node : {"e", "d", "b", "a"}) restart(node, false);
  EXPECT_THAT(cluster.command("a", "services delete counter").output, HasSubstr("pass --yes"));
  ASSERT_TRUE(cluster.succeeds("services delete counter --yes"));
  for (const auto* node : {"e", "d", "b", "a"})
    EXPECT_TRUE(eventually([&] { return !fs::exists(cluster.data(node) / "counter"); })) << node;
  for (const auto* node : {"a", "b", "d", "e"}) restart(node, true);
  EXPECT_TRUE(counts_to("Get", "0"));
}

// -- docs/operate/recovery.md

TEST(LostMajority, IsRecoveredOnlyAfterAConfirmation) {
  operated_cluster cluster{raft};
  cluster.write_everywhere("1");
  for (const auto* node : {"b", "c"}) cluster.kill_hard(node);
  EXPECT_TRUE(eventually([&] {
    return cluster.command("a", "status").output.find("recover --lost b,c") != std::string::npos;
  }));
  for (const auto& refused : {cluster.command("a", "recover --lost b,c </dev/null"),
                              cluster.recover_interactively("no\n")}) {
    EXPECT_EQ(refused.code, 1);
    EXPECT_THAT(refused.output, HasSubstr("will continue without b, c."));
    EXPECT_THAT(refused.output, HasSubstr("nothing was changed"));
  }
  EXPECT_THAT(cluster.command("a", "recover --lost b,x --yes").output, HasSubstr("has no node"));
  EXPECT_EQ(cluster.recover_interactively("yes\n").code, 0);
  EXPECT_TRUE(cluster.wait_until_ready());
  EXPECT_EQ(cluster.run("a", {"INCR", "x"}), "2");
}

struct recovery_setup {
  std::string service;
  bool tls = false;
};
class LostMajorityOf : public testing::TestWithParam<recovery_setup> {};

TEST_P(LostMajorityOf, ContinuesAloneStopsFormerMembersAndGrowsBack) {
  const auto& service = GetParam().service;
  operated_cluster cluster{service, "", GetParam().tls};
  cluster.write_everywhere("1");
  cluster.stop("a");
  ASSERT_TRUE(eventually([&] { return cluster.run("b", {"SET", "x", "lost"}) == "OK"; }));
  // b and c are only frozen, as if behind a network partition.
  for (const auto* node : {"b", "c"}) cluster.signal(node, SIGSTOP);
  cluster.start("a");
  ASSERT_TRUE(cluster.succeeds("recover --lost b,c --yes"));
  for (const auto* node : {"b", "c"}) cluster.signal(node, SIGCONT);
  for (const auto* node : {"b", "c"}) {
    EXPECT_EQ(cluster.wait_for_exit(node, 30s), 1);
    ASSERT_THAT(cluster.output(node), HasSubstr("was removed from the cluster"));
  }
  ASSERT_TRUE(cluster.wait_until_ready());
  EXPECT_EQ(cluster.run("a", {"INCR", "x"}), "2");

  EXPECT_THAT(cluster.command("a", "run --node b").output, HasSubstr("empty its data directory"));
  for (const std::string node : {"b", "c"}) {
    std::vector<std::string> options;
    if (const auto certs = cluster.data("certs"); fs::exists(certs)) {
      // The recovery has revoked the keys of b and c.
      ASSERT_TRUE(cluster.succeeds("certs node " + node + " --dir " + certs.string()));
      options = {"--tls", (certs / node).string()};
    }
    fs::remove_all(cluster.data(node));
    cluster.join(node, "a", options);
  }
  ASSERT_TRUE(cluster.wait_until_ready()) << cluster.output("b");
  ASSERT_TRUE(eventually([&] { return cluster.has_grown_back(); }, 60s));
  ASSERT_TRUE(cluster.wait_until_ready());
  cluster.kill_hard("a");
  EXPECT_TRUE(cluster.reads("b", "2"));
  EXPECT_TRUE(eventually([&] { return cluster.run("c", {"SET", "x", "3"}) == "OK"; }));
}

INSTANTIATE_TEST_SUITE_P(Patterns, LostMajorityOf,
                         testing::ValuesIn(soak_variants<recovery_setup>(
                             {recovery_setup{raft + "durability = \"interval\"\n", true},
                              recovery_setup{leaderless}},
                             {recovery_setup{raft + "partitions = 4\nstate = \"rocksdb\"\n"},
                              recovery_setup{leader_leader}})));

/// Copies of directories at other addresses, beside the original node c. Nodes a and b are down, so
/// node c would admit their copies.
class Rehearsal : public testing::Test {
 protected:
  void SetUp() override {
    if (tls_from_environment()) GTEST_SKIP() << "the clusters have different authorities";
    original.write_everywhere("1");
    original.stop_all();
    // The rehearsal gets the very files, which like disk images show no sign of being copies.
    for (const auto* node : {"a", "b"}) {
      fs::rename(original.data(node), copy.directory() + "/" + node);
      fs::copy(copy.directory() + "/" + node, original.data(node), fs::copy_options::recursive);
    }
    original.start("c");
    ASSERT_TRUE(eventually([&] { return !original.http_get("c", "/readyz").empty(); }));
  }

  void change_the_copy() {
    ASSERT_TRUE(copy.wait_until_ready()) << copy.output("a");
    EXPECT_EQ(redis_client(copy.redis_port("a"), 20'000).run({"SET", "x", "2"}).text, "OK");
  }

  void expect_untouched_original() {
    for (const auto* node : {"a", "b"}) original.start(node);
    ASSERT_TRUE(original.wait_until_ready()) << original.output("a");
    EXPECT_EQ(original.run("c", {"GET", "x"}), "1");
  }

  operated_cluster original{raft};
  process_cluster copy{{"a", "b", "c"}, "", raft, "lan"};
};

TEST_F(Rehearsal, OfARecoveryDoesNotMeetTheOriginals) {
  copy.start("a");
  ASSERT_TRUE(eventually([&] { return copy.command("a", "recover --lost b,c --yes").code == 0; }));
  change_the_copy();
  expect_untouched_original();
}

TEST_F(Rehearsal, WithTwoCopiesLeavesTheThirdOriginalAloneAfterARestart) {
  for (const auto* node : {"a", "b"}) copy.start(node);
  change_the_copy();
  for (const auto* node : {"a", "b"})
    ASSERT_TRUE(eventually([&] {
      const auto address = "127.0.0.1:" + std::to_string(copy.link_port(node));
      return copy.http_get("a", "/api/v1/nodes").find(address) != std::string::npos;
    }));
  for (const auto* node : {"a", "b"}) copy.kill_hard(node);
  for (const auto* node : {"a", "b"}) copy.start(node);
  change_the_copy();
  expect_untouched_original();
}

class Recipe : public testing::TestWithParam<std::string> {
 protected:
  void SetUp() override { cluster.write_everywhere("1"); }
  operated_cluster cluster{GetParam()};
};

TEST_P(Recipe, ResetsOneNodeAfterTheOther) {
  for (const auto& node : cluster.nodes()) {
    cluster.stop(node);
    cluster.start_empty(node);
    ASSERT_TRUE(cluster.wait_until_ready());
  }
  EXPECT_TRUE(cluster.reads("a", "1"));
}

TEST_P(Recipe, CopiesAClusterToOtherMachinesAsASecondCluster) {
  cluster.stop_all();
  process_cluster second{{"a", "b", "c"}, "", GetParam(), "lan"};
  for (const auto& node : cluster.nodes()) {
    fs::copy(cluster.data(node), second.directory() + "/" + node, fs::copy_options::recursive);
    fs::remove_all(second.directory() + "/" + node + "/cluster_id");
  }
  second.start_all();
  ASSERT_TRUE(second.wait_until_ready());
  EXPECT_EQ(redis_client(second.redis_port("c"), 20'000).run({"INCR", "x"}).text, "2");
}

TEST_P(Recipe, ContinuesAfterAMajorityOfTheDisksIsLost) {
  cluster.stop_all();
  cluster.start("a");
  for (const auto* node : {"b", "c"}) cluster.start_empty(node);
  ASSERT_TRUE(cluster.succeeds("recover --yes"));
  ASSERT_TRUE(cluster.wait_until_ready());
  EXPECT_EQ(cluster.run("c", {"INCR", "x"}), "2");
}

INSTANTIATE_TEST_SUITE_P(Patterns, Recipe,
                         testing::ValuesIn(soak_variants<std::string>({raft}, {leader_leader,
                                                                               leaderless})));

TEST(Recipes, RepairAWrongClusterId) {
  operated_cluster cluster{raft};
  operated_cluster other{raft};
  cluster.write_everywhere("1");
  const auto copy_id_to_c = [&](const fs::path& from) {
    cluster.stop("c");
    fs::remove_all(cluster.data("c") / "cluster_id");
    fs::copy(from / "cluster_id", cluster.data("c") / "cluster_id");
    cluster.start("c");
  };
  copy_id_to_c(other.data("a"));
  ASSERT_TRUE(
      eventually([&] { return cluster.output("c").find("two clusters") != std::string::npos; }));
  copy_id_to_c(cluster.data("a"));
  EXPECT_TRUE(cluster.wait_until_ready());
}

TEST(Recipes, TurnAWitnessIntoAVoterThatCanBeTheSurvivor) {
  operated_cluster cluster{raft + "witnesses = [\"c\"]\n"};
  ASSERT_EQ(cluster.run("a", {"SET", "x", "1"}), "OK");
  cluster.stop("c");
  ASSERT_TRUE(cluster.succeeds("nodes remove c"));
  fs::remove_all(cluster.data("c"));
  cluster.join("c", "a");
  ASSERT_TRUE(eventually([&] {
    return cluster.http_get("a", "/api/v1/status").find(R"("c","kind":"voter")") !=
           std::string::npos;
  }));
  for (const auto* node : {"a", "b"}) cluster.kill_hard(node);
  ASSERT_TRUE(cluster.succeeds("recover --lost a,b --yes"));
  EXPECT_TRUE(cluster.reads("c", "1"));
}

}  // namespace
}  // namespace understudy::test
