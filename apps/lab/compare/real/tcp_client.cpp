#include "apps/lab/compare/real/tcp_client.hpp"

#include "runtime/posix/live_clock.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <array>
#include <cerrno>
#include <cstring>
#include <netinet/in.h>
#include <poll.h>
#include <stdexcept>
#include <sys/socket.h>
#include <vector>

namespace understudy::compare {

namespace {

using namespace std::chrono_literals;

sockaddr_in address_of(const endpoint& address) {
  sockaddr_in socket_address{};
  socket_address.sin_family = AF_INET;
  socket_address.sin_port = htons(address.port);
  ::inet_pton(AF_INET, address.host.c_str(), &socket_address.sin_addr);
  return socket_address;
}

failure unreachable(const std::string& reason) {
  return {errc::unreachable, reason};
}

bool would_block() {
  return errno == EAGAIN || errno == EINTR;
}

}  // namespace

duration tcp_client::now() const {
  return monotonic_now().time_since_epoch();
}

void tcp_client::call(const tcp_request& request, duration limit,
                      std::function<void(const tcp_response&)> callback) {
  owned_socket s{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  const auto socket_address = address_of(request.address);
  if (!s || (::connect(s.get(), reinterpret_cast<const sockaddr*>(&socket_address),
                       sizeof socket_address) != 0 &&
             errno != EINPROGRESS))
    return after(0ms, [callback = std::move(callback), reason = std::string{std::strerror(errno)}] {
      callback(unreachable(reason));
    });
  connections_.push_back(
      {std::move(s), request.bytes, {}, now() + limit, false, std::move(callback)});
}

bool tcp_client::run_until(const std::function<bool()>& done, duration limit) {
  const auto deadline = now() + limit;
  while (!done()) {
    if (now() >= deadline) return false;
    poll_once(deadline);
    fire_timers();
    if (const auto pending_signal = signals_.next();
        pending_signal && pending_signal->requests_shutdown)
      throw std::runtime_error{"interrupted by " + signal_text(pending_signal->number)};
  }
  return true;
}

void tcp_client::fire_timers() {
  for (const auto due = now(); !timers_.empty() && timers_.begin()->first <= due;)
    timers_.extract(timers_.begin()).mapped()();
}

void tcp_client::poll_once(duration deadline) {
  std::vector<pollfd> watched;
  std::vector<std::list<connection>::iterator> connections;
  for (auto each = connections_.begin(); each != connections_.end(); ++each) {
    const bool wants_write = !each->connected || !each->send_buffer.empty();
    watched.push_back({each->socket.get(), static_cast<short>(wants_write ? POLLOUT : POLLIN), 0});
    connections.push_back(each);
    deadline = std::min(deadline, each->deadline);
  }
  if (!timers_.empty()) deadline = std::min(deadline, timers_.begin()->first);
  const auto remaining = std::max(deadline - now(), duration{0});
  const auto whole = std::chrono::duration_cast<std::chrono::seconds>(remaining);
  const timespec timeout{whole.count(), (remaining - whole).count()};
  const auto ready = ::ppoll(watched.data(), watched.size(), &timeout, nullptr);
  const auto due = now();
  for (std::size_t i = 0; i < watched.size(); ++i)
    if (ready > 0 && watched[i].revents != 0)
      on_ready(connections[i]);
    else if (connections[i]->deadline <= due)
      complete(connections[i], connections[i]->connected
                                   ? tcp_response{failure{errc::io_failed, "request timed out"}}
                                   : tcp_response{unreachable("connect timed out")});
}

void tcp_client::complete(std::list<connection>::iterator conn, const tcp_response& response) {
  const auto callback = std::move(conn->callback);
  connections_.erase(conn);
  callback(response);
}

void tcp_client::on_ready(std::list<connection>::iterator conn) {
  if (!conn->connected) {
    int error = 0;
    socklen_t size = sizeof error;
    ::getsockopt(conn->socket.get(), SOL_SOCKET, SO_ERROR, &error, &size);
    if (error != 0) return complete(conn, unreachable(std::strerror(error)));
    conn->connected = true;
  }
  if (!conn->send_buffer.empty()) return send(conn);
  receive(conn);
}

void tcp_client::send(std::list<connection>::iterator conn) {
  auto& out = conn->send_buffer;
  const auto count = ::send(conn->socket.get(), out.data(), out.size(), MSG_NOSIGNAL);
  if (count < 0 && !would_block())
    return complete(conn, failure{errc::io_failed, "connection lost while sending"});
  out.erase(0, static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
}

void tcp_client::receive(std::list<connection>::iterator conn) {
  std::array<char, 16384> chunk{};
  const auto count = ::recv(conn->socket.get(), chunk.data(), chunk.size(), 0);
  if (count > 0) {
    conn->receive_buffer.append(chunk.data(), static_cast<std::size_t>(count));
    return;
  }
  if (count < 0 && would_block()) return;
  complete(conn, std::move(conn->receive_buffer));
}

}  // namespace understudy::compare
