// Tests TLS on the Redis port and the HTTP port with real processes, including hostile clients.
#include "tests/support/secure_cluster.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <arpa/inet.h>
#include <csignal>
#include <cstdlib>
#include <list>
#include <poll.h>
#include <sys/resource.h>

namespace understudy::test {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

/// Returns the number of clients in a flood. The variable UNDERSTUDY_FLOOD_CLIENTS overrides
/// `usual`. Raises the limit of open files for this process and the nodes that it starts later.
std::size_t flood_size(std::size_t usual) {
  rlimit files{};
  ::getrlimit(RLIMIT_NOFILE, &files);
  files.rlim_cur = files.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &files);
  const char* given = std::getenv("UNDERSTUDY_FLOOD_CLIENTS");
  return std::min<std::size_t>(given != nullptr ? std::stoul(given) : usual, files.rlim_max / 3);
}

std::string set_command(const std::string& key, std::size_t value_bytes) {
  return "*3\r\n$3\r\nSET\r\n$" + std::to_string(key.size()) + "\r\n" + key + "\r\n$" +
         std::to_string(value_bytes) + "\r\n" + std::string(value_bytes, 'v') + "\r\n";
}

/// Returns the text of the first epoch in the status of node a.
std::string epoch_of(const secure_cluster& cluster) {
  const auto status = cluster.https("GET /api/v1/status", cluster.bearer("reader"));
  const auto at = status.find("\"epoch\"");
  return status.substr(at, status.find(',', at) - at);
}

TEST(ClientTls, TellsACleartextClientInOneLine) {
  const secure_cluster cluster{{"a"}};
  const auto redis = connect_to_port(cluster.redis_port("a"));
  send_raw(redis, "AUTH " + cluster.secrets.at("admin") + "\r\n");
  EXPECT_THAT(receive_raw(redis), StartsWith("-ERR this port uses TLS"));
  EXPECT_EQ(receive_raw(redis), "");
  EXPECT_THAT(cluster.http_get("a", "/healthz"), HasSubstr("this port uses TLS; use https://"));
  EXPECT_TRUE(cluster.logs("protocol=http"));
  EXPECT_THAT(cluster.output("a"), HasSubstr("the peer sent cleartext"));
  EXPECT_THAT(cluster.output("a"), testing::Not(HasSubstr(cluster.secrets.at("admin"))));
}

/// Logs in, because the node closes a connection without a login after the first probe.
void log_in_over_http(const secure_cluster& cluster, tls_client& client) {
  client.send("GET /unknown HTTP/1.1\r\nHost: localhost\r\n" + cluster.bearer("reader") + "\r\n");
  EXPECT_THAT(client.read_until("}"), StartsWith("HTTP/1.1 404"));
}

// h2o/h2o#1448: the failed handshake of one client closed other connections.
TEST(ClientTls, KeepsBusyClientsWhileOtherHandshakesFail) {
  const secure_cluster cluster{{"a"}};
  std::vector<std::unique_ptr<tls_client>> busy;
  while (busy.size() < 64) busy.push_back(cluster.redis("writer"));
  tls_client http{cluster.admin_port("a"), cluster.anonymous};
  log_in_over_http(cluster, http);
  const auto distrusting = test_authority{}.anonymous_credentials();
  for (int round = 0; round < 5; ++round) {
    for (const auto& each : busy) each->send("SET k v\r\n");
    http.send("GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n");
    for (const auto port : {cluster.redis_port("a"), cluster.admin_port("a")}) {
      const auto garbage = connect_to_port(port);
      send_raw(garbage, "\x16\x03\x01" + std::string(300, '\x01'));
      EXPECT_THAT(receive_raw(garbage), StartsWith("\x15")) << "an alert";
      EXPECT_EQ(tls_client(port, distrusting).run("PING"), "");
      // A damaged record after the handshake fails on the thread that serves the other clients.
      tls_client damaged{port, cluster.anonymous};
      damaged.send("");
      send_raw(damaged.socket(), std::string{"\x17\x03\x03\x00\x20", 5} + std::string(32, 'x'));
      EXPECT_EQ(damaged.read_to_end(), "");
    }
    for (const auto& each : busy) ASSERT_EQ(each->read_until("\r\n"), "+OK\r\n");
    ASSERT_THAT(http.read_until("}"), HasSubstr("\"status\""));
  }
}

