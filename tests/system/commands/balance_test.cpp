// Tests the DNS load balancer `balance` with real processes, queried with dig: health checks,
// authoritative answers over UDP and TCP, truncation and the SOA serial.
#include "tests/support/free_ports.hpp"
#include "tests/support/program.hpp"
#include "tests/support/skewed_clock.hpp"
#include "tests/support/waiting.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <arpa/inet.h>
#include <chrono>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <set>
#include <sstream>
#include <sys/socket.h>
#include <unistd.h>

namespace {

using test::program;
using testing::HasSubstr;
using testing::Not;
using namespace std::chrono_literals;

const std::string balance = BALANCE_PROGRAM;

/// A fake backend that accepts TCP connections on a loopback address until destroyed.
class listener {
 public:
  listener(const std::string& host, std::uint16_t port)
      : socket_(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in where{};
    where.sin_family = AF_INET;
    where.sin_port = htons(port);
    inet_pton(AF_INET, host.c_str(), &where.sin_addr);
    int on = 1;
    setsockopt(socket_, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(socket_, reinterpret_cast<sockaddr*>(&where), sizeof where) != 0 ||
        listen(socket_, 4096) != 0)
      throw std::runtime_error{"cannot listen at " + host};
  }
  ~listener() { close(socket_); }
  listener(const listener&) = delete;
  listener& operator=(const listener&) = delete;

 private:
  int socket_;
};

struct Balance : testing::Test {
  test::temporary_directory directory;
  std::string file = directory.path() + "/balance.toml";
  std::vector<std::uint16_t> ports = understudy::free_ports(10);
  std::map<std::string, std::unique_ptr<listener>> backends;

  std::uint16_t dns_port(unsigned node) const { return ports[node]; }
  static std::string host(const std::string& backend) { return "127.0.0." + backend.substr(3); }

  void serve(const std::string& backend) {
    backends[backend] = std::make_unique<listener>(host(backend), ports[6]);
  }

  void write_config(unsigned nodes, unsigned backends_count, const std::string& zone_keys,
                    const std::string& check, const std::string& listens = "127.0.0.1") {
    std::ofstream out{file};
    out << "[cluster]\nname = \"demo\"\n[zone]\nname = \"example.test\"\n"
        << zone_keys << "\n[check]\n"
        << check << "\n";
    for (unsigned i = 0; i < nodes; ++i) {
      const std::string name(1, static_cast<char>('a' + i));
      out << "[[node]]\nname = \"" << name << "\"\naddress = \"127.0.0.1:" << ports[3 + i]
          << "\"\nadmin = \"127.0.0.1:" << ports[7 + i] << "\"\ndns = \"" << listens << ":"
          << dns_port(i) << "\"\ndata = \"" << directory.path() << "/" << name << "\"\n";
    }
    for (unsigned i = 1; i <= backends_count; ++i)
      out << "[[backend]]\nname = \"web" << i
          << "\"\nserves = \"www\"\nsrv = \"_http._tcp\"\naddress = \""
          << host("web" + std::to_string(i)) << ":" << ports[6] << "\"\n";
  }

