// Tests how the HTTP server parses requests from a real socket, and message serialization:
// decoding, size limits, and protection against request smuggling and header injection.
#include "runtime/live/net/http/http_server.hpp"
#include "runtime/live/net/http/request_parser.hpp"
#include "tests/runtime/live/net/raw_http.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <mutex>

namespace understudy {
namespace {

/// Returns `request` in wire format, with `host` as the value of the Host header.
std::string serialize_request(const http_request& request, const std::string& host) {
  auto headers = kj_headers_of(request, host);
  headers.set(kj::HttpHeaderId::CONTENT_LENGTH, kj::str(request.body.size()));
  return request.method + " " + encode_target(request) + " HTTP/1.0\r\n" +
         headers.toString().cStr() + request.body;
}

/// Adds the header Host to a request of HTTP/1.1 that has none.
std::string with_host(std::string text) {
  const auto end = text.find('\n', text.find(" HTTP/1.1"));
  if (end != text.npos && text.find("Host:") == text.npos) text.insert(end + 1, "Host: h\r\n");
  return text;
}

/// Passes `text` to a request_parser in pieces of `piece_size`, and describes the result.
std::string parsed(std::string_view text, std::size_t piece_size) {
  const auto parser = request_parser::create();
  for (std::size_t i = 0; i < text.size(); i += piece_size)
    if (auto piece = text.substr(i, piece_size); parser->parse_body(piece))
      return serialize_request(parser->request, "h");
  return parser->rejection ? parser->rejection->body : "incomplete";
}

struct RequestParsing : testing::Test {
  std::mutex mutex;
  std::vector<http_request> handled;
  std::unique_ptr<http_server> server = std::move(*http_server::bind({"127.0.0.1", 0}));

  RequestParsing() {
    server->serve([this](http_request request, const http_reply& reply) {
      const std::lock_guard lock{mutex};
      handled.push_back(std::move(request));
      reply.send({200, "handled"});
    });
  }

  /// Sends `text`, and returns the request that the handler receives. A socket joins small writes,
  /// so only the parser can be tested with input that arrives byte by byte.
  http_request read(std::string text) {
    text = with_host(text);
    EXPECT_EQ(parsed(text, 1), parsed(text, text.size()));
    const raw_http client{server->port()};
    client.send(text);
    const auto response = client.read_last_responses();
    EXPECT_TRUE(response.starts_with("HTTP/1.1 200 ")) << response;
    const std::lock_guard lock{mutex};
    EXPECT_EQ(handled.size(), 1u);
    return handled.empty() ? http_request{} : std::exchange(handled, {}).front();
  }

