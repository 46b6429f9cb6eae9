#include "actors/compare/real/exchange_loop.hpp"

#include "runtime/live/live_clock.hpp"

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

namespace us::compare {

namespace {

using namespace std::chrono_literals;

sockaddr_in address_of(const endpoint& where) {
  sockaddr_in at{};
  at.sin_family = AF_INET;
  at.sin_port = htons(where.port);
  ::inet_pton(AF_INET, where.host.c_str(), &at.sin_addr);
  return at;
}

failure unreachable(const std::string& reason) {
  return {errc::unreachable, reason};
}

bool would_block() {
  return errno == EAGAIN || errno == EINTR;
}

}  // namespace

duration exchange_loop::now() const {
  return machine_time().time_since_epoch();
}

void exchange_loop::call(const question& what, duration limit,
                         std::function<void(const tcp_response&)> then) {
  owned_socket s{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  const auto at = address_of(what.where);
  if (!s || (::connect(s.get(), reinterpret_cast<const sockaddr*>(&at), sizeof at) != 0 &&
             errno != EINPROGRESS))
    return after(0ms, [then = std::move(then), reason = std::string{std::strerror(errno)}] {
      then(unreachable(reason));
    });
  open_.push_back(
      {std::move(s), what.bytes, {}, what.says_end, now() + limit, false, std::move(then)});
}

bool exchange_loop::run_until(const std::function<bool()>& done, duration limit) {
  const auto until = now() + limit;
  while (!done()) {
    if (now() >= until) return false;
    wait(until);
    fire_timers();
    if (const auto came = signals_.next(); came && came->ends)
      throw std::runtime_error{"ended by " + signal_text(came->number)};
  }
  return true;
}

void exchange_loop::fire_timers() {
  for (const auto due = now(); !timers_.empty() && timers_.begin()->first <= due;)
    timers_.extract(timers_.begin()).mapped()();
}

void exchange_loop::wait(duration until) {
  std::vector<pollfd> watched;
  std::vector<std::list<exchange>::iterator> of;
  for (auto each = open_.begin(); each != open_.end(); ++each) {
    const bool sends = !each->connected || !each->out.empty();
    watched.push_back({each->socket.get(), static_cast<short>(sends ? POLLOUT : POLLIN), 0});
    of.push_back(each);
    until = std::min(until, each->until);
  }
  if (!timers_.empty()) until = std::min(until, timers_.begin()->first);
  const auto left = std::max(until - now(), duration{0});
  const auto whole = std::chrono::duration_cast<std::chrono::seconds>(left);
  const timespec most{whole.count(), (left - whole).count()};
  const auto ready = ::ppoll(watched.data(), watched.size(), &most, nullptr);
  const auto due = now();
  for (std::size_t i = 0; i < watched.size(); ++i)
    if (ready > 0 && watched[i].revents != 0)
      on_ready(of[i]);
    else if (of[i]->until <= due)
      end(of[i], of[i]->connected ? tcp_response{failure{errc::io_failed, "no answer in time"}}
                                  : tcp_response{unreachable("no connection in time")});
}

void exchange_loop::end(std::list<exchange>::iterator which, const tcp_response& how) {
  const auto then = std::move(which->then);
  open_.erase(which);
  then(how);
}

void exchange_loop::on_ready(std::list<exchange>::iterator which) {
  if (!which->connected) {
    int error = 0;
    socklen_t size = sizeof error;
    ::getsockopt(which->socket.get(), SOL_SOCKET, SO_ERROR, &error, &size);
    if (error != 0) return end(which, unreachable(std::strerror(error)));
    which->connected = true;
  }
  if (!which->out.empty()) return send(which);
  receive(which);
}

void exchange_loop::send(std::list<exchange>::iterator which) {
  auto& out = which->out;
  const auto count = ::send(which->socket.get(), out.data(), out.size(), MSG_NOSIGNAL);
  if (count < 0 && !would_block()) return end(which, failure{errc::io_failed, "cut off"});
  out.erase(0, static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
  if (out.empty() && which->says_end) ::shutdown(which->socket.get(), SHUT_WR);
}

void exchange_loop::receive(std::list<exchange>::iterator which) {
  std::array<char, 16384> chunk{};
  const auto count = ::recv(which->socket.get(), chunk.data(), chunk.size(), 0);
  if (count > 0) {
    which->in.append(chunk.data(), static_cast<std::size_t>(count));
    return;
  }
  if (count < 0 && would_block()) return;
  end(which, std::move(which->in));
}

}  // namespace us::compare
