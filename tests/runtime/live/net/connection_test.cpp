// Tests the life of an HTTP connection: keep-alive, deadlines for slow clients, and streamed
// responses.
#include "runtime/live/net/http/http_client.hpp"
#include "runtime/live/net/http/http_server.hpp"
#include "tests/runtime/live/net/raw_http.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <future>
#include <thread>

namespace understudy {
namespace {

using testing::EndsWith;
using testing::HasSubstr;
using testing::StartsWith;

constexpr std::chrono::milliseconds short_timeout{20};
constexpr std::chrono::hours never{1};

struct HttpConnection : testing::Test {
  std::promise<http_reply> stream;  ///< Receives the reply to the request for /stream.
  std::atomic<bool> drained{false};
  std::promise<void> closed;
  std::unique_ptr<http_server> server = std::move(*http_server::bind({"127.0.0.1", 0}));

  void serve(http_timeouts timeouts = {never, never, never}) {
    server->serve(
        [this](const http_request& request, const http_reply& reply) {
          if (request.path != "/stream")
            return reply.send({200, "<" + request.path + request.body + ">"});
          EXPECT_TRUE(reply.start_stream({200, "first", "text/event-stream"}, [this](auto state) {
            if (state == http_stream_state::closed) return closed.set_value();
            drained = true;
          }));
          stream.set_value(reply);
        },
        timeouts);
  }

  /// Requests /stream through `client`, and returns the only copy of the reply.
  http_reply open_stream(const raw_http& client) {
    client.send("GET /stream HTTP/1.1\r\nHost: localhost\r\n\r\n");
    EXPECT_THAT(client.read_until("first\r\n"), HasSubstr("Transfer-Encoding: chunked\r\n"));
    return stream.get_future().get();
  }

