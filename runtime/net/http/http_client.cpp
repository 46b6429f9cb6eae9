#include "runtime/net/http/http_client.hpp"

#include "runtime/net/socket.hpp"

#include <netdb.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <memory>
#include <poll.h>
#include <string>
#include <sys/socket.h>

namespace understudy {

namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr milliseconds connect_timeout{1000};

/// False: the time is over.
bool await_socket(const owned_socket& s, short events, steady_clock::time_point deadline) {
  for (;;) {
    const auto remaining = std::chrono::ceil<milliseconds>(deadline - steady_clock::now()).count();
    pollfd watched{s.get(), events, 0};
    const auto ready = remaining <= 0 ? 0 : ::poll(&watched, 1, static_cast<int>(remaining));
    if (ready >= 0 || errno != EINTR) return ready > 0;
  }
}

/// Empty: nobody there takes connections.
owned_socket connect_within(const endpoint& address, steady_clock::time_point deadline) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (::getaddrinfo(address.host.c_str(), std::to_string(address.port).c_str(), &hints, &found) !=
      0)
    return {};
  const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> addresses{found, ::freeaddrinfo};
  for (const auto* candidate = found; candidate != nullptr; candidate = candidate->ai_next) {
    owned_socket s{::socket(candidate->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
    if (!s) continue;
    if (::connect(s.get(), candidate->ai_addr, candidate->ai_addrlen) != 0 &&
        ((errno != EINPROGRESS && errno != EINTR) || !await_socket(s, POLLOUT, deadline)))
      continue;
    int error = 0;
    socklen_t size = sizeof error;
    if (::getsockopt(s.get(), SOL_SOCKET, SO_ERROR, &error, &size) == 0 && error == 0) return s;
  }
  return {};
}

/// Sends all of it, or as much as is taken: who refuses a request may answer before its end.
void send_within(const owned_socket& s, std::string_view text, steady_clock::time_point deadline) {
  while (!text.empty() && await_socket(s, POLLOUT, deadline)) {
    const auto count = ::send(s.get(), text.data(), text.size(), MSG_NOSIGNAL);
    if (count < 0 && errno != EAGAIN && errno != EINTR) return;
    text.remove_prefix(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
  }
}

/// What comes until the other side closes, or the time is over.
std::string receive_within(const owned_socket& s, steady_clock::time_point deadline) {
  std::string text;
  std::array<char, 16384> buffer{};
  while (await_socket(s, POLLIN, deadline)) {
    const auto count = ::recv(s.get(), buffer.data(), buffer.size(), 0);
    if (count == 0 || (count < 0 && errno != EAGAIN && errno != EINTR)) break;
    text.append(buffer.data(), static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
  }
  return text;
}

}  // namespace

result<http_response> http_call(const endpoint& address, const http_request& request,
                                milliseconds timeout) {
  const auto started_at = steady_clock::now();
  const auto s = connect_within(address, started_at + std::min(timeout, connect_timeout));
  if (!s) return failure{errc::unreachable, "nothing listens at " + to_string(address)};
  send_within(s, serialize_http(request, to_string(address)), started_at + timeout);
  auto response = read_response(receive_within(s, started_at + timeout));
  if (!response)
    return failure{errc::io_failed, "timed out waiting for a response from " + to_string(address)};
  return std::move(*response);
}

}  // namespace understudy