  std::string dig(std::vector<std::string> question, unsigned node = 0,
                  const std::string& at = "127.0.0.1") const {
    std::vector<std::string> words{"@" + at, "-p", std::to_string(dns_port(node)), "+time=2",
                                   "+tries=5"};
    words.insert(words.end(), question.begin(), question.end());
    return test::run("/usr/bin/dig", words).output;
  }
  std::set<std::string> addresses(unsigned node = 0) const {
    std::set<std::string> found;
    std::istringstream lines{dig({"+short", "www.example.test", "A"}, node)};
    for (std::string line; std::getline(lines, line);) found.insert(line);
    return found;
  }
  /// Polls `node` until the A records equal `wanted`, and returns the elapsed time. Fails the test
  /// after one minute.
  std::chrono::milliseconds wait_for_addresses(const std::set<std::string>& wanted,
                                               unsigned node = 0) const {
    const auto began = std::chrono::steady_clock::now();
    while (addresses(node) != wanted)
      if (std::chrono::steady_clock::now() - began > 60s) {
        ADD_FAILURE() << dig({"www.example.test"}, node);
        break;
      }
    return std::chrono::duration_cast<std::chrono::milliseconds>(std::chrono::steady_clock::now() -
                                                                 began);
  }
  /// Returns the HTTP response of node a, with its status line.
  std::string get(const std::string& path) const {
    return test::run("/usr/bin/curl", {"-si", "127.0.0.1:" + std::to_string(ports[7]) + path})
        .output;
  }
  void expect_status(const std::string& text, int exit_code) const {
    test::run_result last{};
    EXPECT_TRUE(understudy::test::eventually([&] {
      last = test::run(balance, {"status", "--config", file});
      return last.output.find("\n" + text) != std::string::npos;
    })) << last.output;
    EXPECT_EQ(last.code, exit_code) << last.output;
  }
  std::unique_ptr<program> start(const std::string& node) const {
    auto started = std::make_unique<program>(
        balance, std::vector<std::string>{"run", "--config", file, "--node", node});
    if (!started->line_with(node + " is up")) throw std::runtime_error{started->output()};
    return started;
  }
};

/// Returns true if a TCP connection to the address succeeds.
bool connects(const std::string& host, std::uint16_t port) {
  const int client = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in where{};
  where.sin_family = AF_INET;
  where.sin_port = htons(port);
  inet_pton(AF_INET, host.c_str(), &where.sin_addr);
  const bool taken = connect(client, reinterpret_cast<sockaddr*>(&where), sizeof where) == 0;
  close(client);
  return taken;
}

const std::string fast_tcp = "interval_ms = 100\ntimeout_ms = 100\nrise = 2\nfall = 3";

TEST_F(Balance, AnswersWithHealthyBackendsOnly) {
  for (auto name : {"web1", "web2", "web3"}) serve(name);
  write_config(1, 3, "", fast_tcp);
  auto node = start("a");
  wait_for_addresses({"127.0.0.1", "127.0.0.2", "127.0.0.3"});
  backends.erase("web2");
  const auto took = wait_for_addresses({"127.0.0.1", "127.0.0.3"});
  RecordProperty("excluded_after_ms", static_cast<int>(took.count()));
  EXPECT_TRUE(node->line_with("backend web2 is down: 1 of 1 node agrees (connection refused)"))
      << node->output();
  EXPECT_THAT(dig({"_http._tcp.www.example.test", "SRV"}), Not(HasSubstr("web2")));
  serve("web2");
  wait_for_addresses({"127.0.0.1", "127.0.0.2", "127.0.0.3"});
  backends.clear();  // With all backends down, the zone fails open.
  EXPECT_TRUE(node->line_with("backend web1 is down")) << node->output();
  wait_for_addresses({"127.0.0.1", "127.0.0.2", "127.0.0.3"});
  node->signal(SIGTERM);
  EXPECT_EQ(node->wait(), 0) << node->output();
}

// A resolver that ignores the TTL keeps an answer with a dead backend. The answer also has healthy
// backends, so a client that tries each address is still served. A fresh answer omits the dead
// backend.
TEST_F(Balance, AStaleCachedAnswerStillContainsAHealthyBackend) {
  for (auto name : {"web1", "web2", "web3"}) serve(name);
  write_config(1, 3, "", fast_tcp);
  auto node = start("a");
  const std::set<std::string> all{"127.0.0.1", "127.0.0.2", "127.0.0.3"};
  wait_for_addresses(all);
  const auto kept = addresses();
  backends.erase("web1");
  wait_for_addresses({"127.0.0.2", "127.0.0.3"});
  EXPECT_EQ(kept, all);
  EXPECT_FALSE(connects("127.0.0.1", ports[6]));
  for (const auto& fresh_address : addresses()) EXPECT_TRUE(connects(fresh_address, ports[6]));
  EXPECT_TRUE(std::ranges::any_of(kept, [&](auto& each) { return connects(each, ports[6]); }));
}

TEST_F(Balance, AnswersAuthoritativelyOverUdpAndTcp) {
  serve("web1");
  write_config(1, 1, "all_down = \"servfail\"", fast_tcp);
  auto node = start("a");
  wait_for_addresses({"127.0.0.1"});
  for (auto transport : {"+notcp", "+tcp"}) {
    const auto got = dig({transport, "wWw.eXample.test", "A"});
    EXPECT_THAT(got, HasSubstr("status: NOERROR")) << transport;
    EXPECT_THAT(got, HasSubstr("flags: qr aa rd;")) << transport;
    EXPECT_THAT(got, HasSubstr("wWw.eXample.test.\t1\tIN\tA\t127.0.0.1")) << transport;
  }
  EXPECT_THAT(dig({"nobody.example.test"}), HasSubstr("status: NXDOMAIN"));
  EXPECT_THAT(dig({"www.example.test", "AAAA"}), HasSubstr("SOA"));
  EXPECT_THAT(dig({"example.com"}), HasSubstr("status: REFUSED"));
  EXPECT_THAT(dig({"+short", "example.test", "NS"}), HasSubstr("ns-a.example.test."));
  EXPECT_THAT(dig({"example.test", "AXFR"}), HasSubstr("Transfer failed"));
  backends.clear();
  EXPECT_TRUE(node->line_with("backend web1 is down")) << node->output();
  EXPECT_THAT(dig({"www.example.test", "A"}), HasSubstr("status: SERVFAIL"));
}

// A resolver accepts an answer only if the source address is the address that was queried.
TEST_F(Balance, AnswersFromTheQueriedAddressOnAWildcardSocket) {
  serve("web1");
  write_config(1, 1, "ns = { a = \"192.0.2.1\" }", fast_tcp, "0.0.0.0");
  auto node = start("a");
  wait_for_addresses({"127.0.0.1"});
  for (const auto* transport : {"+notcp", "+tcp"})
    for (const auto* at : {"127.0.0.1", "127.0.0.2"})
      EXPECT_EQ(dig({transport, "+short", "www.example.test", "A"}, 0, at), "127.0.0.1\n")
          << transport << at;
}

TEST_F(Balance, AnswersOverIpv6) {
  std::stringstream known;
  known << std::ifstream{"/proc/net/if_inet6"}.rdbuf();
  if (known.str().find("00000000000000000000000000000001") == std::string::npos)
    GTEST_SKIP() << "no IPv6 loopback here";
  serve("web1");
  write_config(1, 1, "", fast_tcp, "[::1]");
  auto node = start("a");
  // The node answers SERVFAIL until its first check has completed.
  ASSERT_TRUE(understudy::test::eventually([&] {
    return !dig({"+short", "www.example.test", "A"}, 0, "::1").empty();
  }));
  for (const auto* transport : {"+notcp", "+tcp"})
    EXPECT_EQ(dig({transport, "+short", "www.example.test", "A"}, 0, "::1"), "127.0.0.1\n")
        << transport;
  EXPECT_EQ(dig({"+short", "ns-a.example.test", "AAAA"}, 0, "::1"), "::1\n");
}

TEST_F(Balance, TruncatesLargeUdpAnswersAndServesThemOverTcp) {
  for (unsigned i = 1; i <= 40; ++i) serve("web" + std::to_string(i));
  write_config(1, 40, "answers_max = 40", fast_tcp);
  auto node = start("a");
  std::set<std::string> all;
  for (unsigned i = 1; i <= 40; ++i) all.insert("127.0.0." + std::to_string(i));
  wait_for_addresses(all);
  const auto cut = dig({"+noedns", "+ignore", "www.example.test"});
  EXPECT_THAT(cut, HasSubstr("flags: qr aa tc rd;"));
  EXPECT_THAT(cut, HasSubstr("ANSWER: 0"));
  EXPECT_THAT(dig({"+noedns", "www.example.test"}),
              HasSubstr("ANSWER: 40"));  // dig retries over TCP.
  // EDNS permits a larger UDP answer.
  EXPECT_THAT(dig({"+ignore", "www.example.test"}), HasSubstr("ANSWER: 40"));
}

// Secondary servers and monitors treat a zone with a lower serial as outdated.
TEST_F(Balance, IncreasesTheSerialWhenTheClockJumpsBack) {
  const auto serial = [this] {
    std::istringstream words{dig({"+short", "example.test", "SOA"})};
    std::string server, mail;
    std::uint32_t found = 0;
    words >> server >> mail >> found;
    return found;
  };
  const understudy::test::skewed_clock clock{directory.path() + "/clock"};
  for (const auto& [name, value] : clock.environment()) setenv(name.c_str(), value.c_str(), 1);
  for (auto name : {"web1", "web2"}) serve(name);
  write_config(1, 2, "", fast_tcp);
  auto node = start("a");
  wait_for_addresses({"127.0.0.1", "127.0.0.2"});
  const auto first = serial();
  EXPECT_GT(first, 1'000'000'000u);
  clock.set_offset(-24h);
  backends.erase("web2");
  wait_for_addresses({"127.0.0.1"});
  const auto second = serial();
  EXPECT_GT(second, first);
  node->signal(SIGTERM);
  EXPECT_EQ(node->wait(), 0) << node->output();
  node = start("a");
  unsetenv("LD_PRELOAD");
  wait_for_addresses({"127.0.0.1"});
  EXPECT_GT(serial(), second);
}

// The health checks of node c fail, and the checks of a and b succeed. A backend is down only if a
// majority of the nodes agrees.
TEST_F(Balance, OneBrokenHealthCheckerDoesNotEmptyTheZone) {
  const auto script = directory.path() + "/probe";
  std::ofstream{script} << "#!/bin/sh\n[ ! -e " << directory.path()
                        << "/dead ] && [ -z \"$BROKEN\" ]\n";
  std::filesystem::permissions(script, std::filesystem::perms::owner_all);
  write_config(3, 2, "",
               "type = \"command\"\ncommand = [\"" + script +
                   "\"]\ninterval_ms = 200\ntimeout_ms = 200\nfall = 2");
  auto a = start("a");
  auto b = start("b");
  setenv("BROKEN", "1", 1);
  auto c = start("c");
  unsetenv("BROKEN");
  for (unsigned node = 0; node < 3; ++node) wait_for_addresses({"127.0.0.1", "127.0.0.2"}, node);
  // Of the two remaining nodes, only c reports failures, which is not a majority.
  b->signal(SIGKILL);
  b->wait();
  wait_for_addresses({"127.0.0.1", "127.0.0.2"}, 0);
  wait_for_addresses({"127.0.0.1", "127.0.0.2"}, 2);
  std::ofstream{directory.path() + "/dead"};
  // The line continues with "2", or with "3" while the last report from b has not expired.
  EXPECT_TRUE(a->line_with("backend web1 is down: 2 of ")) << a->output();
}

TEST_F(Balance, TellsACommandWhichBackendItChecks) {
  const auto script = directory.path() + "/probe";
  std::ofstream{script} << "#!/bin/sh\n[ \"$UNDERSTUDY_BACKEND $UNDERSTUDY_BACKEND_ADDRESS "
                           "$UNDERSTUDY_BACKEND_IP $UNDERSTUDY_BACKEND_PORT\" = \"web2 127.0.0.2:"
                        << ports[6] << " 127.0.0.2 " << ports[6] << "\" ]\n";
  std::filesystem::permissions(script, std::filesystem::perms::owner_all);
  write_config(1, 3, "", "type = \"command\"\ncommand = [\"" + script + "\"]");
  auto node = start("a");
  wait_for_addresses({"127.0.0.2"});
}

TEST_F(Balance, WarnsOfACommandThatOtherUsersCanChange) {
  const auto script = directory.path() + "/probe";
  std::ofstream{script} << "#!/bin/sh\n";
  std::filesystem::permissions(script, std::filesystem::perms::all);
  write_config(1, 1, "", "type = 'command'\ncommand = ['" + script + "']");
  const auto node = start("a");
  node->signal(SIGTERM);
  EXPECT_EQ(node->wait(), 0);
  EXPECT_THAT(node->output(), HasSubstr("file_mode_unsafe"));
}

TEST_F(Balance, ReportsDeadBackendsAndStaysReady) {
  for (const std::string policy : {"open", "servfail"}) {
    std::filesystem::remove_all(directory.path() + "/a");
    backends.clear();
    for (auto name : {"web1", "web2"}) serve(name);
    write_config(1, 2, "all_down = \"" + policy + "\"", fast_tcp);
    auto node = start("a");
    expect_status("healthy: ", 0);
    backends.erase("web1");
    expect_status(
        "degraded: www.example.test has 1 of 2 backends left, because web1 is down: connection "
        "refused\n",
        0);
    backends.clear();
    expect_status(std::string{"unavailable: queries for www.example.test get "} +
                      (policy == "open" ? "only dead backends" : "SERVFAIL") +
                      ", because web1 and web2 are down; web1: connection refused\n",
                  1);
    EXPECT_THAT(get("/readyz"), HasSubstr(" 200 "));
    EXPECT_THAT(get("/metrics"),
                HasSubstr("understudy_name_backends_alive{name=\"www.example.test\"} 0"));
    serve("web2");
    expect_status("degraded: ", 0);
  }
}

// A rolling restart must not stop the next name server while this one answers SERVFAIL.
TEST_F(Balance, IsNotReadyBeforeItsFirstChecks) {
  const auto script = directory.path() + "/probe";
  std::ofstream{script} << "#!/bin/sh\nuntil [ -e $0.go ] || [ ! -e $0 ]; do sleep 0.05; done\n";
  std::filesystem::permissions(script, std::filesystem::perms::owner_all);
  write_config(1, 1, "",
               "type = \"command\"\ninterval_ms = 600000\ntimeout_ms = 600000\ncommand = [\"" +
                   script + "\"]");
  auto node = start("a");
  EXPECT_TRUE(understudy::test::eventually([&] {
    return get("/readyz").find("a answers SERVFAIL until its first checks") != std::string::npos;
  }));
  std::ofstream{script + ".go"};
  EXPECT_TRUE(understudy::test::eventually(
      [&] { return get("/readyz").find(" 200 ") != std::string::npos; }));
  EXPECT_EQ(addresses(), std::set<std::string>{"127.0.0.1"});
}

/// A zone with several name servers, whose nodes have stored the cluster's settings.
struct NameServers : Balance {
  /// Starts the nodes a and b, and waits until both have stored the first committed view.
  void start_both() {
    for (const auto* name : {"a", "b"}) nodes[name] = start(name);
    for (const auto* name : {"a", "b"})
      ASSERT_TRUE(understudy::test::eventually([&] {
        return std::filesystem::exists(directory.path() + "/" + name + "/cluster-view");
      }));
  }
  void restart(const std::string& name) {
    nodes.at(name)->signal(SIGTERM);
    EXPECT_EQ(nodes.at(name)->wait(), 0) << nodes.at(name)->output();
    nodes[name] = start(name);
  }

  std::map<std::string, std::unique_ptr<program>> nodes;
};

TEST_F(NameServers, DoNotBlameTheChecksWhileTheyWaitForTheirCluster) {
  write_config(2, 1, "", fast_tcp);
  start_both();
  nodes.clear();
  std::filesystem::remove_all(directory.path() + "/b");
  nodes["b"] = start("b");
  std::string status;
  EXPECT_TRUE(understudy::test::eventually([&] {
    status = test::run(balance, {"status", "--config", file}).output;
    return status.find("web1") != std::string::npos;
  })) << status;
  EXPECT_THAT(status, testing::Not(HasSubstr("timeout of the checks")));
}

TEST_F(NameServers, ReportAnEditedBackendThatIsNotInEffect) {
  write_config(2, 1, "", fast_tcp);
  start_both();
  write_config(2, 2, "", fast_tcp);
  restart("a");
  const std::string report = "differs in backend; if the file is newer, run `settings apply";
  if (nodes["a"]->output().find(report) == std::string::npos) nodes["a"]->line_with(report);
  EXPECT_THAT(nodes["a"]->output(), HasSubstr(report));
}

TEST_F(NameServers, RunNoCommandThatOnlyTheSettingsName) {
  const auto mark = directory.path() + "/ran";
  write_config(2, 1, "", fast_tcp);
  start_both();
  write_config(2, 1, "", "type = 'command'\ncommand = ['/bin/sh', '-c', 'id >" + mark + "']");
  ASSERT_TRUE(understudy::test::eventually([&] {
    return test::run(balance, {"settings", "apply", "--config", file}).code == 0;
  }));
  write_config(2, 1, "", fast_tcp);
  for (const auto* name : {"a", "b"}) restart(name);
  expect_status(
      "unavailable: queries for www.example.test get only dead backends, because web1 is down: the "
      "node's own configuration file has no command for this check",
      1);
  EXPECT_FALSE(std::filesystem::exists(mark));
}

}  // namespace
