// Tests a virtual address that follows the leader of kv, with real processes and interfaces in
// network namespaces. A Redis client writes through the virtual address during failovers.
#include "tests/support/redis_client.hpp"
#include "tests/system/namespaces/kv_hosts.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace understudy::test {
namespace {

using std::chrono::seconds;

/// Writes consecutive keys through the virtual address, and retries each write until the write is
/// acknowledged.
class writer {
 public:
  /// Writes `count` more keys. Returns false if `limit` passes first.
  bool write(int count, seconds limit = seconds{60}) {
    const auto until = test_clock::now() + limit;
    for (int done = 0; done < count && test_clock::now() < until;)
      if (set(next_)) {
        written_.insert(next_++);
        ++done;
        const auto now = test_clock::now();
        longest_gap_ = std::max(longest_gap_, now - last_.value_or(now));
        last_ = now;
      }
    return test_clock::now() < until;
  }

  /// Returns the numbers of the keys that do not read back with the acknowledged value.
  std::set<int> lost() {
    std::set<int> found;
    for (const auto each : written_) {
      redis_client::response answer;
      for (int attempt = 0; attempt < 20 && answer.status != redis_client::response::kind::ok;
           ++attempt)
        answer = run({"GET", key(each)});
      if (answer.text != std::to_string(each)) found.insert(each);
    }
    return found;
  }

  double longest_gap_ms() const {
    return std::chrono::duration<double, std::milli>(longest_gap_).count();
  }

 private:
  static std::string key(int number) { return "k" + std::to_string(number); }

  redis_client::response run(const std::vector<std::string>& command) {
    if (!client_.connected() && !client_.connect(kv_hosts::address, kv_hosts::redis_port, 500))
      return {};
    return client_.run(command);
  }
  bool set(int number) {
    return run({"SET", key(number), std::to_string(number)}).status ==
           redis_client::response::kind::ok;
  }

