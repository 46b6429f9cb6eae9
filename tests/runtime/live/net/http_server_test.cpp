// Tests the admin HTTP server over real sockets, with fast, slow and hostile clients.
#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/live/net/http/http_client.hpp"
#include "runtime/live/net/http/http_exchange.hpp"
#include "runtime/live/net/http/http_server.hpp"
#include "tests/runtime/live/net/raw_http.hpp"
#include "tests/support/waiting.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <deque>
#include <mutex>
#include <stdexcept>
#include <sys/resource.h>
#include <thread>
#include <vector>

namespace understudy {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

struct HttpServer : testing::Test {
  std::mutex mutex;
  std::vector<http_reply>
      pending_replies;  ///< The pending replies to requests for /later and /late.
  const descriptor_budget usual_descriptors = process_descriptor_budget();
  std::unique_ptr<http_server> server;
  endpoint where{"127.0.0.1", 0};

  void SetUp() override {
    auto bound = http_server::bind(where, {"kv.example"});
    ASSERT_TRUE(bound) << bound.error().text;
    server = std::move(*bound);
    where.port = server->port();
  }
  void TearDown() override { set_process_descriptor_budget(usual_descriptors); }

  /// Serves with room for 64 connections, of which the services' clients may have 45.
  void serve_few(milliseconds grace) {
    set_process_descriptor_budget({.http_connections = 64});
    constexpr std::chrono::hours never{1};
    serve({never, never, never, grace});
  }
  void serve(http_timeouts timeouts = {}) {
    server->serve(
        [this](const http_request& request, const http_reply& reply) {
          if (request.path == "/throws") throw std::runtime_error{"x"};
          if (request.path == "/work")
            return reply.run_on_worker([] { throw std::runtime_error{"x"}; });
          if (request.path == "/drops") return reply.set_fallback(long_timeout, {504, "gone"});
          if (request.path == "/late") {
            const std::lock_guard lock{mutex};
            pending_replies.push_back(reply);
            return reply.set_fallback(milliseconds{1}, {504, "late"});
          }
          if (request.path.ends_with("/later")) {
            const std::lock_guard lock{mutex};
            return pending_replies.push_back(reply);
          }
          reply.send({request.path == "/missing" ? 404 : 200,
                      request.method + " " + request.path + " " + request.body, "text/plain"});
        },
        timeouts);
  }
  std::size_t waiting() {
    const std::lock_guard lock{mutex};
    return pending_replies.size();
  }
  std::vector<http_reply> take_pending_replies() {
    const std::lock_guard lock{mutex};
    return std::exchange(pending_replies, {});
  }

