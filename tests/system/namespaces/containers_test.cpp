// Tests real processes under the conditions of a container platform: one configuration file for all
// pods, names that resolve late or change, and a service manager that waits for notifications.
#include "tests/support/process_cluster.hpp"
#include "tests/system/namespaces/pod_fixture.hpp"

#include <gmock/gmock.h>

#include <csignal>
#include <poll.h>
#include <sys/un.h>

namespace understudy::test {
namespace {

using testing::HasSubstr;
using testing::Not;

const std::string all_hosts = "10.77.0.1 a.kv.test\n10.77.0.2 b.kv.test\n10.77.0.3 c.kv.test\n";
const std::string wildcard_listen = "listen = \"0.0.0.0:7101\"\n";
const std::string tls_keys = "tls = \"certs/${NODE:-a}\"\n";

/// Returns the file of a StatefulSet. `keys` is added to each [[node]].
std::string shared_file(const std::string& keys, const std::string& domain = "kv.test") {
  std::string text =
      "[cluster]\nname = \"pods\"\nprofile = \"lan\"\ninsecure = true\nauto_init = true\n"
      "http_hosts = [\"kv.shop.svc\"]\n[service.kv]\n";
  for (const std::string node : {"a", "b", "c"})
    text +=
        "[[node]]\nname = \"" + node + "\"\naddress = \"" + node + "." + domain +
        ":7101\"\nadmin = \"0.0.0.0:8101\"\nredis = \"0.0.0.0:6379\"\ndata = \"${VOLUME}/data\"\n" +
        keys;
  return text;
}

/// The socket on which a service manager receives notifications.
class notify_socket {
 public:
  explicit notify_socket(std::string name) {
    if (name.starts_with('@')) name.front() = '\0';
    sockaddr_un address{AF_UNIX, {}};
    const auto size = offsetof(sockaddr_un, sun_path) + name.copy(address.sun_path, 107);
    EXPECT_EQ(
        ::bind(socket_.get(), reinterpret_cast<sockaddr*>(&address), static_cast<socklen_t>(size)),
        0);
  }

