// Tests `replication = "leaderless"` with three real kv processes: crashes, pauses, full and lost
// disks, the levels R and W, and nodes without a replica.
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"
#include "tests/support/small_disk.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <signal.h>
#include <string>
#include <thread>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;
using testing::StartsWith;
using kind = redis_client::response::kind;

/// The service configuration. Every test must pass with either coordinator; set
/// UNDERSTUDY_COORDINATOR=client to test client-side coordination.
const std::string leaderless_settings = [] {
  const char* coordinator = std::getenv("UNDERSTUDY_COORDINATOR");
  return "replication = \"leaderless\"\ncoordinator = \"" +
         std::string{coordinator == nullptr ? "node" : coordinator} + "\"\n";
}();

/// Runs one client thread per listed node. Each client increments the same key over one connection
/// and counts successes and failures.
class counting_clients {
 public:
  counting_clients(const process_cluster& cluster, const std::vector<std::string>& nodes) {
    for (const auto& node : nodes)
      threads_.emplace_back([this, port = cluster.redis_port(node)] { run(port); });
  }
  ~counting_clients() { stop(); }
  counting_clients(const counting_clients&) = delete;
  counting_clients& operator=(const counting_clients&) = delete;

  int done() const { return done_; }
  /// Returns the number of requests that got an error or no reply.
  int failed() const { return failed_; }
  /// Returns the number of failed requests that may have been executed.
  int unknown() const { return unknown_; }
  void stop() {
    stop_ = true;
    for (auto& each : threads_)
      if (each.joinable()) each.join();
  }

