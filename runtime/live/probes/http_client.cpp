#include "runtime/live/probes/http_client.hpp"

#include "runtime/live/socket.hpp"

#include <netdb.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <memory>
#include <poll.h>
#include <string>
#include <sys/socket.h>

namespace us {

namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr milliseconds connecting_max{1000};

/// False: the time is over.
bool await_socket(const owned_socket& s, short events, steady_clock::time_point until) {
  for (;;) {
    const auto left = std::chrono::ceil<milliseconds>(until - steady_clock::now()).count();
    pollfd watched{s.get(), events, 0};
    const auto ready = left <= 0 ? 0 : ::poll(&watched, 1, static_cast<int>(left));
    if (ready >= 0 || errno != EINTR) return ready > 0;
  }
}

/// Empty: nobody there takes connections.
owned_socket connect_within(const endpoint& where, steady_clock::time_point until) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (::getaddrinfo(where.host.c_str(), std::to_string(where.port).c_str(), &hints, &found) != 0)
    return {};
  const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> addresses{found, ::freeaddrinfo};
  for (const auto* at = found; at != nullptr; at = at->ai_next) {
    owned_socket s{::socket(at->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
    if (!s) continue;
    if (::connect(s.get(), at->ai_addr, at->ai_addrlen) != 0 &&
        ((errno != EINPROGRESS && errno != EINTR) || !await_socket(s, POLLOUT, until)))
      continue;
    int error = 0;
    socklen_t size = sizeof error;
    if (::getsockopt(s.get(), SOL_SOCKET, SO_ERROR, &error, &size) == 0 && error == 0) return s;
  }
  return {};
}

/// Sends all of it, or as much as is taken: who refuses a request may answer before its end.
void send_within(const owned_socket& s, std::string_view text, steady_clock::time_point until) {
  while (!text.empty() && await_socket(s, POLLOUT, until)) {
    const auto count = ::send(s.get(), text.data(), text.size(), MSG_NOSIGNAL);
    if (count < 0 && errno != EAGAIN && errno != EINTR) return;
    text.remove_prefix(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
  }
}

/// What comes until the other side closes, or the time is over.
std::string receive_within(const owned_socket& s, steady_clock::time_point until) {
  std::string text;
  std::array<char, 16384> buffer{};
  while (await_socket(s, POLLIN, until)) {
    const auto count = ::recv(s.get(), buffer.data(), buffer.size(), 0);
    if (count == 0 || (count < 0 && errno != EAGAIN && errno != EINTR)) break;
    text.append(buffer.data(), static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
  }
  return text;
}

}  // namespace

result<http_response> http_call(const endpoint& where, const http_request& request,
                                milliseconds timeout) {
  const auto begun = steady_clock::now();
  const auto s = connect_within(where, begun + std::min(timeout, connecting_max));
  if (!s) return failure{errc::unreachable, "nothing listens at " + to_string(where)};
  send_within(s, http_text(request, to_string(where)), begun + timeout);
  auto response = read_response(receive_within(s, begun + timeout));
  if (!response) return failure{errc::io_failed, "no answer from " + to_string(where) + " in time"};
  return std::move(*response);
}

}  // namespace us