  bool learns_of_close() {
    return closed.get_future().wait_for(long_timeout) == std::future_status::ready;
  }
};

TEST_F(HttpConnection, ServesSeveralRequests) {
  serve();
  const raw_http client{server->port()};
  client.send("GET /a HTTP/1.1\r\nHost: localhost\r\n\r\n");
  EXPECT_THAT(client.read_until(">"), testing::Not(HasSubstr("Connection: close")));
  client.send(
      "GET /b HTTP/1.1\r\nHost: localhost\r\nConnection: TE, Close\r\n\r\nGET /c HTTP/1.1\r\nHost: "
      "localhost\r\n\r\n");
  const auto last = client.read_until_closed();
  EXPECT_THAT(last, HasSubstr("Connection: close"));
  EXPECT_THAT(last, EndsWith("</b>"));
}

TEST_F(HttpConnection, RespondsToPipelinedRequestsInOrder) {
  serve();
  const raw_http client{server->port()};
  client.send(
      "POST /a HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\nT: "
      "t\r\n\r\n"
      "HEAD /b HTTP/1.1\r\nHost: localhost\r\n\r\nPOST /c HTTP/1.1\r\nHost: "
      "localhost\r\nContent-Length: 1\r\n\r\ny"
      "PUT /d HTTP/1.1\r\nHost: localhost\r\n\r\nGET /e HTTP/1.1\r\nHost: localhost\r\n\r\n");
  EXPECT_THAT(client.read_until_closed(),
              testing::MatchesRegex(
                  "[^<]*</ax>HTTP/1.1 200[^<]*\r\n\r\nHTTP/1.1 200[^<]*</cy>HTTP/1.1 405[^<]*"));
}

TEST_F(HttpConnection, GivesAWatchAnErrorStatusOnlyIfARetryCannotHelp) {
  server->serve(
      [](const http_request& request, const http_reply& reply) {
        if (request.path.ends_with("late"))
          return reply.set_fallback(short_timeout, http_error(503, "why"));
        reply.send(http_error(request.path.ends_with("busy") ? 503 : 422, "why"));
      },
      {never, never, never});
  const auto get = [&](const std::string& key, const std::string& accept) {
    const raw_http client{server->port()};
    client.send("GET /api/v1/services/s/e/" + key +
                " HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nAccept: " + accept +
                "\r\n\r\n");
    return client.read_until_closed();
  };
  for (const auto* key : {"late", "busy"})
    EXPECT_THAT(get(key, "text/event-stream"),
                testing::AllOf(StartsWith("HTTP/1.1 200 "), HasSubstr("text/event-stream"),
                               HasSubstr("event: stale\ndata: {\"error\":\"why\"}\n\n")));
  EXPECT_THAT(get("wrong", "text/event-stream"), StartsWith("HTTP/1.1 422 "));
  EXPECT_THAT(get("busy", "*/*"), StartsWith("HTTP/1.1 503 "));
}

TEST_F(HttpConnection, ClosesWhenIdle) {
  serve({never, never, short_timeout});
  const raw_http client{server->port()};
  client.send("GET /a HTTP/1.1\r\nHost: localhost\r\n\r\n");
  EXPECT_THAT(client.read_until_closed(), EndsWith("</a>"));
}

TEST_F(HttpConnection, TimesOutSlowHeaders) {
  serve({short_timeout, never, never});
  const raw_http silent{server->port()};
  EXPECT_EQ(silent.read_until_closed(), "");
  const raw_http slow{server->port()};
  slow.send("GET /a HTTP/1.1\r\nHost: localhost\r\nX: ");
  // On a slow machine, the connection may time out as silent before the request starts.
  EXPECT_THAT(slow.read_until_closed(), testing::AnyOf(StartsWith("HTTP/1.1 408 "), "", "(reset)"));
}

TEST_F(HttpConnection, TimesOutASlowBody) {
  serve({never, short_timeout, never});
  const raw_http client{server->port()};
  client.send("POST /a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\nx");
  EXPECT_THAT(client.read_until_closed(), StartsWith("HTTP/1.1 408 "));
}

TEST_F(HttpConnection, ClosesIfTheClientNeverReads) {
  serve({never, short_timeout, never});
  const raw_http client{server->port()};
  client.send("GET /stream HTTP/1.1\r\nHost: localhost\r\n\r\n");
  const auto reply = stream.get_future().get();
  (void)reply.write(std::string(64u << 20, 'x'));
  EXPECT_TRUE(learns_of_close());
}

TEST_F(HttpConnection, StreamsChunksFromAnotherThread) {
  serve();
  const raw_http client{server->port()};
  const auto reply = open_stream(client);
  EXPECT_EQ(reply.write("second"), http_stream_state::open);
  EXPECT_EQ(client.read_until("second\r\n"), "6\r\nsecond\r\n");
  EXPECT_EQ(reply.write("third"), http_stream_state::open);
  reply.finish();
  EXPECT_EQ(client.read_until_closed(), "5\r\nthird\r\n0\r\n\r\n");
  EXPECT_EQ(reply.write("late"), http_stream_state::closed);
}

TEST_F(HttpConnection, AppliesBackpressureToAStream) {
  serve();
  const raw_http client{server->port()};
  const auto reply = open_stream(client);
  const std::string chunk(64u << 10, 'x');
  std::size_t accepted = 0;
  while (reply.write(chunk) == http_stream_state::open) ASSERT_LT(++accepted, 4096u) << "no bound";
  std::string received;
  std::thread reader{[&] { received = client.read_until_closed(); }};
  for (int i = 0; i < 200; ++i, ++accepted)
    while (reply.write(chunk) == http_stream_state::full)
      while (!drained.exchange(false)) std::this_thread::yield();
  reply.finish();
  reader.join();
  EXPECT_EQ(static_cast<std::size_t>(std::ranges::count(received, 'x')), accepted * chunk.size());
  EXPECT_TRUE(received.ends_with("\r\n0\r\n\r\n"));
}

TEST_F(HttpConnection, ReportsThatTheClientOfASilentStreamHasLeft) {
  serve();
  const auto reply = open_stream(raw_http{server->port()});
  EXPECT_TRUE(learns_of_close());
  EXPECT_EQ(reply.write("late"), http_stream_state::closed);
}

// A client must be able to tell an incomplete backup from a complete backup.
TEST_F(HttpConnection, TruncatesAStreamThatTheHandlerDrops) {
  serve();
  const raw_http client{server->port()};
  (void)open_stream(client);
  EXPECT_EQ(client.read_until_closed(), "");
}

TEST_F(HttpConnection, TruncatesAStreamAtShutdown) {
  serve();
  const raw_http client{server->port()};
  const auto reply = open_stream(client);
  server.reset();
  EXPECT_TRUE(learns_of_close());
  EXPECT_EQ(client.read_until_closed(), "");
}

// nginx forwards requests with HTTP/1.0 by default.
TEST_F(HttpConnection, StreamsWithoutChunksToAnHttp10Client) {
  serve();
  const raw_http client{server->port()};
  client.send("GET /stream HTTP/1.0\r\n\r\n");
  EXPECT_EQ(client.read_until("first"),
            "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: text/event-stream\r\n"
            "Cache-Control: no-store\r\n\r\nfirst");
  const auto reply = stream.get_future().get();
  EXPECT_EQ(reply.write("second"), http_stream_state::open);
  reply.finish();
  EXPECT_EQ(client.read_until_closed(), "second");
}

TEST_F(HttpConnection, ReportsThatTheHttp10ClientOfAStreamHasLeft) {
  serve();
  {
    const raw_http client{server->port()};
    client.send("GET /stream HTTP/1.0\r\n\r\n");
    (void)client.read_until("first");
  }
  EXPECT_TRUE(learns_of_close());
}

TEST_F(HttpConnection, LeavesTheHandlingOfSigpipeUnchanged) {
  const auto previous = std::signal(SIGPIPE, SIG_DFL);
  serve();
  EXPECT_TRUE(http_call({"127.0.0.1", server->port()}, {"GET", "/a", ""}, long_timeout));
  EXPECT_EQ(std::signal(SIGPIPE, previous), SIG_DFL);
}

}  // namespace
}  // namespace understudy
