// Tests an HTTP server with four socket threads: how the threads share the connections, the worker
// and the limits. client_limits_test.cpp has the limits of users and of memory.
#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/live/net/http/http_server.hpp"
#include "runtime/live/net/tls/certificate_store.hpp"
#include "runtime/live/net/tls/tls_acceptor.hpp"
#include "runtime/live/posix/live_thread_clocks.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "tests/runtime/live/net/raw_http.hpp"
#include "tests/support/test_authority.hpp"
#include "tests/support/waiting.hpp"

#include <gmock/gmock.h>

#include <atomic>
#include <deque>
#include <future>
#include <mutex>

namespace understudy {
namespace {

struct HttpThreads : testing::Test {
  static constexpr unsigned threads = 4;
  static constexpr std::size_t connections_max = 64;

  HttpThreads() {
    node->ports.threads = std::make_shared<live_thread_clocks>();
    set_process_descriptor_budget({.http_connections = connections_max});
    constexpr std::chrono::hours never{1};
    constexpr std::chrono::milliseconds no_grace{0};
    server->serve(std::bind_front(&HttpThreads::handle, this), {never, never, never, no_grace},
                  node, threads);
  }
  ~HttpThreads() override { set_process_descriptor_budget(usual_descriptors); }

  /// Responds with the name of the calling thread, such as "{http_2}".
  static void send_thread_name(const http_reply& reply) {
    char name[16] = {};
    ::pthread_getname_np(::pthread_self(), name, sizeof name);
    reply.send({200, "{" + std::string{name} + "}"});
  }

  void handle(const http_request& request, const http_reply& reply) {
    if (request.path == "/") return send_thread_name(reply);
    if (request.path == "/worker") return reply.run_on_worker([reply] { send_thread_name(reply); });
    if (request.path == "/back")
      return reply.convert_on_worker(
          1, [reply] { reply.run_on_socket_thread([reply] { send_thread_name(reply); }); });
    if (request.path == "/stream" && !reply.start_stream({200, "{}"}, nullptr)) return;
    {
      const std::lock_guard lock{mutex};
      held.push_back(reply);
    }
    if (request.path == "/block") is_released.wait_for(long_timeout);
  }

  static std::string get(const raw_http& client, const std::string& path = "/") {
    client.send("GET " + path + " HTTP/1.1\r\nHost: localhost\r\n\r\n");
    const auto response = client.read_until("}");
    return response.substr(std::min(response.find('{'), response.size()));
  }
  const raw_http& connect() { return clients.emplace_back(server->port()); }
  std::vector<http_reply> wait_until_held(std::size_t count) {
    std::vector<http_reply> copy;
    EXPECT_TRUE(test::eventually([&] {
      const std::lock_guard lock{mutex};
      return (copy = held).size() >= count;
    }));
    return copy;
  }

  const descriptor_budget usual_descriptors = process_descriptor_budget();
  std::shared_ptr<node_context> node = std::make_shared<node_context>();
  std::promise<void> release;
  std::shared_future<void> is_released = release.get_future().share();
  std::mutex mutex;
  std::vector<http_reply> held;
  std::unique_ptr<http_server> server = std::move(*http_server::bind({"127.0.0.1", 0}));
  std::deque<raw_http> clients;
};

TEST_F(HttpThreads, TakeTheConnectionsInTurnAndShareOneWorker) {
  for (unsigned i = 0; i < 2 * threads; ++i) {
    const auto& client = connect();
    const auto own = "{http_" + std::to_string(i % threads) + "}";
    EXPECT_EQ(get(client), own);
    EXPECT_EQ(get(client, "/worker"), "{http_worker}");
    EXPECT_EQ(get(client, "/back"), own);
  }
  using testing::Key;
  EXPECT_THAT(node->ports.threads->read(),
              testing::ElementsAre(Key("http_0"), Key("http_1"), Key("http_2"), Key("http_3"),
                                   Key("http_worker")));
}

TEST_F(HttpThreads, AFloodWaitsInTheBacklogWhileOneThreadIsStuck) {
  EXPECT_EQ(get(connect()), "{http_0}");
  connect().send("GET /block HTTP/1.1\r\nHost: localhost\r\n\r\n");
  wait_until_held(1);
  const auto before = open_descriptor_count();
  constexpr std::size_t flood = 320;
  for (std::size_t i = 0; i < flood; ++i) {
    connect();
    EXPECT_EQ(get(clients[0]), "{http_0}") << "the other threads serve on";
  }
  EXPECT_LE(open_descriptor_count() - before - flood,
            connections_max + threads * http_pending_sockets_max);
  release.set_value();
  EXPECT_THAT(get(clients.back()), testing::StartsWith("{http_"));
}

TEST_F(HttpThreads, AFurtherConnectionDisplacesTheOldestOneOfAnotherThread) {
  // A request's response may arrive before its connection counts as idle.
  for (std::size_t i = 0; i < connections_max / 2; ++i) (void)get(connect());
  for (int round = 0; round < 2; ++round)
    for (std::size_t i = 0; i < connections_max / 2; ++i)
      if (i != 2) (void)get(clients[i]);
  while (clients.size() < connections_max / 4 * 3 + 1) (void)get(connect());
  EXPECT_EQ(clients[2].read_until_closed(), "");
  EXPECT_THAT(get(clients[connections_max / 2 - 1]), testing::StartsWith("{http_"));
}

TEST_F(HttpThreads, ConcurrentStreamsDoNotExceedTheShare) {
  for (int i = 0; i < 40; ++i) connect();
  for (const auto& each : clients) each.send("GET /stream HTTP/1.0\r\n\r\n");
  EXPECT_EQ(std::ranges::count_if(clients,
                                  [](const raw_http& each) {
                                    return each.read_until("}").starts_with("HTTP/1.1 200");
                                  }),
            36);
}

TEST_F(HttpThreads, AllThreadsFinishTheirResponsesWhenTheServerStops) {
  const auto& idle = connect();
  (void)get(idle);
  for (unsigned i = 0; i < threads; ++i)
    connect().send("GET /hold HTTP/1.1\r\nHost: localhost\r\n\r\n");
  for (const auto& each : wait_until_held(threads)) each.send({200, "{late}"});
  server.reset();
  EXPECT_EQ(idle.read_until_closed(), "");
  for (unsigned i = 1; i <= threads; ++i)
    EXPECT_THAT(clients[i].read_until_closed(), testing::EndsWith("{late}"));
}

/// An acceptor with memory for one handshake, until a test calls allow_handshakes(), and a clock
/// that the test moves.
struct TlsAcceptor : testing::Test {
  struct manual_clock final : clock {
    time_point now() const override {
      return time_point{tenths.load() * std::chrono::milliseconds{100}};
    }
    std::int64_t wall_ms() const override { return 0; }
    void after(duration, caf::actor, task) override {}
    std::atomic<int> tenths{10};  ///< Of a second.
  };
  struct no_log final : log_sink {
    void write(severity, std::string_view, std::initializer_list<log_field>) override {}
  };
  struct limited_memory final : memory_probe {
    memory_sample sample() override { return {.limit = 32u << 20}; }
  };

