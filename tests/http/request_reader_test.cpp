// Unit tests for the incremental HTTP/1.1 request parser and for message serialization: decoding,
// size limits, and protection against request smuggling and header injection.
#include "runtime/net/http/request_reader.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

using state = request_reader::state;

/// Parses `text` both at once and byte by byte, and expects the same result with state `expected`.
request_reader read(const std::string& text, state expected) {
  request_reader whole;
  EXPECT_EQ(whole.feed(text), expected) << text.substr(0, 200);
  request_reader slow;
  auto ended = state::reading;
  for (std::size_t i = 0; i < text.size() && ended == state::reading; ++i)
    ended = slow.feed({&text[i], 1});
  EXPECT_EQ(ended, expected) << text.substr(0, 200);
  EXPECT_EQ(slow.request().body, whole.request().body);
  EXPECT_EQ(slow.rejection().status, whole.rejection().status);
  return whole;
}

int rejection_status(const std::string& text) {
  return read(text, state::rejected).rejection().status;
}

TEST(RequestReader, DecodesPathQueryAndHeaders) {
  auto got = read("GET /a%20b/+?x=1%262&y=a+b&z&x=3 HTTP/1.1\r\nHost: h:1\r\nACCEPT:  */* \r\n\r\n",
                  state::complete);
  EXPECT_EQ(got.request().method, "GET");
  EXPECT_EQ(got.request().path, "/a b/+");
  const std::multimap<std::string, std::string> query{
      {"x", "1&2"}, {"x", "3"}, {"y", "a b"}, {"z", ""}};
  EXPECT_EQ(got.request().query, query);
  EXPECT_EQ(got.request().headers.at("accept"), "*/*");
}

// `curl -d` labels any body as a form. Data in the body must not be parsed as query parameters.
TEST(RequestReader, ReadsParametersOnlyFromTheUrl) {
  auto got = read(
      "POST /x?a=1 HTTP/1.1\r\nContent-Type: application/x-www-form-urlencoded\r\n"
      "Content-Length: 7\r\n\r\nx&a=2&y",
      state::complete);
  EXPECT_EQ(got.request().body, "x&a=2&y");
  EXPECT_EQ(got.request().query.size(), 1u);
}

TEST(RequestReader, TreatsAPostWithoutContentLengthAsEmpty) {
  EXPECT_EQ(read("POST /x HTTP/1.1\r\nHost: h\r\n\r\n", state::complete).request().body, "");
}

TEST(RequestReader, ReadsChunks) {
  auto got = read(
      "POST /x HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n"
      "3\r\nabc\r\n00A;x=y\r\n0123456789\r\n0\r\nTrailer: t\r\n\r\n",
      state::complete);
  EXPECT_EQ(got.request().body, "abc0123456789");
}

TEST(RequestReader, AcceptsChunkedBodiesUpToTheSizeLimit) {
  std::string small = "POST /x HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";
  for (std::size_t i = 0; i < http_body_max / 16; ++i) small += "10\r\n0123456789abcdef\r\n";
  request_reader reader;
  EXPECT_EQ(reader.feed(small + "0\r\n\r\n"), state::complete);
  EXPECT_EQ(reader.body_size(), http_body_max);
  request_reader beyond;
  EXPECT_EQ(beyond.feed(small + "1\r\nx\r\n"), state::rejected);
  EXPECT_EQ(beyond.rejection().status, 413);
}

