#pragma once
/// A test client for the HTTP server.

#include "runtime/core/transport/kj_support.hpp"
#include "runtime/core/transport/socket.hpp"

#include <gtest/gtest.h>
#include <kj/compat/http.h>

#include <arpa/inet.h>
#include <chrono>
#include <netinet/in.h>
#include <optional>
#include <poll.h>
#include <sys/socket.h>

namespace understudy {

constexpr std::chrono::milliseconds long_timeout{30'000};

/// An HTTP client that sends raw bytes, so that a test controls the content and the timing.
class raw_http {
 public:
  /// Connects to `port` on loopback, from the address `source`.
  explicit raw_http(std::uint16_t port, const char* source = "127.0.0.1")
      : socket_(::socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in where{};
    where.sin_family = AF_INET;
    where.sin_addr.s_addr = ::inet_addr(source);
    const int on = 1;
    (void)::setsockopt(socket_.get(), IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof on);
    EXPECT_EQ(::bind(socket_.get(), reinterpret_cast<sockaddr*>(&where), sizeof where), 0);

    where.sin_port = htons(port);
    where.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(::connect(socket_.get(), reinterpret_cast<sockaddr*>(&where), sizeof where), 0);
  }

  void send(std::string_view text) const {
    while (!text.empty()) {
      const auto count = ::send(socket_.get(), text.data(), text.size(), MSG_NOSIGNAL);
      if (count <= 0) return;
      text.remove_prefix(static_cast<std::size_t>(count));
    }
  }

  bool has_input() const {
    pollfd watched{socket_.get(), POLLIN, 0};
    return ::poll(&watched, 1, 0) > 0;
  }

  /// Reads until the server closes the connection. Appends a marker after a timeout or a reset.
  std::string read_until_closed() const { return read_until(""); }

  /// Tells the server that no further request follows, and reads all responses.
  std::string read_last_responses() const {
    ::shutdown(socket_.get(), SHUT_WR);
    return read_until_closed();
  }

  /// Like read_until_closed(), but also stops if the input ends with a non-empty `suffix`.
  std::string read_until(std::string_view suffix) const {
    std::string all;
    char chunk[4096];
    while (suffix.empty() || !all.ends_with(suffix)) {
      pollfd watched{socket_.get(), POLLIN, 0};
      if (::poll(&watched, 1, static_cast<int>(long_timeout.count())) <= 0)
        return all + "(silence)";
      const auto count = ::recv(socket_.get(), chunk, sizeof chunk, 0);
      if (count <= 0) return count == 0 ? all : all + "(reset)";
      all.append(chunk, static_cast<std::size_t>(count));
    }
    return all;
  }

 private:
  owned_socket socket_;
};

/// Parses an HTTP response from all bytes that were received before the connection closed. Returns
/// nullopt if the response is truncated or malformed.
inline std::optional<http_response> read_response(std::string_view bytes) {
  const auto head_end = bytes.find("\r\n\r\n");
  if (head_end == bytes.npos) return std::nullopt;
  auto head = kj::heapArray(bytes.data(), head_end + 2);
  kj::HttpHeaders headers{kj_header_table()};
  auto parsed = headers.tryParseResponse(head);
  if (!parsed.is<kj::HttpHeaders::Response>()) return std::nullopt;
  auto response = make_response_head(parsed.get<kj::HttpHeaders::Response>().statusCode, headers);
  response.body = bytes.substr(head_end + 4);
  if (const auto length = response.headers.find("Content-Length");
      length != response.headers.end() && length->second != std::to_string(response.body.size()))
    return std::nullopt;
  return response;
}

}  // namespace understudy