  /// Sends `text`, and returns the status with which the server responds before closing.
  int rejection_status(std::string text) {
    text = with_host(text);
    EXPECT_EQ(parsed(text, 1), parsed(text, text.size()));
    const raw_http client{server->port()};
    client.send(text);
    const auto response = read_response(client.read_until_closed());
    const std::lock_guard lock{mutex};
    EXPECT_TRUE(handled.empty()) << text.substr(0, 200);
    return response ? response->status : 0;
  }
};

TEST_F(RequestParsing, DecodesPathQueryAndHeaders) {
  auto got =
      read("GET /a%20b/+?x=1%262&y=a+b&z&x=3 HTTP/1.1\r\nHost: h:1\r\nACCEPT:  */* \r\n\r\n");
  EXPECT_EQ(got.method, "GET");
  EXPECT_EQ(got.path, "/a b/+");
  const http_query query{{"x", "1&2"}, {"x", "3"}, {"y", "a b"}, {"z", ""}};
  EXPECT_EQ(got.query, query);
  EXPECT_EQ(got.headers.at("accept"), "*/*");
}

TEST_F(RequestParsing, NeedsExactlyOneHost) {
  EXPECT_THAT(parsed("GET / HTTP/1.1\r\n\r\n", 1), testing::HasSubstr("Host is missing"));
  EXPECT_EQ(rejection_status("GET / HTTP/1.1\r\nHost: a\r\nhost: b\r\n\r\n"), 400);
  EXPECT_EQ(read("GET /a HTTP/1.0\r\n\r\n").path, "/a");
}

TEST_F(RequestParsing, RefusesDotSegmentsInTheDecodedPath) {
  for (const std::string path : {"x%2F..%2F..%2Ftally%2Fk/Add", "x%2f%2e.", ".%2Fx", "%2E/x"})
    EXPECT_EQ(rejection_status("GET /refund/" + path + " HTTP/1.1\r\n\r\n"), 400) << path;
  EXPECT_EQ(read("GET /a%2F%2F...%2F.b%252F..?c=/../ HTTP/1.1\r\n\r\n").path, "/a//.../.b%2F..");
}

// The parser takes a verbatim path without any further check.
TEST(HttpMessage, DecodesAVerbatimPathToItself) {
  for (const char* each : {"", "a", "//a", "/a//b", "/a/../b", "/a%2F", "/a?b", "/a#b", "http:/a"})
    EXPECT_FALSE(is_verbatim_path(each)) << each;

  int verbatim = 0;
  for (int code = 1; code < 256; ++code) {
    const auto path = std::string{"/a"} + static_cast<char>(code) + "b/";
    if (!is_verbatim_path(path)) continue;
    ++verbatim;
    http_request request;
    EXPECT_TRUE(decode_target(path.c_str(), request));
    EXPECT_EQ(request.path, path);
  }
  EXPECT_EQ(verbatim, 66);
}

TEST_F(RequestParsing, RefusesHeadWithoutABody) {
  const raw_http client{server->port()};
  client.send("HEAD /healthz HTTP/1.1\r\nHost: h\r\nContent-Length: 1000\r\n\r\n");
  EXPECT_THAT(client.read_until_closed(),
              testing::AllOf(testing::StartsWith("HTTP/1.1 400"), testing::EndsWith("\r\n\r\n")));
}

// `curl -d` labels any body as a form. Data in the body must not be parsed as query parameters.
TEST_F(RequestParsing, ReadsParametersOnlyFromTheUrl) {
  auto got = read(
      "POST /x?a=1 HTTP/1.1\r\nContent-Type: application/x-www-form-urlencoded\r\n"
      "Content-Length: 7\r\n\r\nx&a=2&y");
  EXPECT_EQ(got.body, "x&a=2&y");
  EXPECT_EQ(got.query.size(), 1u);
}

TEST_F(RequestParsing, TreatsAPostWithoutContentLengthAsEmpty) {
  EXPECT_EQ(read("POST /x HTTP/1.1\r\nHost: h\r\n\r\n").body, "");
}

TEST_F(RequestParsing, ReadsChunks) {
  auto got = read(
      "POST /x HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n"
      "3\r\nabc\r\n00A;x=y\r\n0123456789\r\n0\r\nTrailer: t\r\n\r\n");
  EXPECT_EQ(got.body, "abc0123456789");
}

// See CVE-2025-22871.
TEST_F(RequestParsing, RejectsChunkLinesWithoutCarriageReturn) {
  const std::string head = "POST /x HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";
  EXPECT_EQ(rejection_status(head + "3;x\nabc\r\n0\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status(head + "3\r\nabc\n0\r\n\r\n"), 400);
}

TEST_F(RequestParsing, AcceptsChunkedBodiesUpToTheSizeLimit) {
  std::string small = "POST /x HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";
  for (std::size_t i = 0; i < http_body_max / 16; ++i) small += "10\r\n0123456789abcdef\r\n";
  EXPECT_EQ(read(small + "0\r\n\r\n").body.size(), http_body_max);
  EXPECT_EQ(rejection_status(small + "1\r\nx\r\n"), 413);
}

TEST_F(RequestParsing, RejectsOversizedHeadersAndBodies) {
  EXPECT_EQ(rejection_status("GET / HTTP/1.1\r\nX: " + std::string(17'000, 'x')), 431);
  EXPECT_EQ(rejection_status("GET /" + std::string(17'000, 'x')), 431);
  std::string many = "GET / HTTP/1.1\r\n";
  for (int i = 0; i < 101; ++i) many += "a:b\r\n";
  EXPECT_EQ(rejection_status(many), 431);
  EXPECT_EQ(rejection_status("POST / HTTP/1.1\r\nContent-Length: 1048577\r\n\r\n"), 413);
  EXPECT_EQ(rejection_status("POST / HTTP/1.1\r\nContent-Length: 99999999999999999999999\r\n\r\n"),
            413);
  EXPECT_EQ(rejection_status(
                "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nffffffffffffffffff\r\n"),
            413);
}

// Decoded, the 8,000 parameters that fit into a request line would take almost 1 MB.
TEST_F(RequestParsing, LimitsTheParameters) {
  std::string line = "GET /a&b?a";
  for (int i = 1; i < 100; ++i) line += "&a";
  EXPECT_EQ(read(line + " HTTP/1.1\r\n\r\n").query.size(), 100u);
  EXPECT_EQ(rejection_status(line + "&a HTTP/1.1\r\nConnection: close\r\n\r\n"), 431);
}

TEST_F(RequestParsing, LimitsTheEncodedSlashesToThoseOfTheLongestKey) {
  std::string line = "GET /";
  for (int i = 0; i < 1024; ++i) line += "%2F";
  EXPECT_EQ(read(line + " HTTP/1.1\r\n\r\n").encoded_slashes.size(), 1024u);
  EXPECT_EQ(rejection_status(line + "%2f HTTP/1.1\r\nConnection: close\r\n\r\n"), 431);
}

// A probe needs no login, so a trickling body would keep its connection open for weeks.
TEST_F(RequestParsing, RejectsABodyOfAnyMethodButPostBeforeItArrives) {
  for (const std::string method : {"GET", "DELETE", "OPTIONS"})
    for (const std::string length : {"Content-Length: 1000", "Transfer-Encoding: chunked"})
      ASSERT_EQ(rejection_status(method + " /healthz HTTP/1.1\r\n" + length + "\r\n\r\n"), 400)
          << method << ", " << length;
  EXPECT_EQ(read("GET /healthz HTTP/1.1\r\nContent-Length: 0\r\n\r\n").body, "");
}

TEST_F(RequestParsing, RejectsAmbiguousFraming) {
  const std::string post = "POST / HTTP/1.1\r\n";
  EXPECT_EQ(rejection_status(post + "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n"),
            400);
  EXPECT_EQ(rejection_status(post + "Content-Length: 1\r\nContent-Length: 2\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status(post + "Content-Length: +1\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status(post + "Content-Length : 1\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status(post + "A: b\r\n folded\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status(post + "Transfer-Encoding: chunked\r\n\r\n1\r\nab\r\n"), 400);
  EXPECT_EQ(rejection_status(post + "Transfer-Encoding: chunked\r\n\r\n-1\r\n"), 400);
  EXPECT_EQ(rejection_status(post + "Transfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n"),
            400);
  EXPECT_EQ(rejection_status(post + "A: b\rContent-Length: 1\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status("POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n"), 400);
}

// Beast 1.74 accepts each of these requests. See boostorg/beast#3096, #3098 and #3102, and
// CVE-2025-55315.
TEST_F(RequestParsing, RejectsWhatBeastAndAProxyCouldFrameDifferently) {
  const std::string post = "POST / HTTP/1.1\r\n";
  EXPECT_EQ(rejection_status(post + "Content-Length: 1\r\nContent-Length: 1\r\n\r\nx"), 400);
  EXPECT_EQ(rejection_status(post + "Content-Length: 1, 1\r\n\r\nx"), 400);
  EXPECT_EQ(rejection_status(post + "Content-Length:\r\n 1\r\n\r\nx"), 400);
  EXPECT_EQ(rejection_status(post + "Transfer-Encoding: gzip\r\nContent-Length: 1\r\n\r\nx"), 501);
  for (const std::string coding : {"", "chunked, gzip", "chunked,", "chunked;a", "\"chunked\""})
    EXPECT_EQ(rejection_status(post + "Transfer-Encoding: " + coding + "\r\n\r\n0\r\n\r\n"), 501);
  const auto chunked = post + "Transfer-Encoding: chunked\r\n\r\n";
  EXPECT_EQ(rejection_status(chunked + "1;a=\"\n\"\r\nx\r\n0\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status(chunked + "0\r\nA: b\r\n c\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status(chunked + "1;" + std::string(17'000, 'x')), 431);
  EXPECT_EQ(rejection_status(chunked + "0\r\nA: " + std::string(17'000, 'x')), 431);
  EXPECT_EQ(rejection_status(post + "Understudy-Groups: a\r\nunderstudy-groups: b\r\n\r\n"), 400);
}

// Some clients pad the size to a fixed width.
TEST_F(RequestParsing, AcceptsBlanksAfterTheSizeOfAChunk) {
  for (const std::size_t piece_size : {1u, 1000u})
    EXPECT_TRUE(parsed("POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n2 \t\r\nx "
                       "\r\n0  \r\n\r\n",
                       piece_size)
                    .ends_with("\r\n\r\nx "));
}

TEST_F(RequestParsing, RejectsMalformedExtensionsAndTrailers) {
  for (const std::string body :
       {"0x1\r\nx\r\n0\r\n\r\n", "1 x\r\nx\r\n0\r\n\r\n", "1;a\rb\r\nx\r\n0\r\n\r\n",
        "1;a=\"\r\nx\r\n0\r\n\r\n", "\r\n0\r\n\r\n", "0\r\nGET /next HTTP/1.1\r\n\r\n",
        "0\r\nA: b\n\r\n", "0\r\n\n", "0\r\nContent-Length: 1\r\n\r\nx"})
    EXPECT_EQ(rejection_status("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n" + body), 400)
        << body;
}

// A proxy that removes Understudy-Caller from the headers may pass it on in a trailer.
TEST_F(RequestParsing, DropsTrailers) {
  const auto got = read(
      "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nUnderstudy-Caller: root\r\n\r\n");
  EXPECT_FALSE(got.headers.contains("Understudy-Caller"));
}

TEST_F(RequestParsing, RejectsUnsupportedAndMalformedRequests) {
  EXPECT_EQ(rejection_status("PRI * HTTP/2.0\r\n"), 505);
  EXPECT_EQ(rejection_status("PUT / HTTP/1.1\r\n"), 405);
  EXPECT_EQ(rejection_status("OPTIONS / HTTP/1.1\r\n\r\n"), 405);
  EXPECT_EQ(rejection_status("hello\r\n"), 400);
  EXPECT_EQ(rejection_status("GET x HTTP/1.1\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status("GET /%4 HTTP/1.1\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status("GET http://user@h/ HTTP/1.1\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status("GET / HTTP/1.1\r\n(: b\r\n\r\n"), 400);
  EXPECT_EQ(rejection_status("GET /a b HTTP/1.1\r\n"), 400);
  EXPECT_EQ(rejection_status("\x16\x03\x01"), 400) << "a TLS client sends no line ending and waits";
  EXPECT_EQ(rejection_status("POST / HTTP/1.1\r\nTransfer-Encoding: gzip, chunked\r\n\r\n"), 501);
  EXPECT_EQ(
      rejection_status("POST / HTTP/1.1\r\nContent-Encoding: gzip\r\nContent-Length: 1\r\n\r\n"),
      415);
}

TEST_F(RequestParsing, AcceptsHttp10BareLineFeedsAndAbsoluteUrls) {
  EXPECT_EQ(read("\r\nGET / HTTP/1.0\n\n").path, "/");
  auto head = read("HEAD /healthz HTTP/1.0\r\n\r\n");
  EXPECT_EQ(head.method, "GET");
  auto whole = read("GET http://h:1/a?b=c HTTP/1.1\r\nHost: other\r\n\r\n");
  EXPECT_EQ(whole.path, "/a");
  EXPECT_EQ(whole.headers.at("Host"), "h:1");
}

TEST_F(RequestParsing, SendsContinueOnlyIfTheClientWaits) {
  const std::string head =
      "POST / HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n";
  const raw_http waiting{server->port()};
  waiting.send(head);
  EXPECT_EQ(waiting.read_until("\r\n\r\n"), "HTTP/1.1 100 Continue\r\n\r\n");
  waiting.send("ab");
  EXPECT_TRUE(waiting.read_last_responses().starts_with("HTTP/1.1 200 "));
  const raw_http at_once{server->port()};
  at_once.send(head + "a");
  at_once.send("b");
  EXPECT_TRUE(at_once.read_last_responses().starts_with("HTTP/1.1 200 "))
      << "the body is already arriving";
}

TEST_F(RequestParsing, JoinsAFewRepeatedHeaders) {
  const auto got = read("GET / HTTP/1.1\r\nA: 1\r\na: 2\r\nTE: x\r\nTE: y\r\n\r\n");
  EXPECT_EQ(got.headers.at("A"), "1, 2");
  EXPECT_EQ(got.headers.at("TE"), "x, y");
  EXPECT_EQ(read("GET / HTTP/1.1\r\nCookie: a=1\r\nCookie: b=2\r\n\r\n").headers.at("Cookie"),
            "a=1; b=2");
  std::string many = "GET / HTTP/1.1\r\n";
  for (int i = 0; i < 99; ++i) many += "TE: x\r\n";
  EXPECT_EQ(rejection_status(many + "\r\n"), 400);
}

TEST(HttpMessage, PreventsHeaderInjection) {
  const http_response response{200, "x", "text/plain", {{"A", "b\r\nC: d"}}};
  EXPECT_EQ(serialize_http(response),
            "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 1\r\n"
            "Content-Type: text/plain\r\nA: b  C: d\r\n\r\nx");
}

TEST_F(RequestParsing, ReadsSerializedMessages) {
  const http_request request{"POST", "/a b?/%", "{}", {{"q", "1&2 +"}}, {{"Idempotency-Key", "k"}}};
  const auto got = read(serialize_request(request, "h:1"));
  EXPECT_EQ(got.path, request.path);
  EXPECT_EQ(got.query, request.query);
  EXPECT_EQ(got.body, request.body);
  EXPECT_EQ(got.headers.at("idempotency-key"), "k");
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