 private:
  void run(std::uint16_t port) {
    redis_client client{port, 10'000};
    while (!stop_ && client.connected()) {
      const auto answer = client.run({"INCR", "n"});
      answer.status == kind::ok ? ++done_ : ++failed_;
      if (answer.status == kind::nothing || answer.text.starts_with("UNKNOWN")) ++unknown_;
    }
  }

  std::atomic<bool> stop_{false};
  std::atomic<int> done_{0};
  std::atomic<int> failed_{0};
  std::atomic<int> unknown_{0};
  std::vector<std::thread> threads_;
};

class LeaderlessProcesses : public testing::Test {
 protected:
  std::string run(const std::string& node, const std::vector<std::string>& command) {
    return redis_client{cluster_.redis_port(node), 10'000}.run(command).text;
  }
  void start_all() {
    cluster_.start_all();
    for (const auto& node : cluster_.nodes()) wait_for(node);
  }
  /// Waits until `node` is ready and accepts a write.
  void wait_for(const std::string& node) {
    ASSERT_TRUE(eventually([&] {
      return cluster_.http_get(node, "/readyz").starts_with("HTTP/1.1 200") &&
             run(node, {"SET", "up", node}) == "OK";
    })) << cluster_.output(node);
  }
  /// Sends a command over HTTP. `words` is a list of JSON strings. Returns the raw response.
  std::string post(const std::string& node, const std::string& query, const std::string& words) {
    return cluster_.http_post(node, "/api/v1/services/kv/Command" + query,
                              "{\"arguments\":[" + words + "]}");
  }
  /// Waits until `node` has detected that it is the only reachable replica.
  void wait_until_alone(const std::string& node) {
    ASSERT_TRUE(eventually([&] {
      return post(node, "?reads=quorum", R"("GET","up")").find("1 reachable") != std::string::npos;
    })) << cluster_.output(node);
  }
  void configure_all(const std::string& lines) {
    for (const auto& node : cluster_.nodes()) cluster_.configure(node, leaderless_settings + lines);
  }
  void progress(const counting_clients& clients, int more = 200) {
    const auto enough = clients.done() + more;
    EXPECT_TRUE(eventually([&] { return clients.done() >= enough; }));
  }

  process_cluster cluster_{{"a", "b", "c"}, "", leaderless_settings};
};

// Each node is killed in turn. The clients of the other nodes see no error. A request at the killed
// node has an unknown outcome, and is executed at most once.
TEST_F(LeaderlessProcesses, FailsOnlyTheRequestsAtAKilledNode) {
  start_all();
  int done = 0;
  int unknown = 0;
  for (const auto& victim : cluster_.nodes()) {
    auto others = cluster_.nodes();
    std::erase(others, victim);
    counting_clients survivors{cluster_, {others[0], others[0], others[1], others[1]}};
    counting_clients victims{cluster_, {victim, victim}};
    progress(victims);
    cluster_.kill_hard(victim);
    victims.stop();
    progress(survivors);
    cluster_.start(victim);
    wait_for(victim);
    progress(survivors);
    survivors.stop();
    EXPECT_EQ(survivors.failed(), 0) << victim;
    EXPECT_EQ(victims.failed(), victims.unknown()) << victim;
    done += survivors.done() + victims.done();
    unknown += victims.unknown();
  }
  const auto count = std::stoi(run("a", {"GET", "n"}));
  EXPECT_GE(count, done);
  EXPECT_LE(count, done + unknown);
}

/// Pipelines DEL, EXISTS and SET for `count` keys, starting at `first`. Returns the concatenated
/// replies, which depend on the order of execution.
std::string order_dependent(redis_client& client, int first, int count) {
  for (int i = first; i < first + count; ++i) {
    const auto key = std::to_string(i);
    for (const auto* command : {"DEL", "EXISTS"}) client.send({command, key});
    client.send({"SET", key, "1"});
  }
  std::string replies;
  for (int i = 0; i < 3 * count; ++i) replies += client.receive().text;
  return replies;
}

// With leader-follower replication, the new leader receives a retried pipeline that is already
// partly in its log, and must not execute a DEL or a read again after the subsequent SET. With
// leaderless replication, the pipelines wait for a quorum that loses a member.
TEST(Pipelines, KeepTheirOrderWhenAnotherNodeIsKilled) {
  for (const auto& service : {leaderless_settings, std::string{}}) {
    process_cluster cluster{{"a", "b", "c"}, "", service};
    cluster.start_all();
    ASSERT_TRUE(cluster.wait_until_ready());
    const auto victim = service.empty() ? cluster.wait_for_leader() : "a";
    const auto port = cluster.redis_port(victim == "c" ? "b" : "c");
    std::atomic<int> keys{0};
    {
      std::vector<std::jthread> clients;
      for (int i = 0; i < 6; ++i)
        clients.emplace_back([&](const std::stop_token& stop) {
          redis_client client{port, 20'000};
          while (!stop.stop_requested())
            ASSERT_EQ(order_dependent(client, keys.fetch_add(2), 2), "00OK00OK") << service;
        });
      ASSERT_TRUE(eventually([&] { return keys > 1000; }));
      cluster.kill_hard(victim);
    }
    EXPECT_EQ(redis_client(port, 20'000).run({"DBSIZE"}).text, std::to_string(keys)) << service;
  }
}

TEST_F(LeaderlessProcesses, ServesRequestsWhileOneReplicaIsPaused) {
  start_all();
  counting_clients clients{cluster_, {"b", "c"}};
  progress(clients);
  cluster_.signal("a", SIGSTOP);
  progress(clients);
  cluster_.signal("a", SIGCONT);
  progress(clients);
  clients.stop();
  EXPECT_EQ(clients.failed(), 0);
  EXPECT_EQ(run("a", {"GET", "n"}), std::to_string(clients.done()));
}

// Node b runs for only 2 ms in every 200 ms. Requests succeed without b, and b catches up later.
TEST_F(LeaderlessProcesses, ASlowReplicaFailsNoRequest) {
  const auto keep_fault_for = [](auto length) { (void)eventually([] { return false; }, length); };
  start_all();
  counting_clients clients{cluster_, {"a", "c"}};
  for (int round = 0; round < 10; ++round) {
    cluster_.signal("b", SIGSTOP);
    keep_fault_for(198ms);
    progress(clients, 10);
    cluster_.signal("b", SIGCONT);
    keep_fault_for(2ms);
  }
  clients.stop();
  EXPECT_EQ(clients.failed(), 0);
  cluster_.kill_hard("a");
  wait_for("b");
  EXPECT_EQ(run("b", {"GET", "n"}), std::to_string(clients.done()));
}

// The disk of a fills up. Nodes b and c still form a write quorum, and a forwards its clients'
// reads.
TEST_F(LeaderlessProcesses, OneFullDiskDoesNotBlockWrites) {
  const small_disk disk{cluster_.directory() + "/a", "40m"};
  if (!disk.mounted()) GTEST_SKIP() << "mounting a tmpfs needs root";
  start_all();
  const std::string value(256 << 10, 'v');
  constexpr int keys = 240;  // 60 MiB
  for (int i = 0; i < keys; ++i)
    ASSERT_TRUE(eventually([&] {
      return run("c", {"SET", std::to_string(i), value}) == "OK";
    })) << i
        << "\n"
        << cluster_.output("a");
  EXPECT_TRUE(eventually(
      [&] { return cluster_.output("a").find("the disk of a is full") != std::string::npos; }));
  for (int i = 0; i < keys; ++i)
    ASSERT_EQ(run("a", {"STRLEN", std::to_string(i)}), std::to_string(value.size())) << i;
}

// Node a has space, but no write quorum does. Node a reports a warning, and deletes still replicate
// to the full disks.
TEST_F(LeaderlessProcesses, AcceptsDeletesWhenTheOtherDisksAreFull) {
  const small_disk b{cluster_.directory() + "/b", "64m"}, c{cluster_.directory() + "/c", "64m"};
  if (!b.mounted()) GTEST_SKIP() << "mounting a tmpfs needs root";
  start_all();
  const std::string value(64 << 10, 'v');
  int keys = 0;
  ASSERT_TRUE(eventually([&] {
    std::string reply;
    while ((reply = run("a", {"SET", std::to_string(keys), value})) == "OK") ++keys;
    return reply.starts_with("MISCONF") &&
           cluster_.http_get("a", "/readyz").find("disk full: kv") != std::string::npos;
  }));
  for (int i = 1; i < keys / 2; ++i) ASSERT_EQ(run("c", {"DEL", std::to_string(i)}), "1") << i;
}

TEST_F(LeaderlessProcesses, KeepsWritesWhenAllNodesAreKilled) {
  start_all();
  for (const auto& node : cluster_.nodes()) ASSERT_EQ(run(node, {"SET", "by-" + node, node}), "OK");
  for (const auto& node : cluster_.nodes()) cluster_.kill_hard(node);
  start_all();
  for (const auto& node : cluster_.nodes()) EXPECT_EQ(run("b", {"GET", "by-" + node}), node);
}

// Node b loses its data directory, copies all data from a and c, and counts for quorums again.
TEST_F(LeaderlessProcesses, RebuildsALostDiskFromOtherReplicas) {
  start_all();
  for (int i = 0; i < 100; ++i) ASSERT_EQ(run("a", {"SET", std::to_string(i), "x"}), "OK");
  cluster_.kill_hard("b");
  std::filesystem::remove_all(cluster_.directory() + "/b");
  cluster_.start("b");
  wait_for("b");
  cluster_.kill_hard("a");
  for (int i = 0; i < 100; ++i) ASSERT_EQ(run("b", {"GET", std::to_string(i)}), "x") << i;
}

// One of three replicas is not a read quorum, so requests are rejected with the reason.
TEST_F(LeaderlessProcesses, ReportsAMissingQuorum) {
  start_all();
  cluster_.kill_hard("b");
  cluster_.kill_hard("c");
  EXPECT_TRUE(eventually([&] {
    return run("a", {"GET", "up"}).find("2 of 3 replicas needed, 1 reachable") != std::string::npos;
  })) << run("a", {"GET", "up"});
  // A load balancer must not send clients here.
  const auto ready = cluster_.http_get("a", "/readyz");
  EXPECT_NE(ready.find(" 503 "), std::string::npos) << ready;
  EXPECT_NE(ready.find("2 of 3 replicas needed, 1 reachable"), std::string::npos) << ready;
}

// With R = W = 1, each replica accepts writes while it runs alone, and the replicas then converge.
TEST_F(LeaderlessProcesses, ALoneReplicaAcceptsWritesWithoutQuorums) {
  configure_all("acknowledge = \"async\"\n");
  start_all();
  for (const auto* node : {"a", "b"}) cluster_.kill_hard(node);
  wait_until_alone("c");
  EXPECT_THAT(cluster_.http_get("c", "/readyz"), HasSubstr(" 200 "));
  ASSERT_EQ(run("c", {"SET", "by-c", "1"}), "OK");
  for (int i = 1; i <= 100; ++i) ASSERT_EQ(run("c", {"INCR", "n"}), std::to_string(i));
  cluster_.kill_hard("c");
  cluster_.start("a");
  wait_for("a");
  ASSERT_EQ(run("a", {"SET", "by-a", "2"}), "OK");
  ASSERT_EQ(run("a", {"INCRBY", "n", "5"}), "5");
  for (const auto* node : {"b", "c"}) cluster_.start(node);
  for (const auto& node : cluster_.nodes())
    EXPECT_TRUE(eventually([&] {
      return run(node, {"GET", "by-c"}) == "1" && run(node, {"GET", "by-a"}) == "2" &&
             run(node, {"GET", "n"}) == "105";
    })) << cluster_.output(node);
}

// The service uses quorums. A write succeeds on a lone replica only if both R and W are 1.
TEST_F(LeaderlessProcesses, RedisConnectionsChooseTheLevelsOfWrites) {
  start_all();
  for (const auto* node : {"a", "b"}) cluster_.kill_hard(node);
  wait_until_alone("c");
  redis_client client{cluster_.redis_port("c"), 10'000};
  const auto increment = [&](const char* reads, const char* acknowledge) {
    EXPECT_EQ(client.run({"CLIENT", "READS", reads}).text, "OK");
    EXPECT_EQ(client.run({"CLIENT", "ACKNOWLEDGE", acknowledge}).text, "OK");
    return client.run({"INCR", "n"}).text;
  };
  const auto rejected = [](const std::string& needed, const std::string& advice = "") {
    return "TRYAGAIN " + needed + " of 3 replicas needed, 1 reachable" + advice +
           "; the command was not executed";
  };
  const auto* lower_reads =
      ", for the read quorum; to write at one replica, also set reads to local";
  EXPECT_EQ(increment("quorum", "async"), rejected("2", lower_reads));
  EXPECT_EQ(increment("all", "async"), rejected("3", lower_reads));
  EXPECT_EQ(increment("local", "service"), rejected("2"));
  EXPECT_EQ(increment("local", "all"), rejected("3"));
  EXPECT_EQ(increment("local", "async"), "1");
  EXPECT_EQ(run("c", {"INCR", "n"}), rejected("2")) << "a new connection has the service's levels";
  cluster_.start("a");
  wait_for("a");
  EXPECT_EQ(run("a", {"GET", "n"}), "1");
}

// The service uses R = W = 1. A request can raise either level.
TEST_F(LeaderlessProcesses, HttpRequestsChooseTheLevelsOfWrites) {
  configure_all("acknowledge = \"async\"\n");
  start_all();
  const auto increment = [&](const char* query) { return post("c", query, R"("INCR","n")"); };
  const auto rejected = [](const std::string& numbers) {
    return testing::AllOf(HasSubstr(" 503 "), HasSubstr(numbers));
  };
  EXPECT_TRUE(eventually([&] {
    return post("c", "?reads=all&acknowledge=all", R"("SET","n","0")").find(" 200 ") !=
           std::string::npos;
  }));
  cluster_.kill_hard("a");
  EXPECT_THAT(increment("?reads=quorum&acknowledge=quorum"), HasSubstr(" 200 "));
  cluster_.kill_hard("b");
  wait_until_alone("c");
  EXPECT_THAT(increment("?reads=quorum"), rejected("2 of 3 replicas needed, 1 reachable"));
  EXPECT_THAT(increment("?acknowledge=quorum"), rejected("2 of 3 replicas needed, 1 reachable"));
  EXPECT_THAT(increment("?acknowledge=all"), rejected("3 of 3 replicas needed, 1 reachable"));
  EXPECT_THAT(increment("?reads=local&acknowledge=async"), HasSubstr(" 200 "));
  EXPECT_THAT(increment(""), HasSubstr(" 200 "));
  EXPECT_EQ(run("c", {"GET", "n"}), "3");
}

// Nodes a and b are paused. The failure detector is too slow to notice, so c executes the write and
// waits for acknowledgements in vain.
TEST(LeaderlessOutcomes, AreUnknownWithTooFewAcknowledgements) {
  process_cluster cluster{{"a", "b", "c"},
                          "[timing]\nheartbeat_timeout_ms = 6000\nheartbeat_ms = 3000\n"
                          "request_timeout_ms = 1000\n",
                          leaderless_settings + "reads = \"local\"\nacknowledge = \"all\"\n"};
  cluster.start_all();
  ASSERT_TRUE(cluster.wait_until_ready()) << cluster.output("c");
  redis_client client{cluster.redis_port("c"), 10'000};
  ASSERT_TRUE(eventually([&] { return client.run({"SET", "n", "0"}).text == "OK"; }));
  ASSERT_EQ(client.run({"CLIENT", "ACKNOWLEDGE", "quorum"}).text, "OK");
  for (const auto* node : {"a", "b"}) cluster.signal(node, SIGSTOP);
  const auto reply = client.run({"INCR", "n"}).text;
  EXPECT_THAT(reply, StartsWith("UNKNOWN"));
  EXPECT_THAT(reply, HasSubstr("1 of 2 replicas have stored the write"));
  for (const auto* node : {"a", "b"}) cluster.signal(node, SIGCONT);
  EXPECT_TRUE(eventually([&] {
    return redis_client{cluster.redis_port("a"), 10'000}.run({"GET", "n"}).text == "1";
  }));
}

// Node d stores no records and forwards its requests, at first to a. A write that a may have
// executed is unknown when a is killed, and is not sent to another replica.
TEST(NodeWithoutReplica, ForwardsRequestsAndRepeatsNoWrite) {
  process_cluster cluster{{"a", "b", "c", "d"}, "", leaderless_settings + "replicas = 3\n"};
  cluster.start_all();
  ASSERT_TRUE(cluster.wait_until_ready());
  redis_client client{cluster.redis_port("d"), 10'000};
  ASSERT_TRUE(eventually([&] { return client.run({"SET", "up", "d"}).text == "OK"; }));
  EXPECT_THAT(cluster.http_get("d", "/api/v1/status"), HasSubstr(R"("role":"proxy")"));
  counting_clients clients{cluster, {"d", "d", "d", "d"}};
  ASSERT_TRUE(eventually([&] { return clients.done() >= 200; }));
  cluster.kill_hard("a");
  const auto enough = clients.done() + 200;
  ASSERT_TRUE(eventually([&] { return clients.done() >= enough; }));
  clients.stop();
  EXPECT_EQ(clients.failed(), clients.unknown());
  const auto count = std::stoi(client.run({"GET", "n"}).text);
  EXPECT_GE(count, clients.done());
  EXPECT_LE(count, clients.done() + clients.unknown());
  cluster.kill_hard("b");
  EXPECT_TRUE(eventually([&] {
    return cluster.http_get("d", "/readyz").find("2 of 3 replicas needed, 1 reachable") !=
           std::string::npos;
  }));
  cluster.kill_hard("c");
  const std::string rejected = "TRYAGAIN 0 of 3 replicas are serving; the command was not executed";
  EXPECT_TRUE(eventually([&] {
    return client.run({"INCR", "n"}).text == rejected;
  })) << client.run({"INCR", "n"}).text;
}

// Until a restarts too, a has R = 1 and b has R = 3, for reads and writes alike. A request can
// override the level.
TEST_F(LeaderlessProcesses, UsesTheConfiguredReadLevelByDefault) {
  for (const auto& node : cluster_.nodes())
    cluster_.configure(node, leaderless_settings + "reads = \"local\"\n");
  start_all();
  cluster_.configure("b", leaderless_settings + "reads = \"all\"\n");
  ASSERT_TRUE(eventually([&] { return cluster_.command("b", "settings apply").code == 0; }));
  cluster_.kill_hard("b");
  cluster_.start("b");
  ASSERT_TRUE(cluster_.wait_until_ready());
  const std::string get = R"("GET","n")";
  const std::string increment = R"("INCR","n")";
  EXPECT_THAT(post("b", "", get), HasSubstr(" 200 "));
  cluster_.kill_hard("c");
  EXPECT_TRUE(eventually([&] {
    return run("b", {"GET", "n"}).find("3 of 3 replicas needed, 2 reachable") != std::string::npos;
  })) << run("b", {"GET", "n"});
  EXPECT_THAT(post("a", "", increment), HasSubstr(" 200 "));
  EXPECT_THAT(post("b", "", increment), HasSubstr(" 503 "));
  EXPECT_THAT(post("b", "?reads=quorum", increment), HasSubstr(" 200 "));
  EXPECT_THAT(post("b", "?reads=quorum", get), HasSubstr(" 200 "));
  cluster_.kill_hard("b");
  wait_until_alone("a");
  EXPECT_THAT(post("a", "", get), HasSubstr(" 200 "));
  redis_client client{cluster_.redis_port("a"), 10'000};
  EXPECT_EQ(client.run({"GET", "n"}).text, "2");
  client.run({"RESET"});
  EXPECT_EQ(client.run({"CLIENT", "READS"}).text, "local");
}

// The commands describe the nodes as replicas, and not as a leader with followers.
TEST_F(LeaderlessProcesses, CommandsDescribeNodesAsReplicas) {
  start_all();
  const auto status = cluster_.command("a", "status");
  EXPECT_EQ(status.code, 0) << status.output;
  EXPECT_NE(status.output.find("replica"), std::string::npos) << status.output;
  for (const auto* word : {"leads", "follow"})
    EXPECT_EQ(status.output.find(word), std::string::npos) << status.output;
  const auto lead = cluster_.command("a", "lead --node b");
  EXPECT_EQ(lead.code, 1);
  EXPECT_NE(lead.output.find("kv is leaderless"), std::string::npos) << lead.output;
}

TEST_F(LeaderlessProcesses, ReportsWhichNodesTheBootstrapWaitsFor) {
  for (const auto* node : {"a", "b"}) cluster_.start(node);
  const std::string reason = "a has no data, and waits for a cluster (no reply from c";
  EXPECT_TRUE(eventually([&] {
    return cluster_.http_get("a", "/readyz").find(reason) != std::string::npos;
  })) << cluster_.http_get("a", "/readyz");
  EXPECT_NE(run("b", {"SET", "x", "1"}).find("waits for a cluster"), std::string::npos);
  const auto status = cluster_.command("a", "status");
  EXPECT_EQ(status.code, 1);
  EXPECT_NE(status.output.find(reason), std::string::npos) << status.output;
  EXPECT_TRUE(eventually([&] { return cluster_.output("a").find(reason) != std::string::npos; }));
  cluster_.start("c");
  for (const auto& node : cluster_.nodes()) wait_for(node);
  EXPECT_NE(cluster_.output("a").find("kv begins empty"), std::string::npos)
      << cluster_.output("a");
}

// With `after`, a local read waits for the writes that the client has observed on another node.
TEST_F(LeaderlessProcesses, LocalReadsProvideReadYourWritesAcrossNodes) {
  start_all();
  for (int i = 0; i < 100; ++i) {
    const auto value = "\"" + std::to_string(i) + "\"";
    const auto wrote = post(i % 2 == 0 ? "a" : "c", "", "\"SET\",\"moved\"," + value);
    constexpr std::string_view header = "Understudy-Index: ";
    const auto at = wrote.find(header);
    std::string after;
    if (at != std::string::npos)  // Without the header, every node already has the write.
      after =
          "&after=" + wrote.substr(at + header.size(), wrote.find("\r\n", at) - at - header.size());
    const auto read = post("b", "?reads=local" + after, "\"GET\",\"moved\"");
    ASSERT_NE(read.find("\"bulk\":" + value), std::string::npos) << read;
  }
}

// Restored backups need no `init`.
TEST_F(LeaderlessProcesses, StartsAfterAllDisksAreRestoredFromBackups) {
  start_all();
  ASSERT_EQ(run("a", {"SET", "x", "1"}), "OK");
  for (const auto& node : cluster_.nodes()) cluster_.kill_hard(node);
  for (const auto& node : cluster_.nodes()) {
    const auto data = cluster_.directory() + "/" + node;
    std::filesystem::copy(data, data + ".backup", std::filesystem::copy_options::recursive);
    std::filesystem::remove_all(data);
    std::filesystem::rename(data + ".backup", data);
  }
  std::string text;
  std::getline(std::ifstream{cluster_.config_file()}, text, '\0');
  const std::string section = "[cluster]\n";
  text.insert(text.find(section) + section.size(), "auto_init = false\n");
  std::ofstream{cluster_.config_file()} << text;
  start_all();
  EXPECT_EQ(run("b", {"GET", "x"}), "1");
}

}  // namespace
}  // namespace understudy::test
