// Tests guard with real processes and network interfaces in network namespaces. A client sends a
// probe to the virtual address every 2 ms. The tests check which host holds the address after
// crashes, link failures and handovers.
#include "tests/system/namespaces/guard_hosts.hpp"

#include <gtest/gtest.h>

#include <arpa/inet.h>
#include <array>
#include <csignal>
#include <cstdio>
#include <fstream>
#include <unistd.h>

namespace understudy::test {
namespace {

using std::chrono::duration_cast;
using std::chrono::milliseconds;

/// Tells b that its last heartbeat to a has met a closed port.
void forge_port_unreachable(const network_namespaces& net) {
  std::array<unsigned char, 36> packet{3,    3,    0,    0,    0, 0, 0,  0,  // ICMP
                                       0x45, 0,    0,    28,   0, 0, 0,  0,  64, 17,
                                       0,    0,    10,   77,   0, 2, 10, 77, 0,  1,  // IP
                                       0x1b, 0xbd, 0x1b, 0xbd, 0, 8, 0,  0};         // UDP
  unsigned sum = 0;
  for (std::size_t i = 0; i < packet.size(); i += 2) sum += packet[i] * 256u + packet[i + 1];
  sum = ~(sum + (sum >> 16));
  packet[2] = static_cast<unsigned char>(sum >> 8);
  packet[3] = static_cast<unsigned char>(sum);
  const netns_guard in_namespace{net, "client"};
  const int descriptor = ::socket(AF_INET, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_ICMP);
  sockaddr_in to{};
  to.sin_family = AF_INET;
  ::inet_pton(AF_INET, "10.77.0.2", &to.sin_addr);
  EXPECT_GT(::sendto(descriptor, packet.data(), packet.size(), 0, reinterpret_cast<sockaddr*>(&to),
                     sizeof to),
            0);
  ::close(descriptor);
}

class Guard : public ::testing::Test {
 protected:
  void SetUp() override {
    if (auto reason = netns_skip_reason(); !reason.empty()) GTEST_SKIP() << reason;
  }
  /// Starts guard on all hosts and waits until host a is active.
  void start_group(guard_options options = {}) {
    hosts_ = std::make_unique<guard_hosts>(std::move(options));
    ASSERT_TRUE(hosts_->start_group());
  }
  void report(const char* scenario, test_clock::time_point since) {
    const auto gap = hosts_->longest_gap(since, test_clock::now());
    std::printf("%s: longest time without an answer %.1f ms\n", scenario,
                static_cast<double>(gap.count()) / 1000);
  }
  guard_hosts& hosts() { return *hosts_; }

