// Tests guard with real processes in network namespaces: boots behind a blocked switch port, a full
// disk, and hooks that move the address in place of guard. Each hook writes a line into the log.
#include "tests/support/small_disk.hpp"
#include "tests/system/namespaces/guard_hosts.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <optional>
#include <sstream>

namespace understudy::test {
namespace {

using testing::HasSubstr;

/// Returns the line of the table [hook] for `event`. The hook logs its run, and then runs `script`
/// in the directory of the configuration file.
std::string logging_hook(const std::string& event, const std::string& script = "true") {
  return event + " = ['/bin/sh', '-c', 'echo \"<hook $1>\"; cd \"$TEST_DIRECTORY\"; " + script +
         "', 'hook']\n";
}

std::string logging_role_hooks(const std::string& active = "true") {
  return "[hook]\n" + logging_hook("active", active) + logging_hook("passive") +
         logging_hook("fault");
}

class GuardFailover : public ::testing::Test {
 protected:
  void SetUp() override {
    if (auto reason = netns_skip_reason(); !reason.empty()) GTEST_SKIP() << reason;
  }
  void create(std::string tables, bool has_address = true) {
    hosts_.emplace(guard_options{.vip = "heartbeat_ms = 150\n",
                                 .extra_tables = std::move(tables),
                                 .has_address = has_address});
    ::setenv("TEST_DIRECTORY", hosts_->directory().c_str(), 1);
  }
  /// Takes the port of `host` out of the switch, or puts it back. The link stays up.
  void set_forwarding(const std::string& host, bool forwards) {
    hosts_->net().ip(
        "switch", forwards ? std::vector<std::string>{"link", "set", "e0" + host, "master", "br0"}
                           : std::vector<std::string>{"link", "set", "e0" + host, "nomaster"});
  }
  /// Returns the first arguments of the hooks that `host` has run, separated by spaces.
  std::string hooks_of(const std::string& host) {
    std::string all;
    std::istringstream log{hosts_->log(host)};
    for (std::string line; std::getline(log, line);)
      if (line.starts_with("<hook "))
        all += (all.empty() ? "" : " ") + line.substr(6, line.size() - 7);
    return all;
  }
  int guard(const std::string& host, std::vector<std::string> arguments) {
    arguments.insert(arguments.end(), {"--config", hosts_->config()});
    output_.clear();
    return hosts_->command(host, arguments, output_);
  }
  bool status_shows(const std::string& host, const std::string& text) {
    return hosts_->eventually([&] {
      guard(host, {"status"});
      return output_.find(text) != std::string::npos;
    });
  }
  std::string route() {
    std::string node;
    std::ifstream{hosts_->directory() + "/route"} >> node;
    return node;
  }