// libevent/libevent#854: the end of a request stayed inside OpenSSL when reading paused.
TEST(ClientTls, AnswersPipelinesOfEverySizeAroundOneRecord) {
  const secure_cluster cluster{{"a"}};
  const auto client = cluster.redis("writer");
  tls_client http{cluster.admin_port("a"), cluster.anonymous};
  log_in_over_http(cluster, http);
  const auto probe = [](std::size_t padding) {
    return "GET /healthz HTTP/1.1\r\nHost: localhost\r\nX-Padding: " + std::string(padding, 'x') +
           "\r\n\r\n";
  };
  for (std::size_t size = 16384 - 130; size < 16384 + 20; ++size) {
    client->send(set_command("k", size) + "PING\r\n");
    ASSERT_EQ(client->read_until("PONG\r\n"), "+OK\r\n+PONG\r\n") << size;
    http.send(probe(size / 2) + probe(size - size / 2));
    for (int i = 0; i < 2; ++i) ASSERT_THAT(http.read_until("}"), HasSubstr("HTTP/1.1")) << size;
  }
  // The node stops reading while 256 KiB wait behind a WATCH, which ends each batch.
  std::string pipeline, replies;
  for (std::size_t size = 16384 - 100; size < 16384 + 20; ++size) {
    pipeline += "WATCH w\r\n" + set_command("k", size);
    replies += "+OK\r\n+OK\r\n";
  }
  client->send(pipeline + "PING\r\n");
  EXPECT_EQ(client->read_until("PONG\r\n"), replies + "+PONG\r\n");
}

TEST(ClientTls, SendsAllRepliesAfterTheClientHasClosedItsSide) {
  const secure_cluster cluster{{"a"}};
  constexpr std::size_t size = 8u << 20;
  for (const bool ends_tcp : {true, false}) {
    const auto client = cluster.redis("writer");
    client->send(set_command("k", size) + "GET k\r\nPING\r\n");
    if (ends_tcp)
      ::shutdown(client->socket().get(), SHUT_WR);
    else
      client->send_close_notify();
    EXPECT_TRUE(client->read_to_end() ==
                "+OK\r\n$8388608\r\n" + std::string(size, 'v') + "\r\n+PONG\r\n");
    EXPECT_EQ(client->state(), tls_state::closed) << "the node sends close_notify";
  }
}

// valkey-io/valkey#4308: the server worked on the handshakes of clients that had given up.
TEST(ClientTls, LetsEveryClientOfAReconnectStormInWithoutAnElection) {
  const auto count = flood_size(400);
  const secure_cluster cluster{{"a", "b", "c"}};
  const auto established = cluster.redis("writer");
  const auto epoch = epoch_of(cluster);
  std::list<tls_client> inside;
  const auto has_input = [](const tls_client& client) {
    pollfd watched{client.socket().get(), POLLIN, 0};
    return ::poll(&watched, 1, 0) > 0;
  };
  // In each round, the remaining clients connect at once, and give up after one second.
  while (inside.size() < count) {
    std::list<tls_client> waiting;
    while (inside.size() + waiting.size() < count)
      waiting.emplace_back(cluster.redis_port("a"), cluster.anonymous);
    ASSERT_EQ(established->run("SET k v"), "+OK");
    (void)eventually(
        [&] {
          for (auto next = waiting.begin(); next != waiting.end();) {
            const auto each = next++;
            if (has_input(*each) && each->run("AUTH " + cluster.secrets.at("reader")) == "+OK")
              inside.splice(inside.end(), waiting, each);
          }
          return waiting.empty();
        },
        std::chrono::seconds{1});
  }
  for (auto& each : inside) ASSERT_EQ(each.run("PING"), "+PONG");
  EXPECT_EQ(epoch_of(cluster), epoch);
}