  std::unique_ptr<guard_hosts> hosts_;
};

TEST_F(Guard, PreferredNodeBecomesActiveWhenBothStartTogether) {
  start_group();
  EXPECT_TRUE(hosts().address_is_only_at("a"));
}

TEST_F(Guard, WithTlsTakesOverAndTheRestartedNodeStaysPassive) {
  start_group({.tls = true});
  const auto killed = test_clock::now();
  hosts().kill("a");
  ASSERT_TRUE(hosts().answered_by("b"));
  report("kill -9 with TLS", killed);
  ASSERT_TRUE(hosts().address_is_only_at("b"));
  const auto restarted = test_clock::now();
  hosts().start("a");
  ASSERT_TRUE(hosts().eventually([&] { return hosts().answers("b", restarted) > 500; }));
  EXPECT_EQ(hosts().answers("a", restarted), 0);
  hosts().kill("b");
  EXPECT_TRUE(hosts().answered_by("a"));
}

// acassen/keepalived#1895: a wrong key made two nodes active.
TEST_F(Guard, WithAWrongCertificateTakesNoAddressUntilRestartedWithTheRightCertificate) {
  hosts_ = std::make_unique<guard_hosts>(
      guard_options{.vip = "heartbeat_ms = 100\nstartup_listen_ms = 0\n", .tls = true});
  hosts().issue_certificate("b", "other");
  hosts().start("a");
  ASSERT_TRUE(hosts().answered_by("a"));
  hosts().start("b");
  ASSERT_TRUE(hosts().log_has("b", "b takes no address: cannot authenticate a: "));
  ASSERT_TRUE(hosts().log_has("a", "key_exchange_rejected"));
  // A running node refuses to change to an unrelated authority.
  hosts().issue_certificate("b");
  ASSERT_TRUE(hosts().log_has("b", "b keeps its previous certificate"));
  EXPECT_EQ(hosts().log("b").find("is active"), std::string::npos);
  hosts().kill("b");
  hosts().start("b");
  ASSERT_TRUE(hosts().log_has("b", "keys_exchanged"));
  EXPECT_EQ(hosts().log("b").find("is active"), std::string::npos);
  EXPECT_EQ(hosts().log("a").find("is no longer active"), std::string::npos);
  hosts().kill("a");
  EXPECT_TRUE(hosts().answered_by("b"));
}

TEST_F(Guard, ThatCannotReachTheTcpPortOfAnActivePeerTakesNoAddress) {
  hosts_ = std::make_unique<guard_hosts>(
      guard_options{.vip = "heartbeat_ms = 100\nstartup_listen_ms = 0\n", .tls = true});
  for (const auto* host : {"a", "b"})
    run_command({"ip", "netns", "exec", hosts().net().namespace_of(host), "nft",
                 "add table ip t; add chain ip t c { type filter hook input priority 0; }; "
                 "add rule ip t c tcp dport 7101 reject with tcp reset"});
  hosts().start("a");
  ASSERT_TRUE(hosts().answered_by("a"));
  hosts().start("b");
  ASSERT_TRUE(hosts().log_has("b", "the peer sends datagrams, but accepts no TLS on 10.77.0.1"));
  EXPECT_EQ(hosts().log("b").find("is active"), std::string::npos);
  hosts().kill("a");
  EXPECT_TRUE(hosts().answered_by("b"));
}

TEST_F(Guard, WithTlsIgnoresAForgedPortUnreachable) {
  for (const bool tls : {false, true}) {
    hosts_.reset();
    start_group({.vip = "heartbeat_ms = 300\n", .tls = tls});
    // The reason of the takeover tells whether node b has believed the error.
    hosts().signal("a", SIGSTOP);
    ASSERT_TRUE(hosts().eventually([&] {
      forge_port_unreachable(hosts().net());
      return hosts().log("b").find("b is active") != std::string::npos;
    }));
    EXPECT_EQ(hosts().log("b").find("a is gone") != std::string::npos, !tls);
  }
}

TEST_F(Guard, TakesOverAfterKillAndKernelRemovesStaleAddress) {
  start_group();
  const auto killed = test_clock::now();
  hosts().kill("a");
  ASSERT_TRUE(hosts().answered_by("b"));
  report("kill -9", killed);
  EXPECT_TRUE(hosts().address_is_only_at("b")) << "the address must expire in a's kernel";
  hosts().start("a");
  ASSERT_TRUE(hosts().log_has("a", "role=passive"));
  EXPECT_TRUE(hosts().answered_by("b")) << "the restarted node must not preempt b";
}

// After guard on a is killed, both hosts answer for the address until a's kernel removes the
// address. The test keeps writing a's MAC address into the client's ARP cache. The client must
// learn b's MAC address soon after the address expires on a.
TEST_F(Guard, CorrectsArpEntryThatPointsToDeadActive) {
  start_group();
  hosts().kill("a");
  ASSERT_TRUE(hosts().answered_by("b"));
  std::string mac;
  ASSERT_EQ(run_command({"ip", "netns", "exec", hosts().net().namespace_of("a"), "cat",
                         "/sys/class/net/e0/address"},
                        &mac),
            0);
  mac.erase(mac.find_last_not_of(" \n") + 1);
  const auto poisoned_at = test_clock::now();
  ASSERT_TRUE(hosts().eventually([&] {
    hosts().net().ip("client", {"neigh", "replace", probed_hosts::address, "lladdr", mac, "dev",
                                "e0", "nud", "reachable"});
    return !hosts().net().has_address("a", probed_hosts::address);
  }));
  ASSERT_TRUE(hosts().answered_by("b"));
  EXPECT_LT(hosts().longest_gap(poisoned_at, test_clock::now()), std::chrono::seconds{1});
}

// Guard on a is paused with SIGSTOP. After SIGCONT, guard releases the address, and the client
// receives no reply from a.
TEST_F(Guard, PausedActiveDoesNotAnswerAfterResuming) {
  start_group({.vip = "heartbeat_ms = 100\nkernel_lifetime_s = 0\n"});
  hosts().signal("a", SIGSTOP);
  ASSERT_TRUE(hosts().answered_by("b"));
  ASSERT_TRUE(hosts().net().has_address("a", guard_hosts::address))
      << "a's kernel must still have the address";
  const auto resumed_at = test_clock::now();
  hosts().signal("a", SIGCONT);
  ASSERT_TRUE(hosts().address_is_only_at("b"));
  ASSERT_TRUE(hosts().log_has("a", "is no longer active"));
  ASSERT_TRUE(hosts().answered_by("b"));
  EXPECT_EQ(hosts().answers("a", resumed_at), 0);
}

TEST_F(Guard, KernelRemovesAddressFromPausedActive) {
  start_group({.vip = "heartbeat_ms = 100\nkernel_lifetime_s = 1\n"});
  hosts().signal("a", SIGSTOP);
  ASSERT_TRUE(hosts().answered_by("b"));
  EXPECT_TRUE(hosts().address_is_only_at("b"));
}

TEST_F(Guard, TakesOverWhenLinkOfActiveGoesDown) {
  start_group();
  const auto cut = test_clock::now();
  hosts().net().set_link_up("a", false);
  ASSERT_TRUE(hosts().answered_by("b"));
  report("link down", cut);
  EXPECT_TRUE(hosts().log_has("a", "is ineligible: e0 is down"));
  EXPECT_TRUE(hosts().address_is_only_at("b"));
  hosts().net().set_link_up("a", true);
  EXPECT_TRUE(hosts().log_has("a", "the node is eligible again"));
  EXPECT_TRUE(hosts().answered_by("b"));
}

// The first health check results arrive during the initial election.
TEST_F(Guard, AllNodesBecomeEligibleWhenServerIsHealthyAtStart) {
  const auto quick = "command = [\"/bin/true\"], interval_ms = 100, timeout_ms = 90, rise = 1";
  start_group({.extra_tables =
                   std::string{"[server.web]\ncheck = { type = \"command\", "} + quick + " }\n"});
  EXPECT_TRUE(hosts().eventually([&] {
    std::string output;
    hosts().command("a", {"status", "--config", hosts().config()}, output);
    return output.find("b             passive") != std::string::npos;
  }));
}

// The interface goes down and immediately up again, as during a restart of the network service.
TEST_F(Guard, NodeIsEligibleAgainAfterBriefLinkFlap) {
  start_group();
  for (const std::string host : {"a", "b"}) {
    ASSERT_EQ(run_command({"ip", "netns", "exec", hosts().net().namespace_of(host), "sh", "-c",
                           "ip link set e0 down; ip link set e0 up"}),
              0);
    // If the link returns during the handover, the active node skips the role `ineligible`.
    ASSERT_TRUE(hosts().log_has(host, "e0 is down"));
    EXPECT_TRUE(hosts().eventually([&] {
      std::string output;
      return hosts().command(host, {"status", "--config", hosts().config()}, output) == 0 &&
             output.find("passive") != std::string::npos &&
             output.find("ineligible") == std::string::npos;
    }));
  }
  EXPECT_TRUE(hosts().eventually([&] {
    return hosts().net().has_address("a", guard_hosts::address) !=
           hosts().net().has_address("b", guard_hosts::address);
  }));
}

TEST_F(Guard, MovesOnlyVirtualAddressWhenHostAddressesAreReset) {
  start_group();
  hosts().net().ip("a", {"addr", "flush", "dev", "e0", "scope", "global"});
  ASSERT_TRUE(hosts().answered_by("b"));
  hosts().net().ip("a", {"addr", "add", "10.77.0.1/24", "dev", "e0"});
  EXPECT_TRUE(hosts().address_is_only_at("b"));
  EXPECT_TRUE(hosts().net().has_address("a", "10.77.0.1"));
  EXPECT_TRUE(hosts().net().has_address("b", "10.77.0.2"));
}

TEST_F(Guard, NeighboursLearnChangedMacAddress) {
  start_group();
  hosts().net().ip("b", {"link", "set", "e0", "address", "02:00:00:00:00:0b"});
  hosts().net().ip("a", {"link", "set", "e0", "address", "02:00:00:00:00:0a"});
  ASSERT_TRUE(hosts().answered_by("a"));
  std::string output;
  ASSERT_EQ(hosts().command("a", {"handover", "--config", hosts().config()}, output), 0) << output;
  EXPECT_TRUE(hosts().answered_by("b"));
}

// With an unlimited kernel lifetime, the address stays on a after the kill. The next guard process
// on a removes the address.
TEST_F(Guard, RestartRemovesAddressLeftByKilledProcess) {
  start_group({.vip = "heartbeat_ms = 100\nkernel_lifetime_s = 0\n"});
  hosts().kill("a");
  ASSERT_TRUE(hosts().answered_by("b"));
  ASSERT_TRUE(hosts().net().has_address("a", guard_hosts::address));
  hosts().start("a");
  EXPECT_TRUE(hosts().log_has("a", "removed 10.77.0.100/24 from e0"));
  EXPECT_TRUE(hosts().address_is_only_at("b"));
}

// An operator or the network service has added the address to a's interface.
TEST_F(Guard, KeepsAddressThatAnotherProgramAdded) {
  hosts_ = std::make_unique<guard_hosts>(guard_options{});
  hosts().net().ip("a", {"addr", "add", "10.77.0.100/24", "dev", "e0"});
  hosts().start("a");
  ASSERT_TRUE(hosts().log_has("a", "is ineligible: another program has added the address"));
  EXPECT_EQ(hosts().stop("a"), 0);
  EXPECT_TRUE(hosts().net().has_address("a", guard_hosts::address));
}

// Typical logrotate configurations send SIGHUP.
TEST_F(Guard, IgnoresSighupAndKeepsAddress) {
  start_group();
  const auto before = test_clock::now();
  hosts().signal("a", SIGHUP);
  ASSERT_TRUE(hosts().log_has("a", "signal 1 (Hangup) is ignored"));
  EXPECT_TRUE(hosts().answered_by("a"));
  EXPECT_EQ(hosts().answers("b", before), 0);
  EXPECT_EQ(hosts().stop("a"), 0);
}

// Asymmetric partition: heartbeats from a to b are lost, but heartbeats from b to a arrive.
TEST_F(Guard, ActiveStepsDownWhenOnlyItsOwnHeartbeatsAreLost) {
  start_group();
  std::string ignored;
  run_command({"ip", "netns", "exec", hosts().net().namespace_of("a"), "nft",
               "add table ip t; add chain ip t o { type filter hook output priority 0; }; "
               "add rule ip t o udp dport 7101 drop"});
  ASSERT_TRUE(hosts().answered_by("b"));
  EXPECT_TRUE(hosts().address_is_only_at("b"));
  EXPECT_TRUE(hosts().log_has("a", "is active with a higher-ranked claim"));
}

// A network partition separates a from b and the client, so both nodes are active. After the
// partition heals, b stays active and announces the address again, and a logs the duration of the
// overlap.
TEST_F(Guard, ResolvesSplitBrainAfterPartitionAndReportsOverlap) {
  start_group();
  hosts().net().ip("switch", {"link", "set", "e0a", "nomaster"});
  ASSERT_TRUE(hosts().answered_by("b"));
  ASSERT_TRUE(hosts().net().has_address("a", guard_hosts::address))
      << "the isolated node a must stay active";
  hosts().net().ip("switch", {"link", "set", "e0a", "master", "br0"});
  ASSERT_TRUE(hosts().address_is_only_at("b"));
  EXPECT_TRUE(hosts().log_has("a", "were both active for"));
  EXPECT_TRUE(hosts().answered_by("b"));
}

TEST_F(Guard, SecondHeartbeatPathPreventsTakeover) {
  start_group({.second_path = true});
  run_command({"ip", "netns", "exec", hosts().net().namespace_of("a"), "nft",
               "add table ip t; add chain ip t o { type filter hook output priority 0; }; "
               "add rule ip t o udp dport 7101 drop"});
  // 1000 replies take several takeover timeouts. All replies must come from a.
  const auto since = test_clock::now();
  EXPECT_TRUE(hosts().answered_by("a", 1000));
  EXPECT_EQ(hosts().answers("b", since), 0);
}

TEST_F(Guard, TakesNoAddressFromANodeWhoseFirewallRejectsAPath) {
  for (const bool has_second_path : {true, false}) {
    hosts_.reset();
    start_group({.vip = "heartbeat_ms = 300\n", .second_path = has_second_path});
    const std::string port = has_second_path ? "7102" : "7101";
    run_command({"ip", "netns", "exec", hosts().net().namespace_of("a"), "nft",
                 "add table ip t; add chain ip t i { type filter hook input priority 0; }; "
                 "add rule ip t i udp dport " +
                     port + " reject"});
    EXPECT_TRUE(hosts().answered_by("a", 1000));
    EXPECT_EQ(hosts().log("b").find("a is gone"), std::string::npos) << port;
  }
}

TEST_F(Guard, StaysIneligibleWhileForeignHostHasAddress) {
  hosts_ = std::make_unique<guard_hosts>(guard_options{});
  hosts().net().ip("client", {"addr", "add", "10.77.0.100/24", "dev", "e0"});
  hosts().start_all();
  for (const auto* host : {"a", "b"})
    EXPECT_TRUE(hosts().log_has(host, "is ineligible: the address is in use by a foreign host"));
  hosts().net().ip("client", {"addr", "del", "10.77.0.100/24", "dev", "e0"});
  EXPECT_TRUE(hosts().eventually([&] {
    return hosts().net().has_address("a", guard_hosts::address) ||
           hosts().net().has_address("b", guard_hosts::address);
  }));
}

TEST_F(Guard, HandsOverOnCommandAndOnShutdown) {
  start_group();
  std::string output;
  const auto requested_at = test_clock::now();
  EXPECT_EQ(hosts().command("a", {"handover", "--config", hosts().config()}, output), 0) << output;
  ASSERT_TRUE(hosts().answered_by("b"));
  report("planned handover", requested_at);
  const auto stopped = test_clock::now();
  EXPECT_EQ(hosts().stop("b"), 0);
  ASSERT_TRUE(hosts().answered_by("a"));
  report("SIGTERM", stopped);
  EXPECT_TRUE(hosts().address_is_only_at("a"));
  EXPECT_EQ(hosts().command("a", {"handover", "--config", hosts().config()}, output), 1);
  EXPECT_NE(output.find("no node reports a takeover from a"), std::string::npos) << output;
  EXPECT_EQ(hosts().stop("a"), 0);
  EXPECT_FALSE(hosts().net().has_address("a", guard_hosts::address));
}

TEST_F(Guard, PassesRoleAndEpochToHooks) {
  const guard_options options{.extra_tables =
                                  "[hook]\nactive = [\"/bin/sh\", \"-c\", \"echo $UNDERSTUDY_EVENT "
                                  "$UNDERSTUDY_NODE epoch=$UNDERSTUDY_EPOCH $UNDERSTUDY_ADDRESSES "
                                  "$1 $2\", \"hook\"]\n"};
  start_group(options);
  EXPECT_TRUE(hosts().log_has("a", "active a epoch=1 10.77.0.100 active 1"));
  hosts().kill("a");
  EXPECT_TRUE(hosts().log_has("b", "active b epoch=2 10.77.0.100 active 2"));
}

TEST_F(Guard, ShowsStatusAndMakesNodeIneligibleInMaintenance) {
  start_group();
  std::string output;
  EXPECT_EQ(hosts().command("a", {"status", "--config", hosts().config()}, output), 0);
  EXPECT_NE(output.find("a             active       1       a"), std::string::npos) << output;
  EXPECT_NE(output.find("b             passive      1       a"), std::string::npos) << output;
  EXPECT_EQ(hosts().command("a", {"maintenance", "--config", hosts().config(), "--node", "a", "on"},
                            output),
            0);
  ASSERT_TRUE(hosts().answered_by("b"));
  EXPECT_TRUE(hosts().log_has("a", "is ineligible: the node is in maintenance"));
}

TEST_F(Guard, TakesOverAfterLeaseExpiresWithWitness) {
  start_group(
      {.hosts = {"a", "b", "w"},
       .vip = "heartbeat_ms = 100\nsafety = \"lease\"\nlease_ms = 500\nkernel_lifetime_s = 1\n",
       .witness = "w"});
  const auto killed = test_clock::now();
  hosts().kill("a");
  ASSERT_TRUE(hosts().answered_by("b"));
  report("kill -9 with a lease of 500 ms", killed);
  EXPECT_TRUE(hosts().address_is_only_at("b"));
}

TEST_F(Guard, IsReadyAsAWitness) {
  start_group({.hosts = {"a", "b", "w"}, .vip = "safety = \"lease\"\n", .witness = "w"});
  const netns_guard there{hosts().net(), "w"};
  std::string output;
  EXPECT_EQ(run_command({"curl", "-sS", "--fail-with-body", "--retry", "10", "--retry-delay", "1",
                         "--retry-all-errors", "http://10.77.0.3:8101/readyz"},
                        &output),
            0)
      << output;
}

TEST_F(Guard, ReportsMissingCapabilities) {
  hosts_ = std::make_unique<guard_hosts>(guard_options{});
  const netns_guard there{hosts().net(), "a"};
  std::string output;
  const auto code =
      run_command({"capsh", "--drop=cap_net_admin,cap_net_raw", "--", "-c",
                   std::string{GUARD_PROGRAM} + " run --config " + hosts().config() + " --node a"},
                  &output);
  EXPECT_EQ(code, 1);
  EXPECT_NE(output.find("needs CAP_NET_ADMIN and CAP_NET_RAW"), std::string::npos) << output;
  EXPECT_EQ(output.find("setcap"), std::string::npos) << output;
}

}  // namespace
}  // namespace understudy::test
