// Tests real processes where one name has several addresses, or one address has several forms.
#include "tests/system/namespaces/pod_fixture.hpp"

#include <gmock/gmock.h>

#include <csignal>

namespace understudy::test {
namespace {

std::string local_node(const std::string& name, const std::string& host, int number) {
  const auto at = [&](int base) {
    return "\"" + host + ":" + std::to_string(base + number) + "\"\n";
  };
  return "[[node]]\nname = \"" + name + "\"\naddress = " + at(7100) + "admin = " + at(8100) +
         "data = \"" + name + "\"\n";
}

std::string balance_file(const std::string& dns, const std::string& zone_keys) {
  return "[cluster]\nname = \"dns\"\n[zone]\nname = \"example.test\"\nns = { a = \"10.77.0.1\" "
         "}\n" +
         zone_keys +
         "[check]\ntype = \"tcp\"\ninterval_ms = 100\ntimeout_ms = 100\nrise = 1\nfall = 1\n"
         "[[backend]]\nname = \"web\"\naddress = \"127.0.0.1:9002\"\n" +
         local_node("a", "127.0.0.1", 1) + "dns = \"" + dns + "\"\n";
}

const std::string kv_header = "[cluster]\nname = \"forms\"\nprofile = \"lan\"\n[service.kv]\n";
const std::string dual_stack_hosts = "127.0.0.1 localhost\n::1 localhost\n10.9.9.9 localhost\n";

using AddressForms = pod_fixture;

TEST_F(AddressForms, EveryLocalAddressOfANameListens) {
  set_hosts(dual_stack_hosts);
  for (const bool tls : {false, true}) {
    write("cluster.toml", kv_header + local_node("a", "localhost", 1) +
                              "redis = \"localhost:6101\"\n" + (tls ? "tls = \"certs/a\"\n" : ""));
    if (tls) run("a", "kv certs init --dir certs; kv certs node a --dir certs");
    start("a", "a", "kv run --node a");
    const std::string redis = tls ? "redis-cli --tls --cacert certs/ca.crt" : "redis-cli";
    const std::string curl = tls ? "curl -sS --cacert certs/ca.crt https://" : "curl -sS http://";
    for (const auto* host : {"127.0.0.1", "::1"})
      EXPECT_TRUE(prints("a", redis + " -p 6101 -h " + host + " PING", "PONG"));
    for (const auto* host : {"127.0.0.1", "[::1]"})
      EXPECT_TRUE(prints("a", curl + host + ":8101/healthz", "ok"));
    EXPECT_EQ(run("a", "ss -Htuln sport = :7101 | wc -l"), "4\n");
    EXPECT_EQ(stop("a", SIGTERM), 0);
  }
  write("cluster.toml", balance_file("localhost:5301", ""));
  start("dns", "a", "sh -c 'rm -r a; exec balance run --node a'");
  for (const std::string server : {"127.0.0.1", "::1", "127.0.0.1 +tcp", "::1 +tcp"})
    EXPECT_TRUE(
        prints("a", "dig +short +time=1 -p 5301 ns-a.example.test @" + server, "10.77.0.1\n"));
}

TEST_F(AddressForms, MemberWithAnotherAddressIsFound) {
  const auto first = kv_header + local_node("a", "127.0.0.1", 1);
  write("cluster.toml", first);
  write("d.toml", first + local_node("d", "127.0.0.1", 4));
  start("a", "a", "kv run --node a");
  ASSERT_TRUE(prints("a", "kv status", "leader"));
  start("d", "a", "kv run --node d --config d.toml --join 127.0.0.1:7101");
  ASSERT_TRUE(prints("a", "curl -s 127.0.0.1:8104/readyz", "\"ready\""));
  stop("d", SIGKILL);

  write("d.toml", first + local_node("d", "127.0.0.1", 14));
  start("d", "a", "kv run --node d --config d.toml --join 127.0.0.1:7101");
  EXPECT_TRUE(prints("a", "curl -s 127.0.0.1:8114/readyz", "\"ready\""));
  EXPECT_TRUE(prints("a", "kv nodes list --json", "127.0.0.1:7114"));
}

TEST_F(AddressForms, Ipv4ClientsOfAnIpv6SocketHaveTheirOwnRateLimits) {
  write("cluster.toml", balance_file("[::]:5301", "[limits]\nresponses_per_second = 5\n"));
  start("dns", "a", "balance run --node a");
  ASSERT_TRUE(prints("a", "dig +short +time=1 -p 5301 @127.0.0.1 ns-a.example.test", "10.77.0.1"));
  const auto answers_to = [this](const std::string& options) {
    return run(
        "a",
        "for i in $(seq 40); do echo ns-a.example.test " + options +
            "; done | timeout 15 dig +short +ignore +tries=1 -p 5301 -f - | grep -cx 10.77.0.1");
  };
  EXPECT_EQ(answers_to("@127.0.0.1"), "40\n");
  // 40 networks send one query each. The responses must leave through another interface than e0,
  // which has the server's address.
  ASSERT_EQ(run("a", "ip route add local 10.80.0.0/16 dev lo"), "");
  EXPECT_EQ(answers_to("@10.77.0.1 -b 10.80.$i.1"), "40\n");
}

// The only ephemeral ports include the port of a dead server, so a connect reaches its own socket.
TEST_F(AddressForms, ConnectionToItselfCountsAsRefused) {
  ASSERT_EQ(run("a", "echo 9002 9003 >/proc/sys/net/ipv4/ip_local_port_range"), "");
  auto text = balance_file("10.77.0.1:5301", "all_down = \"servfail\"\n");
  text.insert(text.find("[zone]"), "insecure = true\n");
  text.replace(text.find("127.0.0.1:8101"), 9, "10.77.0.1");
  write("cluster.toml", text);
  start("dns", "a", "balance run --node a");
  EXPECT_TRUE(prints("b", "balance status", "connection refused"));
  EXPECT_TRUE(prints("b", "dig +time=1 -p 5301 @10.77.0.1 example.test", "SERVFAIL"));
  EXPECT_EQ(stop("dns", SIGTERM), 0);

  write("cluster.toml",
        kv_header + local_node("k", "127.0.0.1", 1) + local_node("l", "127.0.0.1", 1902));
  start("k", "a", "kv run --node k");
  EXPECT_TRUE(logs("k", "127.0.0.1:9002: Connection refused"));
  EXPECT_THAT(log_of("k"), testing::Not(testing::HasSubstr("both nodes are named")));
}

}  // namespace
}  // namespace understudy::test