  result<http_response> call(std::string method, std::string path, std::string body = "",
                             http_headers headers = {}) const {
    return http_call(where,
                     {std::move(method), std::move(path), std::move(body), {}, std::move(headers)},
                     long_timeout);
  }
  int status(const std::string& path) const {
    const auto answer = http_call(where, {"GET", path, ""}, long_timeout);
    return answer ? (*answer).status : 0;
  }
};

TEST_F(HttpServer, AnswersGetPostAndHead) {
  serve();
  const auto got = call("GET", "/a/b");
  ASSERT_TRUE(got) << got.error().text;
  EXPECT_EQ((*got).status, 200);
  EXPECT_EQ((*got).body, "GET /a/b ");
  EXPECT_EQ((*got).content_type, "text/plain");
  EXPECT_EQ(call("POST", "/x", "{}")->body, "POST /x {}");
  EXPECT_EQ(status("/missing"), 404);
  const raw_http head{where.port};
  head.send("HEAD /healthz HTTP/1.0\r\n\r\n");
  EXPECT_EQ(head.read_until_closed(),
            "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 13\r\nContent-Type: "
            "text/plain\r\nCache-Control: no-store\r\n\r\n");
}

TEST_F(HttpServer, RepliesWhenAHandlerThrowsDropsOrDelaysTheReply) {
  serve();
  EXPECT_EQ(status("/throws"), 500);
  EXPECT_EQ(status("/work"), 500);
  EXPECT_EQ(status("/drops"), 504);
  EXPECT_EQ(status("/late"), 504);
}

TEST_F(HttpServer, BuildsAFallbackOnlyToSendIt) {
  std::atomic<int> built{0};
  server->serve([&](const http_request& request, const http_reply& reply) {
    reply.set_fallback(long_timeout, [&] {
      ++built;
      return http_response{504, "gone"};
    });
    if (request.path != "/drops") reply.send({200, "here"});
  });
  EXPECT_EQ(status("/"), 200);
  EXPECT_EQ(built, 0);
  EXPECT_EQ(status("/drops"), 504);
  EXPECT_EQ(built, 1);
  server.reset();
}

// Neither slow clients nor pending requests may delay the response to a health check.
TEST_F(HttpServer, RepliesDespiteSlowClientsAndPendingRequests) {
  serve();
  std::vector<std::unique_ptr<raw_http>> others;
  for (int i = 0; i < 100; ++i) {
    others.push_back(std::make_unique<raw_http>(where.port));
    others.back()->send(i % 2 == 0 ? "GET /later HTTP/1.1\r\nHost: localhost\r\n\r\n"
                                   : "GET / HTTP/1.1\r\nHost: localhost\r\nX: ");
  }
  while (waiting() < 50) std::this_thread::yield();
  EXPECT_EQ(status("/healthz"), 200);
  for (const auto& reply : take_pending_replies()) reply.send({200, "at last"});
  EXPECT_TRUE(others.front()->read_last_responses().ends_with("at last"));
}

TEST_F(HttpServer, AcceptsAndRepliesWhileWorkItemsNeverEnd) {
  std::atomic<int> rounds{0};
  std::atomic<bool> is_over{false};
  const std::function<void(const http_reply&)> repeat = [&](const http_reply& reply) {
    if (is_over) return reply.send({200, "over"});
    ++rounds;
    reply.run_on_socket_thread([&repeat, reply] { repeat(reply); });
  };
  server->serve([&](const http_request& request, const http_reply& reply) {
    if (request.path == "/end") is_over = true;
    repeat(reply);
  });
  const raw_http endless{where.port};
  endless.send("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
  EXPECT_TRUE(test::eventually([&] { return rounds > 100; }));
  EXPECT_EQ(status("/end"), 200);
  EXPECT_TRUE(endless.read_until("over").ends_with("over"));
  server.reset();
}

TEST_F(HttpServer, ClosesTheLongestIdleConnectionAtTheLimit) {
  serve_few(milliseconds{0});
  std::deque<raw_http> silent;
  for (int i = 0; i < 100; ++i) silent.emplace_back(where.port);
  EXPECT_EQ(status("/healthz"), 200);
  EXPECT_EQ(silent.front().read_until_closed(), "");
}

TEST_F(HttpServer, ClosesTheLongestIdleConnectionOfAUserAtItsShare) {
  serve_few(milliseconds{0});
  const raw_http of_operator{where.port};
  of_operator.send("GET /a HTTP/1.1\r\nHost: localhost\r\n\r\n");
  ASSERT_TRUE(of_operator.read_until("GET /a ").starts_with("HTTP/1.1 200"));

  std::deque<raw_http> visitors;
  for (int i = 0; i < 100; ++i) {
    visitors.emplace_back(where.port).send("GET /api/v1/services/s/e HTTP/1.1\r\nHost: a\r\n\r\n");
    ASSERT_TRUE(visitors.back().read_until("/s/e ").starts_with("HTTP/1.1 200")) << i;
  }
  EXPECT_EQ(visitors.front().read_until_closed(), "");
  EXPECT_FALSE(of_operator.has_input());
}

// An event loop connects all its sockets before it writes to any. Those beyond the limit wait in
// the backlog, and none is closed for another.
TEST_F(HttpServer, NewConnectionsDoNotDisplaceEachOther) {
  serve_few(std::chrono::hours{1});
  std::deque<raw_http> clients;
  for (int i = 0; i < 200; ++i) clients.emplace_back(where.port);
  for (; !clients.empty(); clients.pop_front()) {
    clients.front().send("POST /x HTTP/1.1\r\nHost: localhost\r\n\r\n");
    ASSERT_TRUE(clients.front().read_last_responses().starts_with("HTTP/1.1 200"));
  }
}

TEST_F(HttpServer, AFloodAtTheApplicationsPortLeavesRoomForAnOperator) {
  ASSERT_TRUE(server->listen({"127.0.0.1", 0}, http_port::application));
  serve_few(std::chrono::hours{1});
  const auto before = open_descriptor_count();
  std::deque<raw_http> silent;
  for (int i = 0; i < 100; ++i) silent.emplace_back(server->port(http_port::application));
  ASSERT_TRUE(test::eventually([&] { return open_descriptor_count() >= before + 100 + 62; }));
  EXPECT_EQ(status("/api/v1/status"), 200);
}

TEST_F(HttpServer, ClosesIdleConnectionsBeforeDescriptorsRunOut) {
  rlimit files{};
  ::getrlimit(RLIMIT_NOFILE, &files);
  const rlimit few{256, files.rlim_max};
  ::setrlimit(RLIMIT_NOFILE, &few);
  set_process_descriptor_budget(*plan_descriptors(few.rlim_cur, {}));
  serve({.grace = milliseconds{0}});
  const raw_http waiter{where.port};
  waiter.send("GET /later HTTP/1.1\r\nHost: localhost\r\n\r\n");
  while (waiting() < 1) std::this_thread::yield();
  std::vector<std::unique_ptr<raw_http>> idle;
  for (int i = 0; i < 150; ++i) {
    idle.push_back(std::make_unique<raw_http>(where.port));
    idle.back()->send("GET /x HTTP/1.1\r\nHost: localhost\r\n\r\n");
    EXPECT_TRUE(idle.back()->read_until("GET /x ").ends_with("GET /x "));
  }
  EXPECT_EQ(idle.front()->read_until_closed(), "");
  take_pending_replies().front().send({200, "at last"});
  EXPECT_TRUE(waiter.read_last_responses().ends_with("at last"));
  ::setrlimit(RLIMIT_NOFILE, &files);
}

TEST_F(HttpServer, RejectsRequestsWhenOverloadedButStillServesStatus) {
  serve_few(std::chrono::hours{1});
  std::vector<std::unique_ptr<raw_http>> others;
  for (int i = 0; i < 45; ++i) {
    others.push_back(std::make_unique<raw_http>(where.port));
    others.back()->send("POST /api/v1/services/s/later HTTP/1.1\r\nHost: localhost\r\n\r\n");
  }
  while (waiting() < 45) std::this_thread::yield();
  EXPECT_EQ(call("POST", "/api/v1/services/s/Add")->status, 503);
  EXPECT_EQ(status("/api/v1/services/s/entity/key"), 503);
  EXPECT_EQ(status("/healthz"), 200);
  EXPECT_EQ(status("/api/v1/status"), 200);
  EXPECT_EQ(call("POST", "/api/v1/leaders/s")->status, 200);
}

TEST_F(HttpServer, BoundsWaitingBodiesAndKeepsRoomForSmallerOnesAndForOperators) {
  serve();
  const std::string large(http_body_max, 'x');
  std::vector<std::unique_ptr<raw_http>> others;
  while (others.size() < 63) {
    others.push_back(std::make_unique<raw_http>(where.port));
    others.back()->send(
        "POST /api/v1/services/s/later HTTP/1.1\r\nHost: localhost\r\nContent-Length: " +
        std::to_string(large.size()) + "\r\n\r\n" + large);
    while (waiting() < others.size()) std::this_thread::yield();
  }
  auto refused = call("POST", "/api/v1/services/s/Add", large);
  EXPECT_EQ(refused->status, 503);
  EXPECT_NE(refused->body.find("limit of 64 MiB"), std::string::npos);
  EXPECT_EQ(call("POST", "/api/v1/services/s/Add", large.substr(0, 100'000))->status, 200);
  EXPECT_EQ(call("POST", "/api/v1/backup", large)->status, 200);
}

TEST_F(HttpServer, RunsProbesAndSmallConversionsBeforeLargeConversions) {
  std::string order;
  std::atomic<bool> is_queued{false};
  server->serve([&](const http_request&, const http_reply& reply) {
    reply.run_on_worker([&] { is_queued.wait(false); });
    for (int i = 0; i < 3; ++i) reply.convert_on_worker(1u << 20, [&] { order += "large "; });
    reply.convert_on_worker(2u << 20, [&, reply] { reply.send({200, order}); });
    reply.convert_on_worker(5000, [&] { order += "small "; });
    reply.run_on_worker([&] { order += "probe "; });
    is_queued = true;
    is_queued.notify_one();
  });
  EXPECT_EQ(call("GET", "/")->body, "probe small large large large ");
  server.reset();
}

TEST_F(HttpServer, TellsTheHandlerOfADisconnectAndStillResponds) {
  server->serve([this](const http_request&, const http_reply& reply) {
    pending_replies.push_back(reply);
    reply.set_fallback(long_timeout, {504, "late"});
    reply.on_disconnect([this] {
      for (const auto& each : take_pending_replies())
        each.send({200, each.is_abandoned() ? "abandoned" : "awaited"});
    });
  });
  const raw_http client{where.port};
  client.send("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
  EXPECT_TRUE(client.read_last_responses().ends_with("abandoned"));
}

TEST_F(HttpServer, KeepsTheConnectionAfterWatchingForADisconnect) {
  server->serve([this](const http_request& request, const http_reply& reply) {
    if (request.path == "/next") return reply.send({200, "next"});
    pending_replies.push_back(reply);
    reply.set_fallback(milliseconds{110}, {504, "late"});
    reply.on_disconnect([] { ADD_FAILURE(); });
  });
  const raw_http client{where.port};
  client.send("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
  EXPECT_TRUE(client.read_until("late").ends_with("late"));
  client.send("GET /next HTTP/1.1\r\nHost: localhost\r\n\r\n");
  EXPECT_TRUE(client.read_until("next").ends_with("next"));
}

TEST_F(HttpServer, AbandonsNoRequestOfAClientThatHasSentAnother) {
  server->serve([this](const http_request& request, const http_reply& reply) {
    if (request.path == "/next") return reply.send({200, "next"});
    pending_replies.push_back(reply);
    reply.set_fallback(milliseconds{300}, {504, "late"});
    reply.on_disconnect([] { ADD_FAILURE(); });
  });
  const raw_http client{where.port};
  client.send(
      "GET / HTTP/1.1\r\nHost: localhost\r\n\r\nGET /next HTTP/1.1\r\nHost: localhost\r\n\r\n");
  EXPECT_TRUE(client.read_last_responses().ends_with("next"));
}

// A program's cancel() ends an exchange of serve() in this way. The node must then drop the
// request.
TEST(ExchangeDriver, TellsTheHandlerThatItWasCutShort) {
  struct : exchange_transport {
    void wake() override {}
    std::size_t unsent_bytes() const override { return 0; }
    std::optional<http_response> admit_long_lived() override { return std::nullopt; }
    void send_response(http_response response) override { status = response.status; }
    bool start_stream(http_response) override { return false; }
    void send_chunks(std::string, http_exchange::phase) override {}
    int status = 0;
  } transport;
  buffer_account outputs{nullptr, memory_use::http_responses, &memory_claim::limit, ""};
  buffer_account::holder client{[] {}};
  exchange_driver driver{transport, outputs, client};
  std::optional<http_reply> pending;
  int disconnects = 0;
  driver.start(
      [&](const http_request&, const http_reply& reply) {
        pending.emplace(reply).on_disconnect([&] { ++disconnects; });
      },
      {}, std::make_shared<http_mailbox>());
  driver.cut_short({503, ""});
  EXPECT_EQ(disconnects, 1);
  EXPECT_EQ(transport.status, 503);
}

// The client is still sending when the server rejects the request. The client must receive the
// response instead of a connection reset.
TEST_F(HttpServer, RejectsOversizedBodiesWith413) {
  serve();
  EXPECT_EQ(call("POST", "/x", std::string(http_body_max, 'x'))->status, 200);
  EXPECT_EQ(call("POST", "/x", std::string(http_body_max + 1, 'x'))->status, 413);
  const raw_http chunked{where.port};
  chunked.send("POST /x HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n");
  const auto chunk = "10000\r\n" + std::string(65536, 'x') + "\r\n";
  for (int i = 0; i < 64; ++i) chunked.send(chunk);
  EXPECT_TRUE(chunked.read_until_closed().starts_with("HTTP/1.1 413 "));
}

// DNS rebinding and cross-site requests: a browser sends these requests for a page of evil.example,
// whose name may now resolve to this server.
TEST_F(HttpServer, RejectsForeignHostAndOriginHeaders) {
  serve();
  const auto as = [&](const std::string& host, const std::string& origin = "") {
    const raw_http client{where.port};
    client.send("POST /x HTTP/1.1\r\nHost: " + host +
                (origin.empty() ? "" : "\r\nOrigin: " + origin) + "\r\n\r\n");
    return client.read_last_responses().substr(9, 3);
  };
  EXPECT_EQ(as("evil.example:8101", "http://evil.example:8101"), "403");
  EXPECT_EQ(as("evil.example"), "403");
  EXPECT_EQ(as("127.0.0.1.evil.example"), "403");
  EXPECT_EQ(as("127.0.0.1:8101", "http://evil.example"), "403");
  EXPECT_EQ(as("127.0.0.1:8101", "null"), "403");
  EXPECT_EQ(as("127.0.0.1:8101", "http://127.0.0.1:8101"), "200");
  for (const auto* own :
       {"localhost:1", "LOCALHOST", "[::1]:8101", "10.1.2.3", "kv.example:80", "kv:80"})
    EXPECT_EQ(as(own), "200") << own;
  const raw_http probe{where.port};
  probe.send("GET /healthz HTTP/1.1\r\nHost: balancer.example\r\n\r\n");
  EXPECT_TRUE(probe.read_last_responses().starts_with("HTTP/1.1 200 "));
}

TEST_F(HttpServer, AcceptsABodyAfterExpect100Continue) {
  serve();
  const raw_http client{where.port};
  client.send(
      "POST /x HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n");
  client.send("{}");
  const auto answer = client.read_last_responses();
  EXPECT_TRUE(answer.ends_with("POST /x {}")) << answer;
}

TEST_F(HttpServer, ReportsThatThePortIsInUse) {
  const auto second = http_server::bind(where);
  ASSERT_FALSE(second);
  EXPECT_EQ(second.error().text, "admin " + to_string(where) +
                                     " is in use by another program; stop that program or choose "
                                     "another port");
}

TEST_F(HttpServer, ClientDistinguishesConnectionRefusedFromTimeout) {
  const auto silent = http_call(where, {"GET", "/", ""}, milliseconds{50});  // bound, not serving
  ASSERT_FALSE(silent);
  EXPECT_EQ(silent.error().code, errc::io_failed);
  server.reset();
  const auto nobody = call("GET", "/");
  ASSERT_FALSE(nobody);
  EXPECT_EQ(nobody.error().code, errc::unreachable);
}

TEST_F(HttpServer, ShutsDownWhileIdle) {
  serve();
  server.reset();
  EXPECT_FALSE(call("GET", "/"));
}

// A reply that a handler sends during shutdown must still reach the client.
TEST_F(HttpServer, SendsPendingRepliesDuringShutdown) {
  serve();
  const raw_http client{where.port};
  client.send("GET /later HTTP/1.1\r\nHost: localhost\r\n\r\n");
  while (waiting() < 1) std::this_thread::yield();
  std::thread ending{[this] { server.reset(); }};
  take_pending_replies().front().send({200, "done"});
  ending.join();
  EXPECT_TRUE(client.read_until_closed().ends_with("done"));
}

}  // namespace
}  // namespace understudy