  /// Returns the first line of the next message, or an empty string after 30 s.
  std::string next() const {
    pollfd readable{socket_.get(), POLLIN, 0};
    std::string message(1024, '\0');
    if (::poll(&readable, 1, 30'000) == 1) (void)::recv(socket_.get(), message.data(), 1023, 0);
    return message.substr(0, std::min(message.find('\n'), message.find('\0')));
  }

 private:
  owned_socket socket_{::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
};

struct Containers : pod_fixture {
  void start_node(const std::string& node, const std::string& pod,
                  const std::string& variables = "") {
    start(node, pod,
          variables + " NODE=" + node + " VOLUME=volume-" + node + " kv run --node " + node);
  }
  void start_all() {
    for (const auto* node : {"a", "b", "c"}) start_node(node, node);
  }
  void issue_certificates() {
    run("a", "kv certs init --dir certs; for n in a b c; do kv certs node $n --dir certs; done");
  }
};

TEST_F(Containers, PodsShareOneFileAndMaySwapTheirIpAddresses) {
  write("cluster.toml", shared_file(wildcard_listen));
  set_hosts(all_hosts);
  start_all();
  ASSERT_TRUE(prints("a", "redis-cli -h b.kv.test SET x kept", "OK"));
  for (const std::string node : {"a", "b", "c"})
    EXPECT_TRUE(prints("c", "kv status | tr -s ' '", node + " up kv"));
  EXPECT_TRUE(std::filesystem::exists(directory / "volume-b/data"));

  stop("a", SIGKILL);
  stop("c", SIGKILL);
  start_node("a", "c");
  start_node("c", "a");
  // DNS still has the previous addresses, so each name leads to the wrong node. Node b is linked
  // nevertheless, because the other two have dialed it.
  EXPECT_TRUE(prints("b", "curl -s 10.77.0.3:8101/api/v1/status", "both nodes are named 'a'"));
  EXPECT_TRUE(prints("b", "curl -s b.kv.test:8101/metrics | grep -c 'link_up{.* 1$'", "2"));
  set_hosts("10.77.0.3 a.kv.test\n10.77.0.2 b.kv.test\n10.77.0.1 c.kv.test\n");
  for (const std::string node : {"a", "c"})
    EXPECT_TRUE(prints("b", "redis-cli -h " + node + ".kv.test GET x", "kept"));
  EXPECT_TRUE(prints("b", "kv status | grep -c 'cannot reach'", "0"));
}

TEST_F(Containers, PodOfAVanishedMachineReturnsUnderAnotherIpAddress) {
  write("cluster.toml", shared_file(wildcard_listen));
  set_hosts(all_hosts);
  start_all();
  ASSERT_TRUE(prints("b", "curl -s a.kv.test:8101/readyz", "\"ready\""));
  stop("c", SIGKILL);
  pods->set_link_up("a", false);  // b does not see the end of its link to a.
  stop("a", SIGKILL);
  set_hosts("10.77.0.3 a.kv.test\n10.77.0.2 b.kv.test\n");
  start_node("a", "c");
  ASSERT_TRUE(prints("b", "curl -s a.kv.test:8101/readyz", "\"ready\""));
  EXPECT_THAT(run("b", "kv status"), Not(HasSubstr("foreign")));
}

TEST_F(Containers, NodesDialTheLastKnownAddressWhileNoNameResolves) {
  write("cluster.toml", shared_file(wildcard_listen));
  const auto name_server = [this] {
    const netns_guard inside{*pods, "c"};
    return bind_datagrams({"10.77.0.3", 53}, "name server");
  }();
  for (const auto* resolver :
       {"nameserver 127.0.0.53\n", "nameserver 10.77.0.3\noptions timeout:30\n"}) {
    write("resolv.conf", resolver);
    set_hosts(all_hosts);
    start_all();
    const std::string links = "curl -s 127.0.0.1:8101/metrics | grep -c '^understudy_link_up.* 1$'";
    ASSERT_TRUE(prints("b", links, "2"));
    set_hosts("");
    pods->set_link_up("b", false);
    ASSERT_TRUE(prints("b", links, "0"));
    pods->set_link_up("b", true);
    EXPECT_TRUE(prints("b", links, "2")) << resolver;
    for (const auto* node : {"a", "b", "c"}) EXPECT_EQ(stop(node, SIGTERM), 0);
  }
}

TEST_F(Containers, NodesDialFromTheAddressOnWhichTheyListen) {
  write("cluster.toml", shared_file(""));
  set_hosts("10.77.0.11 a.kv.test\n10.77.0.12 b.kv.test\n10.77.0.13 c.kv.test\n");
  // The routes prefer the first address of each pod, which the firewalls do not admit.
  for (const auto& [pod, number] : {std::pair{"a", "11"}, {"b", "12"}, {"c", "13"}})
    ASSERT_EQ(run(pod, std::string{"ip addr add 10.77.0."} + number +
                           "/24 dev e0; nft 'table ip wall { chain in { type filter hook input "
                           "priority 0; ip saddr 10.77.0.1-10.77.0.3 th dport 7101 drop; }; }'"),
              "");
  start_all();
  EXPECT_TRUE(prints("a", "redis-cli SET x 1", "OK"));
}

TEST_F(Containers, NodeListensApartFromItsAdvertisedAddress) {
  auto text = shared_file(wildcard_listen);
  text.replace(text.find("a.kv.test:7101"), 14, "10.77.0.100:17101");
  write("cluster.toml", text);
  set_hosts(all_hosts);
  // The pods reach a at a published port, which is no address of a's machine.
  for (const auto* pod : {"b", "c"})
    ASSERT_EQ(run(pod,
                  "nft 'table ip nat { chain out { type nat hook output priority -100; "
                  "ip daddr 10.77.0.100 meta l4proto { tcp, udp } th dport 17101 dnat to "
                  "10.77.0.1:7101; }; }'"),
              "");
  start_all();
  EXPECT_TRUE(prints("a", "redis-cli SET x 1", "OK"));
}

TEST_F(Containers, LogStatusAndReadinessGiveTheDialError) {
  write("cluster.toml", shared_file(wildcard_listen));
  set_hosts("10.77.0.1 a.kv.test\n10.77.0.2 b.kv.test\n");
  start_node("a", "a");
  const std::string unresolved = "c.kv.test:7101: the name does not resolve";
  const std::string refused = "b.kv.test:7101 (10.77.0.2:7101): Connection refused";
  for (const auto& error : {unresolved, refused}) {
    EXPECT_TRUE(logs("a", error));
    EXPECT_TRUE(prints("b", "curl -s a.kv.test:8101/readyz", error));
    EXPECT_TRUE(prints("b", "kv status", "a cannot reach " + error.substr(0, 1) + " at " + error));
  }
  EXPECT_THAT(run("b", "kv status"), HasSubstr("c.kv.test:8101: the name does not resolve"));

  ASSERT_EQ(run("c",
                "nft 'table ip f { chain in { type filter hook input priority 0; tcp dport 7101 "
                "drop; }; }'"),
            "");
  set_hosts(all_hosts);
  EXPECT_TRUE(logs("a", "c.kv.test:7101 (10.77.0.3:7101): Connection timed out"));
  EXPECT_EQ(run("a", "grep -c 'peer_unreachable peer=b' a.log"), "1\n");
}

TEST_F(Containers, NodeWaitsForItsOwnNameAndAnswersProbes) {
  write("cluster.toml", shared_file(tls_keys));
  issue_certificates();
  const notify_socket manager{directory / "notify"};
  start_node("a", "a", "NOTIFY_SOCKET=" + directory / "notify");
  EXPECT_THAT(manager.next(), HasSubstr("STATUS=address a.kv.test:7101 cannot be resolved"));
  EXPECT_TRUE(logs("a", "a waits up to 60 s"));
  EXPECT_THAT(run("b", "curl -ksi https://10.77.0.1:8101/healthz"), HasSubstr(" 200 "));
  EXPECT_THAT(run("b", "curl -ksi https://10.77.0.1:8101/readyz"),
              testing::AllOf(HasSubstr(" 503 "), HasSubstr("cannot be resolved")));

  set_hosts("10.77.0.9 a.kv.test\n");  // The address of the previous pod.
  EXPECT_THAT(manager.next(), HasSubstr("resolves to 10.77.0.9"));
  set_hosts("10.77.0.1 a.kv.test\n");
  std::string message;
  while ((message = manager.next()).starts_with("STATUS=")) continue;
  EXPECT_EQ(message, "READY=1");  // Although the node has no majority.
  EXPECT_EQ(stop("a", SIGTERM), 0);
  EXPECT_EQ(manager.next(), "STOPPING=1");
}

TEST_F(Containers, SilentNameServerDelaysNeitherShutdownNorCommands) {
  write("cluster.toml", shared_file(""));
  write("resolv.conf", "nameserver 10.77.0.3\nsearch a.test b.test\noptions ndots:5 timeout:30\n");
  set_hosts("10.77.0.1 a.kv.test\n");
  const auto name_server = [this] {
    const netns_guard inside{*pods, "c"};
    return bind_datagrams({"10.77.0.3", 53}, "name server");
  }();
  ASSERT_TRUE(name_server);
  start_node("a", "a");
  start_node("b", "b");
  EXPECT_TRUE(logs("a", "a is up"));
  EXPECT_TRUE(prints("b", "curl -s 127.0.0.1:8101/healthz", "starting"));
  EXPECT_THAT(run("a", "timeout 20 kv status"), HasSubstr("no answer from the name server"));
  EXPECT_EQ(stop("a", SIGTERM), 0);
  EXPECT_EQ(stop("b", SIGTERM), 0);
}

TEST_F(Containers, HttpAcceptsListedNamesAndKeepsConnectionsOpen) {
  write("cluster.toml", shared_file(wildcard_listen, "kv.test."));
  start_node("a", "a");
  ASSERT_TRUE(logs("a", "a is up"));
  const auto get_as = [this](const std::string& host) {
    return run("b", "curl -si -H 'Host: " + host + "' 10.77.0.1:8101/api/v1/status");
  };
  for (const auto* host : {"kv.shop.svc:80", "KV.Shop.svc.", "a.kv.test:8101", "a.kv.test.:8101",
                           "10.96.0.7:8101", "[fd00::7]:8101"})
    EXPECT_THAT(get_as(host), HasSubstr(" 200 ")) << host;
  EXPECT_THAT(get_as("evil.kv.shop.svc"),
              testing::AllOf(HasSubstr(" 403 "), HasSubstr("http_hosts")));
  EXPECT_EQ(run("b",
                "curl -s -o /dev/null -o /dev/null -w '%{num_connects} ' 10.77.0.1:8101/healthz "
                "10.77.0.1:8101/healthz"),
            "1 0 ");
}

// The names are absolute, and longer than 128 characters.
TEST_F(Containers, CertificatesCoverAdvertisedAndListedNames) {
  const auto domain = std::string(63, 's') + "." + std::string(63, 'n') + ".svc.test";
  write("cluster.toml", shared_file(wildcard_listen + tls_keys, domain + "."));
  std::string hosts = "10.77.0.2 kv.shop.svc\n";
  for (const char number : {'1', '2', '3'}) {
    const auto name = static_cast<char>('a' + number - '1') + ("." + domain);
    hosts += std::string{"10.77.0."} + number + " " + name + " " + name + ".\n";
  }
  set_hosts(hosts);
  issue_certificates();
  start_all();
  for (const auto& host : {"a." + domain, std::string{"kv.shop.svc"}})
    EXPECT_TRUE(prints("c", "curl -sS --cacert certs/ca.crt https://" + host + ":8101/readyz",
                       "\"ready\""));
  EXPECT_THAT(run("c", "kv status"),
              testing::AllOf(HasSubstr("leader"), Not(HasSubstr("unreachable"))));
  EXPECT_THAT(log_of("b"), Not(HasSubstr("is not linked")));
}

TEST_F(Containers, GuardWaitsForItsPeersNameAndFollowsItsIpAddress) {
  std::string text =
      "[cluster]\nname = \"web\"\nprofile = \"lan\"\nanonymous = \"read\"\n[vip]\nsafety = "
      "'heartbeat'\naddresses = "
      "[\"10.77.0.100/24\"]\n";
  for (const std::string node : {"a", "b"})
    text += "[[node]]\nname = \"" + node + "\"\naddress = \"" + node +
            ".kv.test:7101\"\nlisten = \"[::]:7101\"\n"
            "admin = \"0.0.0.0:8101\"\ninterface = \"${INTERFACE:-e0}\"\ndata = \"" +
            node + "\"\ntls = \"certs/" + node + "\"\n";
  write("cluster.toml", text);
  run("a", "guard certs init --dir certs; for n in a b; do guard certs node $n --dir certs; done");
  const auto manager = [this] {
    const netns_guard inside{*pods, "a"};
    return notify_socket{"@manager"};
  }();
  start("a", "a", "NOTIFY_SOCKET=@manager guard run --node a");
  EXPECT_THAT(manager.next(), HasSubstr("b.kv.test:7101 cannot be resolved"));
  set_hosts(all_hosts);
  EXPECT_EQ(manager.next(), "READY=1");
  ASSERT_TRUE(eventually([this] { return pods->has_address("a", "10.77.0.100"); }));

  set_hosts("10.77.0.1 a.kv.test\n10.77.0.3 b.kv.test\n");
  start("b", "c", "guard run --node b");
  EXPECT_TRUE(prints("b", "guard status | grep -c ' passive .* a  *ready'", "1"));
  EXPECT_EQ(stop("a", SIGTERM), 0);
  EXPECT_EQ(manager.next(), "STOPPING=1");
  EXPECT_TRUE(eventually([this] { return pods->has_address("c", "10.77.0.100"); }));
}

TEST_F(Containers, LocalClusterNotifiesOnceForAllOfItsProcesses) {
  write("cluster.toml",
        "[cluster]\nname = \"x\"\n[service.kv]\n[[node]]\nname = \"a\"\naddress = "
        "\"127.0.0.1:7101\"\ndata = \"a\"\n");
  const notify_socket manager{directory / "notify"};
  start("all", "a", "NOTIFY_SOCKET=" + directory / "notify" + " kv cluster");
  EXPECT_EQ(manager.next(), "READY=1");
  EXPECT_EQ(stop("all", SIGTERM), 0);
  EXPECT_EQ(manager.next(), "STOPPING=1");
}

}  // namespace
}  // namespace understudy::test