TEST(RequestReader, RejectsOversizedHeadersAndBodies) {
  EXPECT_EQ(rejection_status("GET / HTTP/1.1\r\nX: " + std::string(17'000, 'x')), 431);
  EXPECT_EQ(rejection_status("GET /" + std::string(17'000, 'x')), 431);
  std::string many = "GET / HTTP/1.1\r\n";
  for (int i = 0; i < 5'000; ++i) many += "a:b\r\n";
  EXPECT_EQ(rejection_status(many), 431);
  EXPECT_EQ(rejection_status("POST / HTTP/1.1\r\nContent-Length: 1048577\r\n\r\n"), 413);
  EXPECT_EQ(rejection_status("POST / HTTP/1.1\r\nContent-Length: 99999999999999999999999\r\n\r\n"),
            413);
  EXPECT_EQ(rejection_status(
                "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nffffffffffffffffff\r\n"),
            413);
}

TEST(RequestReader, RejectsAmbiguousFraming) {
  const std::string post = "POST / HTTP/1.1\r\n";
  EXPECT_EQ(rejection_status(post + "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n"),
            400);
  EXPECT_EQ(rejection_status(post + "Content-Length: 1\r\nContent-Length: 2\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status(post + "Content-Length: +1\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status(post + "Content-Length : 1\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status(post + "A: b\r\n folded\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status(post + "Transfer-Encoding: chunked\r\n\r\n1\r\nab\r\n"), 400);
  EXPECT_EQ(rejection_status(post + "Transfer-Encoding: chunked\r\n\r\n-1\r\n"), 400);
}

TEST(RequestReader, RejectsUnsupportedAndMalformedRequests) {
  EXPECT_EQ(rejection_status("PRI * HTTP/2.0\r\n"), 505);
  EXPECT_EQ(rejection_status("OPTIONS / HTTP/1.1\r\n"), 405);
  EXPECT_EQ(rejection_status("hello\r\n"), 400);
  EXPECT_EQ(rejection_status("GET x HTTP/1.1\r\n"), 400);
  EXPECT_EQ(rejection_status("GET /%4 HTTP/1.1\r\n"), 400);
  EXPECT_EQ(rejection_status("GET /a b HTTP/1.1\r\n"), 400);
  EXPECT_EQ(rejection_status("\x16\x03\x01"), 400) << "a TLS client sends no line ending and waits";
  EXPECT_EQ(rejection_status("POST / HTTP/1.1\r\nTransfer-Encoding: gzip, chunked\r\n\r\n"), 501);
  EXPECT_EQ(
      rejection_status("POST / HTTP/1.1\r\nContent-Encoding: gzip\r\nContent-Length: 1\r\n\r\n"),
      415);
}

TEST(RequestReader, AcceptsHttp10BareLineFeedsAndAbsoluteUrls) {
  EXPECT_EQ(read("\r\nGET / HTTP/1.0\n\n", state::complete).request().path, "/");
  auto head = read("HEAD /healthz HTTP/1.0\r\n\r\n", state::complete);
  EXPECT_TRUE(head.is_head());
  EXPECT_EQ(head.request().method, "GET");
  auto whole = read("GET http://h:1/a?b=c HTTP/1.1\r\nHost: other\r\n\r\n", state::complete);
  EXPECT_EQ(whole.request().path, "/a");
  EXPECT_EQ(whole.request().headers.at("Host"), "h:1");
}

TEST(RequestReader, SendsContinueOnlyIfTheClientWaits) {
  const std::string head = "POST / HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n";
  request_reader reader;
  EXPECT_EQ(reader.feed(head), state::reading);
  EXPECT_TRUE(reader.should_send_continue());
  EXPECT_FALSE(reader.should_send_continue());
  request_reader at_once;
  EXPECT_EQ(at_once.feed(head + "a"), state::reading);
  EXPECT_FALSE(at_once.should_send_continue()) << "the body is already arriving";
}

TEST(HttpMessage, PreventsHeaderInjection) {
  const http_response response{200, "x", "text/plain", {{"A", "b\r\nC: d"}}};
  EXPECT_EQ(serialize_http(response),
            "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 1\r\n"
            "Connection: close\r\nA: b  C: d\r\n\r\nx");
}

TEST(HttpMessage, SurvivesASerializationRoundTrip) {
  const http_request request{"POST", "/a b?/%", "{}", {{"q", "1&2 +"}}, {{"Idempotency-Key", "k"}}};
  request_reader reader;
  ASSERT_EQ(reader.feed(serialize_http(request, "h:1")), state::complete)
      << reader.rejection().body;
  EXPECT_EQ(reader.request().path, request.path);
  EXPECT_EQ(reader.request().query, request.query);
  EXPECT_EQ(reader.request().body, request.body);
  EXPECT_EQ(reader.request().headers.at("idempotency-key"), "k");
  const auto answer = read_response(serialize_http({404, "no", "text/plain", {{"X", "y"}}}));
  ASSERT_TRUE(answer);
  EXPECT_EQ(answer->status, 404);
  EXPECT_EQ(answer->body, "no");
  EXPECT_EQ(answer->content_type, "text/plain");
  EXPECT_EQ(answer->headers.at("x"), "y");
  EXPECT_FALSE(read_response("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nab")) << "cut off";
  EXPECT_FALSE(read_response("garbage"));
}

}  // namespace
}  // namespace understudy