  std::optional<guard_hosts> hosts_;
  std::string output_;  ///< What the last command has printed.
};

TEST_F(GuardFailover, FencedNodeWaitsBehindABlockedPort) {
  create(logging_role_hooks() + logging_hook("fence"));
  ASSERT_TRUE(hosts_->start_group());
  ASSERT_TRUE(hosts_->log_has("a", "<hook active>"));  // The address is up before the hook runs.
  hosts_->kill("a");
  ASSERT_TRUE(hosts_->answered_by("b"));
  set_forwarding("a", false);
  hosts_->start("a");
  ASSERT_TRUE(hosts_->log_has("a", "a does not take over: the node waits for b"));
  EXPECT_EQ(guard("a", {"status"}), 1);
  EXPECT_THAT(output_, HasSubstr("run `guard takeover --node a`"));
  set_forwarding("a", true);
  EXPECT_TRUE(status_shows("a", "healthy: ")) << output_;
  EXPECT_EQ(hooks_of("a"), "passive active passive");
  EXPECT_EQ(hooks_of("b"), "passive a active");
  EXPECT_EQ(guard("a", {"takeover", "--node", "a"}), 1);
  EXPECT_THAT(output_, HasSubstr("b is active"));
}

TEST_F(GuardFailover, OperatorOverrulesTheWait) {
  create(logging_role_hooks() + logging_hook("fence"));
  hosts_->start("b");
  ASSERT_TRUE(status_shows("b",
                           "unavailable: no node holds the virtual addresses of vip: b: the "
                           "node waits for a"))
      << output_;
  EXPECT_EQ(guard("b", {"takeover", "--node", "b"}), 0) << output_;
  EXPECT_TRUE(hosts_->answered_by("b"));
  EXPECT_THAT(hooks_of("b"), testing::EndsWith("a active"));
}

TEST_F(GuardFailover, StandbyListensBehindABlockedPort) {
  create(logging_role_hooks());
  ASSERT_TRUE(hosts_->start_group());
  hosts_->kill("b");
  set_forwarding("b", false);
  hosts_->start("b");
  ASSERT_TRUE(hosts_->answered_by("a", 750));  // For at least three heartbeat timeouts.
  set_forwarding("b", true);
  EXPECT_TRUE(status_shows("b", "healthy: ")) << output_;
  EXPECT_EQ(hooks_of("b"), "passive passive");
}

TEST_F(GuardFailover, StandbyWithAFullDiskTakesOver) {
  create("");
  const auto data = hosts_->directory() + "/b";
  const small_disk disk{data, "64k"};
  ASSERT_TRUE(disk.mounted());
  ASSERT_TRUE(hosts_->start_group());
  ASSERT_TRUE(status_shows("a", "healthy: ")) << output_;
  EXPECT_EQ(hosts_->stop("b"), 0);
  std::filesystem::remove_all(data + "/vip");  // Overwriting the lease file needs no space.
  std::ofstream{data + "/filler"} << std::string(1 << 20, 'x');
  hosts_->start("b");
  EXPECT_TRUE(status_shows("a", "warning: b cannot write the lease file")) << output_;
  hosts_->kill("a");
  EXPECT_TRUE(hosts_->answered_by("b", 500));
  EXPECT_EQ(hosts_->stop("b"), 0);
}

TEST_F(GuardFailover, WithoutAddressesRetriesTheHookAndGivesWay) {
  create(logging_role_hooks("test -e works.$UNDERSTUDY_NODE && echo $UNDERSTUDY_NODE >route"),
         false);
  hosts_->start_all();
  EXPECT_TRUE(status_shows("a", "degraded: the hook active fails on b: exit code 1")) << output_;
  EXPECT_THAT(hooks_of("a"), testing::StartsWith("passive active active active"));
  std::ofstream{hosts_->directory() + "/works.b"};
  EXPECT_TRUE(status_shows("a", "healthy: ")) << output_;
  EXPECT_EQ(route(), "b");
  std::ofstream{hosts_->directory() + "/works.a"};
  EXPECT_EQ(guard("a", {"handover"}), 0) << output_;
  EXPECT_EQ(route(), "a");
  EXPECT_FALSE(hosts_->net().has_address("a", guard_hosts::address));
}

TEST_F(GuardFailover, RunsNoHookFaultBesideAHealthyServer) {
  create(logging_role_hooks() +
         "[server.web]\ncheck = { type = 'command', command = ['/bin/sleep', '0.3'], "
         "interval_ms = 20000, timeout_ms = 20000 }\n");
  ASSERT_TRUE(hosts_->start_group());
  EXPECT_TRUE(status_shows("a", "healthy: ")) << output_;
  EXPECT_EQ(hosts_->stop("b"), 0);
  EXPECT_EQ(hosts_->stop("a"), 0);
  EXPECT_EQ(hooks_of("a"), "passive active passive");
  EXPECT_EQ(hooks_of("b"), "passive");
}

TEST_F(GuardFailover, StatusSaysWhyNoNodeCouldTakeOver) {
  create("");
  ASSERT_TRUE(hosts_->start_group());
  EXPECT_EQ(guard("a", {"maintenance", "--node", "b", "on"}), 0);
  EXPECT_TRUE(status_shows("a",
                           "degraded: no node could take over vip from a: b: the node is in "
                           "maintenance"))
      << output_;
  EXPECT_THAT(output_, testing::ContainsRegex("b +ineligible +1 +a +the node is in maintenance"));
  for (int attempt = 0; attempt < 2; ++attempt)
    EXPECT_EQ(guard("a", {"maintenance", "--node", "a", "on"}), 1) << "no node is active";
}

TEST_F(GuardFailover, StatusNamesASplitBrain) {
  create("");
  ASSERT_TRUE(hosts_->start_group());
  run_command({"ip", "netns", "exec", hosts_->net().namespace_of("b"), "nft",
               "add table ip t; add chain ip t c { type filter hook input priority 0; }; "
               "add rule ip t c udp dport 7101 drop; "
               "add chain ip t d { type filter hook output priority 0; }; "
               "add rule ip t d udp dport 7101 drop"});
  EXPECT_TRUE(status_shows("a", "vip is active on a and b at once")) << output_;
  EXPECT_EQ(guard("a", {"status"}), 1);
}

}  // namespace
}  // namespace understudy::test