TEST(ClientTls, BoundsAndExpiresUnfinishedHandshakes) {
  const auto count = flood_size(1500);
  const secure_cluster cluster{{"a"}};
  const auto established = cluster.redis("writer");
  const auto before_kib = cluster.resident_kib("a");
  std::string hello;
  const tls_channel channel{cluster.anonymous, "127.0.0.1", hello};
  std::vector<owned_socket> stalled;
  for (std::size_t i = 0; i < count; ++i) {
    stalled.push_back(
        connect_to_port(i % 5 == 0 ? cluster.admin_port("a") : cluster.redis_port("a")));
    if (i % 11 != 0) send_raw(stalled.back(), hello);
  }
  EXPECT_EQ(established->run("SET k v"), "+OK");
  EXPECT_EQ(cluster.redis("reader")->run("PING"), "+PONG");
  EXPECT_THAT(cluster.https("GET /readyz"), StartsWith("200"));
  for (const auto& each : stalled) {
    while (!receive_raw(each).empty()) {
    }
    ASSERT_LT(cluster.resident_kib("a"), before_kib + 200'000);
  }
}

TEST(ClientTls, ServesAClientBeforeTheFloodFromAnotherAddress) {
  const auto count = flood_size(1200);
  const secure_cluster cluster{{"a"}, "", "memory_max = \"256MiB\"\n"};
  std::string hello;
  const tls_channel channel{cluster.anonymous, "127.0.0.1", hello};
  std::vector<owned_socket> flood;
  const owned_socket client{::socket(AF_INET, SOCK_STREAM, 0)};
  sockaddr_in address{AF_INET, 0, {::inet_addr("127.0.0.2")}, {}};
  ASSERT_EQ(::bind(client.get(), reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
  address = {AF_INET, htons(cluster.redis_port("a")), {::inet_addr("127.0.0.1")}, {}};
  cluster.signal("a", SIGSTOP);  // Otherwise the client might arrive last for a moment.
  for (std::size_t i = 0; i < count; ++i) {
    send_raw(flood.emplace_back(connect_to_port(cluster.redis_port("a"))), hello);
    if (i != count / 3) continue;
    EXPECT_EQ(::connect(client.get(), reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    send_raw(client, hello);
  }
  cluster.signal("a", SIGCONT);
  EXPECT_THAT(receive_raw(client), StartsWith("\x16")) << "the server's hello";
  const auto is_answered = [](const owned_socket& each) {
    char first = 0;
    return ::recv(each.get(), &first, 1, MSG_DONTWAIT) >= 0;
  };
  EXPECT_LT(2 * std::ranges::count_if(flood, is_answered), std::ssize(flood));
}

// hashicorp/consul#7159: unfinished handshakes took so much memory that all writes failed.
TEST(ClientTls, FitsTheConnectionsOfHostileClientsIntoTheMemoryLimit) {
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
  GTEST_SKIP() << "the sanitizer's own memory exceeds the limit";
#endif
  const auto count = flood_size(400);
  const secure_cluster cluster{{"a"}, "", "memory_max = \"160MiB\"\n"};
  const auto established = cluster.redis("writer");
  std::vector<owned_socket> hellos;
  std::string hello(16'009, '\0');
  hello.replace(0, 7, "\x16\x03\x01\x3e\x84\x01\x02");
  for (const auto port : {cluster.redis_port("a"), cluster.admin_port("a")})
    for (std::size_t i = 0; i < count; ++i)
      send_raw(hellos.emplace_back(connect_to_port(port)), hello);
  for (const auto& each : hellos) ASSERT_THAT(receive_raw(each), StartsWith("\x15")) << "an alert";
  EXPECT_EQ(established->run("SET k v"), "+OK");
  hellos.clear();

  std::list<tls_client> clients;
  const auto connect = [&]() -> tls_client& {
    return clients.emplace_back(cluster.redis_port("a"), cluster.anonymous);
  };
  while (clients.size() < 150)
    connect().send("*2\r\n$4\r\nAUTH\r\n$16000\r\n" + std::string(15'000, 'x'));
  EXPECT_TRUE(cluster.logs("the connections without a login exceed 6 MiB"));

  std::string reply = "+OK";
  while (reply == "+OK") reply = connect().run("AUTH " + cluster.secrets.at("reader"));
  EXPECT_THAT(reply, StartsWith("-ERR max number of clients reached: the share of user reader"));
  EXPECT_EQ(cluster.redis("shop")->run("SET shop:1 v"), "+OK");
  EXPECT_EQ(cluster.redis("admin")->run("PING"), "+PONG");
}

// redis/redis#13993 and #9588: clients without a login filled the memory, by unread replies and by
// claimed sizes.
TEST(ClientTls, BoundsTheMemoryOfClientsWithoutALogin) {
  const auto count = flood_size(1000);
  const secure_cluster cluster{{"a"}};
  const auto silent = cluster.redis();
  silent->send("");
  const auto before_kib = cluster.resident_kib("a");
  std::string commands;
  while (commands.size() < 60'000) commands += "a\n";
  const std::string attacks[] = {commands, "*1\r\n$16000000\r\n" + commands, "*1000000\r\n"};
  std::list<tls_client> clients;
  while (clients.size() < count)
    clients.emplace_back(cluster.redis_port("a"), cluster.anonymous)
        .send(attacks[clients.size() % 3]);
  EXPECT_EQ(cluster.redis("writer")->run("SET k v"), "+OK");
  EXPECT_LT(cluster.resident_kib("a"), before_kib + 200 * count);
  for (auto& each : clients) ASSERT_LT(each.read_to_end().size(), 1200u);
  EXPECT_EQ(silent->read_to_end(), "") << "the time for a login is limited";
}

}  // namespace
}  // namespace understudy::test