  TlsAcceptor() {
    node->ports.clock = time;
    node->ports.log = std::make_shared<no_log>();
    node->memory = std::make_shared<memory_limit>("a", std::make_shared<limited_memory>());
    other_handshakes.emplace(node.get(), memory_use::http_handshakes);
    other_handshakes->set(other_handshakes->bound());
    node->access.certificates =
        test::value_or_throw(certificate_store::open(authority.issue_node("a"), "a.node.test"));

    auto listeners = test::value_or_throw(listen_on_all({"127.0.0.1", 0}, "admin"));
    port = bound_port(listeners.front());
    const auto is_server_behind = [this] {
      ++checks;
      return is_behind.load();
    };
    acceptor.emplace(node, std::move(listeners),
                     tls_acceptor::options{"http", "", 16, [](auto) {}, is_server_behind});
  }

  /// Sends a ClientHello from `source`, and then stalls. Returns once the acceptor has considered
  /// it.
  const raw_http& stall(const char* source) {
    std::string hello;
    const tls_channel channel{authority.anonymous_credentials(), "127.0.0.1", hello};
    const auto& client = clients.emplace_back(port, source);
    client.send(hello);
    const int before = checks;
    EXPECT_TRUE(test::eventually([&] { return client.has_input() || checks > before + 20; }));
    return client;
  }
  void allow_handshakes(std::size_t count) {
    other_handshakes->set(other_handshakes->bound() - count * tls_channel::handshake_memory_bytes);
  }
  /// Like stall(), but returns once the handshake holds a further place.
  const raw_http& occupy(const char* source) {
    const auto held = [&] { return other_handshakes->account().held(memory_use::http_handshakes); };
    const auto before = held();
    const auto& client = stall(source);
    EXPECT_TRUE(test::eventually([&] { return held() > before; }));
    time->tenths += 1;  // Renews the budget.
    return client;
  }
  static bool gets_reply(const raw_http& client) {
    return test::eventually([&] { return client.has_input(); });
  }

  const test::test_authority authority;
  const std::shared_ptr<manual_clock> time = std::make_shared<manual_clock>();
  const std::shared_ptr<node_context> node = std::make_shared<node_context>();
  std::optional<memory_claim> other_handshakes;
  std::uint16_t port = 0;
  std::atomic<bool> is_behind{false};
  std::atomic<int> checks{0};
  std::deque<raw_http> clients;
  std::optional<tls_acceptor> acceptor;
};

TEST_F(TlsAcceptor, BeginsNoHandshakeWhileTheServerIsBehind) {
  is_behind = true;
  const auto& client = stall("127.0.0.1");
  EXPECT_FALSE(client.has_input());
  is_behind = false;
  EXPECT_TRUE(gets_reply(client));
}

TEST_F(TlsAcceptor, LetsAHandshakeKeepItsPlaceForASecond) {
  const auto& first = occupy("127.0.0.1");
  const auto& second = stall("127.0.0.2");
  EXPECT_FALSE(second.has_input());

  time->tenths += 10;
  EXPECT_TRUE(gets_reply(second));
  EXPECT_THAT(first.read_until_closed(), testing::Not(testing::HasSubstr("(silence)")));
}

TEST_F(TlsAcceptor, TakesAPlaceFromTheAddressThatHasTheMost) {
  allow_handshakes(3);
  occupy("127.0.0.1");
  const auto& oldest_of_flood = occupy("127.0.0.9");
  occupy("127.0.0.9");
  time->tenths += 20;
  EXPECT_FALSE(stall("127.0.0.9").has_input());

  // The order of the connections would favor the flood, which has fewer.
  is_behind = true;
  for (int i = 0; i < 3; ++i) stall("127.0.0.1");
  is_behind = false;
  EXPECT_TRUE(gets_reply(clients.back()));
  EXPECT_THAT(oldest_of_flood.read_until_closed(), testing::Not(testing::HasSubstr("(silence)")));
}

TEST_F(TlsAcceptor, DisplacesNoHandshakeForAnotherOneOfItsAddress) {
  occupy("127.0.0.1");
  time->tenths += 20;
  const auto& second = stall("127.0.0.1");
  EXPECT_FALSE(second.has_input());

  time->tenths += 40;  // The first handshake times out.
  EXPECT_TRUE(gets_reply(second));
}

}  // namespace
}  // namespace understudy
