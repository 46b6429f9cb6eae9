// Tests the HTTP client of effects against a server on a loopback port.
#include <understudy/service.hpp>

#include "runtime/core/transport/socket.hpp"
#include "runtime/core/transport/tls_channel.hpp"
#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/live/net/http/curl_transport.hpp"
#include "runtime/live/net/http/http_server.hpp"
#include "tests/support/free_ports.hpp"
#include "tests/support/scoped_variable.hpp"
#include "tests/support/test_authority.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sched.h>

#include <arpa/inet.h>
#include <atomic>
#include <filesystem>
#include <future>
#include <sys/mount.h>
#include <thread>

namespace understudy {
namespace {

using testing::HasSubstr;

/// Accepts connections, and passes one after the other to a function on another thread.
class scripted_server {
 public:
  explicit scripted_server(std::function<void(int socket)> serve) {
    sockaddr_in at{AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
    socklen_t size = sizeof at;
    auto* generic = reinterpret_cast<sockaddr*>(&at);
    if (::bind(listener_.get(), generic, size) != 0 || ::listen(listener_.get(), 8) != 0 ||
        ::getsockname(listener_.get(), generic, &size) != 0)
      throw std::runtime_error{"cannot listen"};
    address = "127.0.0.1:" + std::to_string(ntohs(at.sin_port));
    thread_ = std::jthread{[this, serve = std::move(serve)] {
      while (const owned_socket peer{::accept(listener_.get(), nullptr, nullptr)})
        serve(peer.get());
    }};
  }
  ~scripted_server() { ::shutdown(listener_.get(), SHUT_RDWR); }

  /// Returns the next bytes, or an empty string at the end of the connection.
  static std::string receive(int socket) {
    std::string bytes(4096, '\0');
    const auto count = ::recv(socket, bytes.data(), bytes.size(), 0);
    return bytes.substr(0, static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
  }
  static bool send(int socket, std::string_view bytes) {
    return ::send(socket, bytes.data(), bytes.size(), MSG_NOSIGNAL) >= 0;
  }

  std::string address;

 private:
  owned_socket listener_{::socket(AF_INET, SOCK_STREAM, 0)};
  std::jthread thread_;
};

struct EffectHttp : testing::Test {
  /// Responds with the status in the path, and with a description of the request as the body.
  void SetUp() override {
    server->serve([](http_request request, const http_reply& reply) {
      auto& headers = request.headers;
      reply.send({std::stoi(request.path.substr(1)),
                  request.method + " " + headers["Idempotency-Key"] + " " +
                      headers["Content-Type"] + " " + headers["X-Extra"] + " " + request.body,
                  "text/plain",
                  {{"Location", "/200"}}});
    });
  }

  /// Returns the text of the retryable error that `request` causes.
  std::string error_of(const http::request& request) const try {
    return "status " + std::to_string(client.send(request).status) + " was returned";
  } catch (const rejected&) {
    return "rejected";
  } catch (const std::runtime_error& e) {
    return e.what();
  }

  static constexpr std::chrono::hours no_timeout{1};
  test::scoped_variable without_proxy{"no_proxy", "*"};
  std::unique_ptr<http_server> server = test::value_or_throw(http_server::bind({"127.0.0.1", 0}));
  std::string host = "127.0.0.1:" + std::to_string(server->port());
  std::string base = "http://" + host + "/";
  std::stop_source stop;
  http::client client{std::make_shared<curl_transport>(), "id-1", stop.get_token()};
};

TEST_F(EffectHttp, SendsTheIdempotencyKeyTheHeadersAndTheBody) {
  EXPECT_EQ(client.post(base + "200", "{}").body, "POST id-1 application/json  {}");
  EXPECT_EQ(client.post(base + "200", "").body, "POST id-1   ");
  EXPECT_EQ(client.get(base + "200").body, "GET id-1   ");
  const std::string binary{"a\0b", 3};
  EXPECT_EQ(
      client
          .send({"POST", base + "200", binary, "a/b", {{"idempotency-key", "k"}, {"X-Extra", "x"}}})
          .body,
      "POST k a/b x " + binary);
  EXPECT_EQ(client.send({"HEAD", base + "200"}).body, "");
  EXPECT_THAT(client.send({"PUT", base + "200", "{}"}).body,
              HasSubstr("only GET, HEAD, POST and DELETE"));
}

TEST_F(EffectHttp, ThrowsOnlyForTheStatusesThatARetryMayCure) {
  for (const int status : {201, 302, 400, 404, 409})  // The client does not follow the redirect.
    EXPECT_EQ(client.get(base + std::to_string(status)).status, status);
  for (const std::string status : {"407", "408", "429", "500", "503"})
    EXPECT_EQ(error_of({.url = "http://ann:secret@" + host + "/" + status + "?token=secret"}),
              "GET to " + host + ": status " + status + ": GET id-1   ");
  EXPECT_THAT(error_of({.url = "http://127.0.0.1:" + std::to_string(free_ports(1)[0])}),
              HasSubstr("connect"));
}

TEST_F(EffectHttp, RejectsAnInvalidRequest) {
  for (const auto* url : {"file:///etc/passwd", "ftp://127.0.0.1/", "127.0.0.1", "http:///200",
                          "http://127.0.0.1/a b", "http://127.0.0.1:port/"})
    EXPECT_EQ(error_of({.url = url}), "rejected") << url;
  const auto url = base + "200";
  EXPECT_EQ(error_of({.method = "GET / HTTP/1.1\r\n", .url = url}), "rejected");
  EXPECT_EQ(error_of({.url = url, .body = "{}"}), "rejected");
  EXPECT_EQ(error_of({.url = url, .headers = {{"A", "1\r\nB: 2"}}}), "rejected");
  EXPECT_EQ(error_of({.url = url, .headers = {{"content-length", "7"}}}), "rejected");
  EXPECT_EQ(error_of({.url = url, .timeout = std::chrono::seconds{0}}), "rejected");
}

TEST_F(EffectHttp, TimesOut) {
  const scripted_server silent{[](int socket) {
    while (!scripted_server::receive(socket).empty()) {
    }
  }};
  EXPECT_THAT(
      error_of({.url = "http://" + silent.address, .timeout = std::chrono::milliseconds{50}}),
      testing::ContainsRegex("timed out|[Tt]imeout"));
}

TEST_F(EffectHttp, EndsAtAStopRequest) {
  const scripted_server silent{[this](int socket) {
    while (!scripted_server::receive(socket).empty()) stop.request_stop();
  }};
  EXPECT_THAT(error_of({.url = "http://" + silent.address, .timeout = no_timeout}),
              HasSubstr("the effect was stopped"));
}

TEST_F(EffectHttp, StopsReadingAnEndlessResponse) {
  const scripted_server endless{[](int socket) {
    scripted_server::send(socket, "HTTP/1.1 200 OK\r\n\r\n");
    while (scripted_server::send(socket, std::string(4096, 'x'))) {
    }
  }};
  EXPECT_THAT(error_of({.url = "http://" + endless.address, .timeout = no_timeout}),
              HasSubstr("the response exceeds 8388608 bytes"));
  EXPECT_TRUE(client.send({.url = base + "200", .response_bytes_max = 11}).ok());
  EXPECT_THAT(error_of({.url = base + "200", .response_bytes_max = 10}), HasSubstr("exceeds"));
}

constexpr std::string_view response_with_cookie =
    "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nSet-Cookie: session=secret\r\n\r\n";

TEST_F(EffectHttp, RequestsShareAConnectionAndNothingElse) {
  std::vector<std::vector<std::string>> connections;
  {
    const scripted_server recording{[&](int socket) {
      connections.emplace_back();
      for (std::string bytes; !(bytes = scripted_server::receive(socket)).empty();) {
        connections.back().push_back(bytes);
        scripted_server::send(socket, response_with_cookie);
      }
    }};
    const auto url = "http://" + recording.address + "/";
    const auto transport = std::make_shared<curl_transport>();
    (void)http::client{transport, "secret", {}}.send(
        {.method = "HEAD", .url = url, .headers = {{"Authorization", "Bearer secret"}}});
    (void)http::client{transport, "id-2", {}}.get(url + "second");
  }
  ASSERT_EQ(connections.size(), 1u);
  EXPECT_THAT(
      connections[0],
      testing::ElementsAre(HasSubstr("secret"), testing::AllOf(testing::StartsWith("GET /second"),
                                                               Not(HasSubstr("secret")))));
}

TEST_F(EffectHttp, DoesNotResendARequestWhoseReusedConnectionCloses) {
  std::atomic<int> payments = 0;
  const scripted_server closing{[&](int socket) {
    for (std::string bytes; !(bytes = scripted_server::receive(socket)).empty();) {
      if (bytes.starts_with("POST /pay") && ++payments == 1) return;
      scripted_server::send(socket, response_with_cookie);
    }
  }};
  const auto url = "http://" + closing.address;
  const auto closes_idle_connections = kj::defer([&] { client = {nullptr, "", {}}; });
  EXPECT_TRUE(client.get(url).ok());
  EXPECT_THAT(error_of({"POST", url + "/pay"}), HasSubstr("closed the connection"));
  EXPECT_TRUE(client.get(url).ok());
  EXPECT_EQ(payments, 1);
}

TEST_F(EffectHttp, AvoidsAnIdleConnectionThatTheServerHasClosed) {
  std::promise<void> answered, closed;
  const scripted_server closing{[&, is_first = true](int socket) mutable {
    scripted_server::receive(socket);
    scripted_server::send(socket, response_with_cookie);
    if (!std::exchange(is_first, false)) return;
    answered.get_future().wait();
    scripted_server::send(socket, "HTTP/1.1 408 Request Timeout\r\n\r\n");
    closed.set_value();
  }};
  EXPECT_TRUE(client.get("http://" + closing.address).ok());
  answered.set_value();
  closed.get_future().wait();
  EXPECT_EQ(error_of({.url = "http://" + closing.address}), "status 200 was returned");
}

TEST_F(EffectHttp, BoundsTheIdleConnections) {
  const auto previous = process_descriptor_budget();
  const auto restore = kj::defer([&] { set_process_descriptor_budget(previous); });
  auto budget = previous;
  budget.idle_outgoing_connections = 1;
  set_process_descriptor_budget(budget);
  std::promise<void> closed;
  const scripted_server first{[&](int socket) {
    while (!scripted_server::receive(socket).empty())
      scripted_server::send(socket, response_with_cookie);
    closed.set_value();
  }};
  EXPECT_TRUE(client.get("http://" + first.address).ok());
  EXPECT_TRUE(client.get(base + "200").ok());
  closed.get_future().wait();
}

TEST_F(EffectHttp, RefusesACertificateOfAnUnknownAuthority) {
  const test::test_authority authority;
  const auto credentials = test::value_or_throw(
      tls_credentials::for_node(test::value_or_throw(read_tls_files(authority.issue_node("a"))),
                                node_certificate_name("test", "a")));
  const scripted_server untrusted{[&](int socket) {
    tls_channel channel{credentials, client_certificate::optional};
    for (std::string bytes; !(bytes = scripted_server::receive(socket)).empty();) {
      std::string plaintext, outgoing;
      channel.receive(bytes, plaintext, outgoing);
      EXPECT_EQ(plaintext, "");
      scripted_server::send(socket, outgoing);
    }
  }};
  EXPECT_THAT(error_of({.url = "https://" + untrusted.address}),
              HasSubstr("local issuer certificate"));
}

// Kubernetes mounts a bundle in this way, without the hashed names of single roots.
TEST_F(EffectHttp, TrustsABundleThatIsTheOnlyFileOfTheSystem) {
  const test::test_authority authority;
  const auto credentials = test::value_or_throw(
      tls_credentials::for_node(test::value_or_throw(read_tls_files(authority.issue_node("a"))),
                                node_certificate_name("test", "a")));
  const scripted_server trusted{[&](int socket) {
    tls_channel channel{credentials, client_certificate::optional};
    for (std::string bytes; !(bytes = scripted_server::receive(socket)).empty();) {
      std::string plaintext, outgoing;
      channel.receive(bytes, plaintext, outgoing);
      if (!plaintext.empty())
        channel.seal("HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n", outgoing);
      scripted_server::send(socket, outgoing);
    }
  }};
  const test::temporary_directory roots;
  std::filesystem::copy_file(authority.ca_file(), roots / "ca-certificates.crt");

  // Only this thread sees the mount.
  std::jthread{[&] {
    const bool is_mounted =
        ::unshare(CLONE_NEWNS) == 0 &&
        ::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0 &&
        ::mount(roots.path().c_str(), "/etc/ssl/certs", nullptr, MS_BIND, nullptr) == 0;
    if (!is_mounted) GTEST_SKIP() << "a mount needs root";
    EXPECT_EQ(error_of({.url = "https://" + trusted.address}), "status 204 was returned");
  }}.join();
}

TEST_F(EffectHttp, UsesTheProxyOfTheEnvironment) {
  const scripted_server proxy{[](int socket) {
    const auto head = scripted_server::receive(socket);
    scripted_server::send(socket, "HTTP/1.0 407 Log In\r\n\r\n" + head.substr(0, head.find('\r')));
  }};
  const test::scoped_variable plain{"http_proxy", proxy.address};
  const test::scoped_variable secure{"https_proxy", proxy.address};
  EXPECT_EQ(client.get(base + "200").status, 200) << "no_proxy comes first";

  // A refusal of the proxy must not pass for the service's answer.
  const test::scoped_variable exempt{"no_proxy", "other.invalid"};
  EXPECT_THAT(error_of({.url = base + "200"}), HasSubstr("status 407: GET " + base));
  EXPECT_THAT(error_of({.url = "https://" + host}), HasSubstr("407"));
}

TEST_F(EffectHttp, KeepsThePasswordOfAnInvalidProxySecret) {
  const test::scoped_variable exempt{"no_proxy", "other.invalid"};
  for (const std::string login : {"http://ann:se/cret@", "htp://ann:secret@"}) {
    const test::scoped_variable proxy{"http_proxy", login + host};
    EXPECT_THAT(error_of({.url = base + "200"}),
                testing::AllOf(HasSubstr("http_proxy"), testing::Not(HasSubstr("cret"))));
  }
}

}  // namespace
}  // namespace understudy
