// Tests a real cluster with TLS on all ports: what crosses the network, the rotation of the
// authority under load, and a flood of handshakes on the ports between nodes.
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sched.h>

#include <arpa/inet.h>
#include <atomic>
#include <deque>
#include <fcntl.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <sys/resource.h>
#include <thread>
#include <unistd.h>

namespace understudy::test {
namespace {

using testing::HasSubstr;
using testing::Not;

std::size_t count_in_output(const process_cluster& cluster, const std::string& node,
                            const std::string& text) {
  const auto output = cluster.output(node);
  std::size_t count = 0;
  for (auto at = output.find(text); at != output.npos; at = output.find(text, at + 1)) ++count;
  return count;
}

/// Writes through one node over TLS, and counts the writes that succeed and fail.
class tls_writer {
 public:
  tls_writer(std::uint16_t port, bool reconnects)
      : thread_([this, port, reconnects](const std::stop_token& stop) {
          redis_client client{port, 30'000, true};
          while (!stop.stop_requested()) {
            if (reconnects) client.connect(port, 30'000);
            ++(client.run({"SET", "key", "value"}).text == "OK" ? succeeded : failed);
          }
        }) {}

  bool makes_progress() const {
    const int before = succeeded;
    return eventually([&] { return succeeded > before + 3; });
  }

  std::atomic<int> succeeded = 0;
  std::atomic<int> failed = 0;

 private:
  std::jthread thread_;
};

/// Moves this thread into a new network namespace, and captures all packets in that namespace.
class private_capture {
 public:
  private_capture() : previous_(::open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC)) {
    if (::unshare(CLONE_NEWNET) != 0 || std::system("ip link set lo up") != 0) return;
    socket_ = ::socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, htons(ETH_P_IP));
    const int bytes = 64 << 20;
    ::setsockopt(socket_, SOL_SOCKET, SO_RCVBUFFORCE, &bytes, sizeof bytes);
  }
  ~private_capture() {
    ::close(socket_);
    ::setns(previous_, CLONE_NEWNET);
    ::close(previous_);
  }
  bool is_available() const { return socket_ >= 0; }

  /// Returns the packets since the previous call.
  std::string take() const {
    std::string all;
    std::vector<char> packet(1u << 17);
    for (ssize_t n; (n = ::recv(socket_, packet.data(), packet.size(), MSG_DONTWAIT)) > 0;)
      all.append(packet.data(), static_cast<std::size_t>(n));
    tpacket_stats statistics{};
    socklen_t size = sizeof statistics;
    ::getsockopt(socket_, SOL_PACKET, PACKET_STATISTICS, &statistics, &size);
    EXPECT_EQ(statistics.tp_drops, 0u);
    return all;
  }