  redis_client client_;
  int next_ = 0;
  std::set<int> written_;
  std::optional<test_clock::time_point> last_;
  test_clock::duration longest_gap_{};
};

class LeaderAddressHosts : public ::testing::Test {
 protected:
  void SetUp() override {
    if (auto reason = netns_skip_reason(); !reason.empty()) GTEST_SKIP() << reason;
  }
};

// The leader of three nodes is killed with SIGKILL between writes to the virtual address.
TEST_F(LeaderAddressHosts, WritesContinueAfterLeaderCrashAndNoneIsLost) {
  kv_hosts hosts;
  hosts.start_all();
  const netns_guard in_namespace{hosts.net(), "client"};
  writer client;
  ASSERT_TRUE(client.write(50)) << "no node answers at the virtual address";
  const auto former = hosts.holder();
  ASSERT_FALSE(former.empty());
  hosts.kill(former);
  ASSERT_TRUE(client.write(50)) << "no node took over";
  std::printf("kill -9 of the leader: longest time without a write %.0f ms\n",
              client.longest_gap_ms());
  EXPECT_TRUE(hosts.eventually([&] { return !hosts.holder().empty(); }));
  EXPECT_TRUE(hosts.address_is_only_at(hosts.holder()));
  EXPECT_EQ(client.lost(), std::set<int>{});
  hosts.start(former);
  ASSERT_TRUE(client.write(20));
  EXPECT_NE(hosts.holder(), former) << "the restarted node must not preempt the holder";
}

// Leaderless replication: the link of replica a, which holds the address, goes down and later comes
// up again.
TEST_F(LeaderAddressHosts, LeaderlessWritesContinueAfterLinkFailureAndNoneIsLost) {
  kv_hosts hosts{"e0", "leaderless"};
  hosts.start_all();
  const netns_guard in_namespace{hosts.net(), "client"};
  writer client;
  ASSERT_TRUE(client.write(50)) << "no node answers at the virtual address";
  ASSERT_TRUE(hosts.eventually([&] { return hosts.holder() == "a"; }));
  hosts.net().set_link_up("a", false);
  ASSERT_TRUE(client.write(50)) << "no node took over";
  hosts.net().set_link_up("a", true);
  hosts.kill("b");  // From now on, every majority includes a.
  ASSERT_TRUE(client.write(50)) << "a did not come back";
  EXPECT_EQ(client.lost(), std::set<int>{});
}

// The nodes talk over a second network, so the holder stays connected to them.
TEST_F(LeaderAddressHosts, AddressLeavesANodeWhoseCableToTheClientsIsPulled) {
  for (const auto* replication : {"leader-follower", "leaderless"}) {
    SCOPED_TRACE(replication);
    kv_hosts hosts{"e0", replication, /*separate_network=*/true};
    hosts.start_all();
    const netns_guard in_namespace{hosts.net(), "client"};
    writer client;
    for (int pulled = 0; pulled < 2; ++pulled) {
      ASSERT_TRUE(client.write(10)) << "no node took over";
      std::string holder;
      ASSERT_TRUE(hosts.eventually([&] { return !(holder = hosts.holder()).empty(); }));
      hosts.net().set_link_up(holder, false);
    }
    ASSERT_TRUE(client.write(10)) << "the last node did not take over";
    EXPECT_EQ(client.lost(), std::set<int>{});
    std::printf("%s: longest time without a write %.0f ms\n", replication, client.longest_gap_ms());
    const netns_guard at_node{hosts.net(), "a"};
    std::string status;
    EXPECT_TRUE(hosts.eventually([&] {
      run_command({KV_PROGRAM, "status", "--config", hosts.config()}, &status);
      return status.find("degraded: no standby could take over the address of kv") != status.npos;
    })) << status;
    // A node whose cable returns must not have kept the address.
    for (const auto& host : hosts.hosts()) hosts.net().set_link_up(host, true);
    EXPECT_TRUE(hosts.eventually([&] { return !hosts.holder().empty(); }));
  }
}

TEST_F(LeaderAddressHosts, NodeWithMissingInterfaceDoesNotStart) {
  kv_hosts hosts{"nope0"};
  const netns_guard in_namespace{hosts.net(), "a"};
  std::string output;
  EXPECT_EQ(run_command({KV_PROGRAM, "run", "--config", hosts.config(), "--node", "a"}, &output),
            1);
  EXPECT_NE(output.find("nope0"), std::string::npos) << output;
}

TEST_F(LeaderAddressHosts, ReportsMissingCapabilities) {
  kv_hosts hosts;
  const netns_guard in_namespace{hosts.net(), "a"};
  std::string command = KV_PROGRAM;
  command += " run --node a --config " + hosts.config();
  std::string output;
  const auto code =
      run_command({"capsh", "--drop=cap_net_admin,cap_net_raw", "--", "-c", command}, &output);
  EXPECT_EQ(code, 1);
  EXPECT_NE(output.find("needs CAP_NET_ADMIN and CAP_NET_RAW"), std::string::npos) << output;
}

TEST_F(LeaderAddressHosts, RejectsANodeThatWouldNotListenAtTheAddress) {
  kv_hosts hosts;
  const netns_guard in_namespace{hosts.net(), "a"};
  ASSERT_EQ(run_command({"sed", "-i", "0,/0.0.0.0/s//10.77.0.1/", hosts.config()}), 0);
  std::string output;
  EXPECT_EQ(
      run_command({"timeout", "60", KV_PROGRAM, "run", "--config", hosts.config(), "--node", "a"},
                  &output),
      2);
  EXPECT_NE(output.find("set the host of redis to 0.0.0.0"), std::string::npos) << output;
}

TEST_F(LeaderAddressHosts, RejectsRunningAllNodesOnOneMachine) {
  kv_hosts hosts;
  for (const auto* command : {"run", "cluster"}) {
    std::string output;
    EXPECT_EQ(run_command({KV_PROGRAM, command, "--config", hosts.config()}, &output), 2);
    EXPECT_NE(output.find("run each node on a separate machine, with run --node NAME"),
              std::string::npos)
        << output;
  }
}

}  // namespace
}  // namespace understudy::test