 private:
  int previous_;
  int socket_ = -1;
};

// hashicorp/consul#5069: a setting that promised TLS left the traffic in cleartext. The run without
// TLS shows that the capture finds the marker in each phase.
TEST(TlsCluster, NoPacketContainsAValueUnderLoadOrInASnapshotTransfer) {
  const private_capture capture;
  if (!capture.is_available()) GTEST_SKIP() << "network namespaces need root";
  const std::string marker = "marker-7f3a9c1e5b";
  for (const bool tls : {tls_from_environment(), true}) {
    process_cluster cluster{
        {"a", "b", "c"},
        "[log]\nsegment_bytes = 65536\nsnapshot_bytes = 65536\nretain_bytes = 0\n",
        "",
        "lan"};
    if (tls) cluster.enable_tls();
    cluster.start_all();
    ASSERT_TRUE(cluster.wait_until_ready());
    const auto leader = cluster.wait_for_leader();
    const std::string lagging = leader == "c" ? "b" : "c";
    cluster.kill_hard(lagging);
    (void)capture.take();
    redis_client client{cluster.redis_port(leader), 30'000, tls};
    for (int i = 0; i < 200; ++i)
      ASSERT_EQ(client.run({"SET", std::to_string(i), marker + std::string(4000, 'x')}).text, "OK");
    EXPECT_THAT(
        cluster.http_post(leader, "/api/v1/services/kv/Command", R"({"arguments":["GET","1"]})"),
        HasSubstr(marker));
    EXPECT_EQ(capture.take().find(marker) == std::string::npos, tls);
    cluster.start(lagging);
    ASSERT_TRUE(eventually([&] {
      return cluster.http_get(lagging, "/api/v1/status").find("\"records\":200") !=
             std::string::npos;
    }));
    EXPECT_THAT(cluster.output(lagging), HasSubstr("caught up by a snapshot"));
    const auto transfer = capture.take();
    EXPECT_GT(transfer.size(), 200u * 4000);
    EXPECT_EQ(transfer.find(marker) == std::string::npos, tls);
  }
}

// etcd-io/etcd#11555: a second authority in the bundle was not honoured without a restart.
TEST(TlsCluster, RotatesTheAuthorityWithoutARestartOrAFailedRequest) {
  process_cluster cluster{{"a", "b", "c"}, "", "", "lan"};
  cluster.enable_tls();
  const auto shell = [&](const std::string& line) {
    ASSERT_EQ(std::system(("cd " + cluster.directory() + " && " + line).c_str()), 0) << line;
  };
  const auto new_authority = " --dir " + cluster.directory() + "/new";
  ASSERT_EQ(cluster.command("a", "certs init" + new_authority).code, 0);
  for (const auto& node : cluster.nodes())
    ASSERT_EQ(cluster.command(node, "certs node " + node + new_authority).code, 0);
  shell("cp -r certs/c old-c && cat certs/ca.crt new/ca.crt >both.crt");
  cluster.start_all();
  ASSERT_TRUE(cluster.wait_until_ready());
  const auto leader = cluster.wait_for_leader();
  {
    const tls_writer standing{cluster.redis_port("a"), false};
    const tls_writer reconnecting{cluster.redis_port("b"), true};
    for (const std::string files : {"both.crt", "new/$n/tls.crt new/$n/tls.key", "new/ca.crt"}) {
      std::map<std::string, std::size_t> loads;
      for (const auto& node : cluster.nodes())
        loads[node] = count_in_output(cluster, node, "has loaded new certificate files");
      shell("for n in a b c; do cp " + files + " certs/$n/" +
            (files.ends_with("key") ? "" : "ca.crt") + "; done");
      for (const auto& node : cluster.nodes())
        ASSERT_TRUE(eventually([&] {
          return count_in_output(cluster, node, "has loaded new certificate files") > loads[node];
        }));
      ASSERT_TRUE(standing.makes_progress() && reconnecting.makes_progress());
    }
    EXPECT_EQ(standing.failed + reconnecting.failed, 0);
  }
  EXPECT_THAT(cluster.output(leader), Not(HasSubstr("link_down")));
  cluster.kill_hard("c");
  cluster.start("c");
  ASSERT_TRUE(cluster.wait_until_ready());
  cluster.kill_hard("c");
  shell("cp old-c/* certs/c && cp both.crt certs/c/ca.crt");
  cluster.start("c");
  EXPECT_TRUE(eventually([&] { return count_in_output(cluster, "a", "unknown authority") > 0; }));
  EXPECT_THAT(cluster.http_get("c", "/readyz"), Not(HasSubstr(" 200 ")));
}

/// Returns the first message of a TLS handshake.
std::string make_client_hello() {
  const std::shared_ptr<SSL_CTX> context{SSL_CTX_new(TLS_client_method()), SSL_CTX_free};
  const std::shared_ptr<SSL> client{SSL_new(context.get()), SSL_free};
  SSL_set1_groups_list(client.get(), "X25519");
  SSL_set_bio(client.get(), BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
  SSL_connect(client.get());
  std::string bytes(BIO_ctrl_pending(SSL_get_wbio(client.get())), '\0');
  BIO_read(SSL_get_wbio(client.get()), bytes.data(), static_cast<int>(bytes.size()));
  return bytes;
}

/// Counts the elections that no leader has asked for. A leader whose disk is slow, as on a busy
/// machine, rightly transfers its leadership.
std::int64_t count_failovers(const process_cluster& cluster) {
  std::int64_t sum = 0;
  for (const auto& node : cluster.nodes()) {
    sum += std::int64_t(count_in_output(cluster, node, "is leader"));
    sum -= std::int64_t(count_in_output(cluster, node, "transfers leadership"));
    sum -= std::int64_t(count_in_output(cluster, node, "transferring leadership"));
  }
  return sum;
}

// Node a dials every link, so a can rejoin only through the flooded ports of b and c.
TEST(TlsCluster, UnfinishedHandshakesCauseNoElectionAndKeepNoNodeOut) {
  process_cluster cluster{{"a", "b", "c"}, "", "", "wan"};
  cluster.enable_tls();
  cluster.start_all();
  ASSERT_TRUE(cluster.wait_until_ready());
  cluster.kill_hard("a");
  const auto leader = cluster.wait_for_leader();
  // The status can name the leader before the leader has logged its election.
  ASSERT_TRUE(eventually([&] { return count_in_output(cluster, leader, "is leader") > 0; }));
  const auto failovers = count_failovers(cluster);
  const auto memory_before = cluster.resident_kib(leader);
  const tls_writer writer{cluster.redis_port(leader), false};
  ASSERT_TRUE(writer.makes_progress());
  std::atomic<int> opened = 0;
  const std::jthread flood{[&](const std::stop_token& stop) {
    const auto client_hello = make_client_hello();
    std::deque<int> sockets;
    for (; !stop.stop_requested(); ++opened) {
      const int fd = sockets.emplace_back(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
      sockaddr_in address{AF_INET, 0, {htonl(INADDR_LOOPBACK + 1)}, {}};
      (void)::bind(fd, reinterpret_cast<sockaddr*>(&address), sizeof address);
      address = {AF_INET,
                 htons(cluster.link_port(opened % 2 == 0 ? "b" : "c")),
                 {htonl(INADDR_LOOPBACK)},
                 {}};
      if (::connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0 &&
          opened % 3 != 0)
        (void)::send(fd, client_hello.data(), client_hello.size(), MSG_NOSIGNAL);
      if (sockets.size() < 800) continue;  // The nodes have closed the older connections.
      ::close(sockets.front());
      sockets.pop_front();
    }
    for (const int fd : sockets) ::close(fd);
  }};
  ASSERT_TRUE(eventually([&] { return opened > 5000; }, std::chrono::minutes{2}));
  cluster.start("a");
  EXPECT_TRUE(cluster.wait_until_ready());
  EXPECT_TRUE(writer.makes_progress());
  EXPECT_EQ(writer.failed, 0);
  EXPECT_LE(count_failovers(cluster), failovers) << cluster.output("b") << cluster.output("c");
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
  EXPECT_LT(cluster.resident_kib(leader), memory_before + (128u << 10));
#endif
  std::printf("%d connections; the leader grew from %lu KiB to %lu KiB\n", opened.load(),
              memory_before, cluster.resident_kib(leader));
}

TEST(TlsCluster, ReportsBadCertificatesInOneLine) {
  process_cluster cluster{{"a"}};
  cluster.enable_tls();
  const auto certs = cluster.directory() + "/certs";
  const auto expect = [&](const std::string& words, int code, const std::string& text) {
    const auto ran = cluster.command("a", words);
    EXPECT_EQ(ran.code, code) << words;
    EXPECT_THAT(ran.output, HasSubstr(text));
    EXPECT_EQ(std::ranges::count(ran.output, '\n'), 1) << ran.output;
  };
  expect("certs init --dir " + certs, 1, "ca.key exists");
  EXPECT_THAT(cluster.command("a", "certs node --dir " + certs).output,
              HasSubstr("NAME is required"));
  expect("certs node x --dir " + certs, 2, "there is no node x");
  expect("certs user a --dir " + certs, 2, "a is the name of a node");
  expect("certs user ../x --dir " + certs, 2, "is not a valid name");
  expect("certs node a --dir " + certs + "/none", 1,
         "create an authority with the command certs init");
  expect("certs node a --host kv.example --dir " + certs, 0,
         "a.node.test, 127.0.0.1, localhost, ::1, kv.example");
  cluster.start("a");
  ASSERT_TRUE(cluster.wait_until_ready());
  ::unlink((certs + "/a/tls.key").c_str());
  EXPECT_TRUE(eventually([&] {
    return cluster.command("a", "status")
               .output.find("needs attention: the previous files stay in use: cannot read " +
                            certs) != std::string::npos;
  }));
  cluster.kill_hard("a");
  expect("run --node a", 1, "node a: cannot read " + certs + "/a/tls.key: No such file");
}

}  // namespace
}  // namespace understudy::test
