#include "runtime/live/net/datagrams/datagram_transport.hpp"

#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/transport/posix_error.hpp"
#include "runtime/live/net/datagrams/datagram_keyring.hpp"
#include "runtime/live/posix/live_clock.hpp"
#include "runtime/node/telemetry/metrics.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <linux/errqueue.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include <utility>

namespace understudy {

namespace {

/// The maximum number of datagrams that one poll iteration reads from a socket, so that one socket
/// cannot starve the other sockets and the timer.
constexpr int datagrams_per_poll_max = 64;

/// Returns true if `control` reports the ICMP error "port unreachable", which comes from the peer's
/// machine. An unroutable peer is detected by a heartbeat timeout instead.
bool is_port_unreachable(const cmsghdr& control) {
  const bool is_error = (control.cmsg_level == IPPROTO_IP && control.cmsg_type == IP_RECVERR) ||
                        (control.cmsg_level == IPPROTO_IPV6 && control.cmsg_type == IPV6_RECVERR);
  if (!is_error) return false;
  sock_extended_err error{};
  std::memcpy(&error, CMSG_DATA(&control), sizeof error);
  return error.ee_errno == ECONNREFUSED && error.ee_origin != SO_EE_ORIGIN_LOCAL;
}

}  // namespace

status datagram_transport::bind(const endpoint& local) {
  if (!stop_) stop_ = owned_socket{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  if (!stop_) return posix_failure("create", "an eventfd", errno);

  auto opened = bind_datagrams(local, "UDP address");
  if (!opened) return opened.error();
  const auto number = sockets_.empty() ? 0 : sockets_.back().local + 1;
  for (auto& socket : *opened) {
    // Request the ICMP errors. The option for the other IP version may fail, which is harmless.
    set_socket_option(socket.get(), IPPROTO_IP, IP_RECVERR, 1);
    set_socket_option(socket.get(), IPPROTO_IPV6, IPV6_RECVERR, 1);

    // An IPv6 socket on the wildcard address also serves IPv4.
    resolved_address own;
    (void)::getsockname(socket.get(), own.get(), &own.size);
    const bool is_ipv6 = own.storage.ss_family == AF_INET6;
    sockets_.push_back({std::move(socket), number, !is_ipv6 || is_wildcard(local), is_ipv6});
  }
  return done{};
}

const datagram_transport::bound_socket* datagram_transport::find_socket(
    std::size_t local, const resolved_address& to) const {
  const bool is_ipv6 = unmapped(to).storage.ss_family == AF_INET6;
  for (const auto& each : sockets_)
    if (each.local == local && (is_ipv6 ? each.serves_ipv6 : each.serves_ipv4)) return &each;
  return nullptr;
}

void datagram_transport::start(callbacks handlers) {
  handlers_ = std::move(handlers);
  thread_ = std::thread{[this] { run(); }};
}

void datagram_transport::stop() {
  if (!thread_.joinable()) return;
  (void)::eventfd_write(stop_.get(), 1);
  thread_.join();
  handlers_ = callbacks{};
}

errc datagram_transport::send(std::size_t local, node_id receiver, const resolved_address& to,
                              const frame& f) const {
  const auto* from = find_socket(local, to);
  if (from == nullptr) return errc::unreachable;
  std::vector<char> datagram;
  append_frame(datagram, f);
  if (keyring_ != nullptr) keyring_->sign(receiver, datagram);
  if (datagram.size() > datagram_max) return errc::overloaded;

  // Try twice, because the first attempt may only report the pending ICMP error of an earlier
  // datagram. read_errors() handles that error.
  for (int attempt = 0; attempt < 2; ++attempt)
    if (::sendto(from->socket.get(), datagram.data(), datagram.size(), MSG_DONTWAIT | MSG_NOSIGNAL,
                 to.get(), to.size) >= 0)
      return errc::none;
  return errc::unreachable;
}

void datagram_transport::run() {
  // Watch the sockets in their order, and the stop event last.
  std::vector<pollfd> watched;
  for (const auto& each : sockets_) watched.push_back({each.socket.get(), POLLIN, 0});
  watched.push_back({stop_.get(), POLLIN, 0});
  auto timer_due = monotonic_now();
  for (;;) {
    // Sleep until a datagram arrives, the timer is due, or stop() is called.
    const auto delay = std::chrono::ceil<std::chrono::milliseconds>(
        std::max(timer_due - monotonic_now(), duration{0}));
    const int timeout_ms = handlers_.on_timer ? static_cast<int>(delay.count()) : -1;
    if (::poll(watched.data(), watched.size(), timeout_ms) < 0 && errno != EINTR) return;
    if (watched.back().revents != 0) return;

    for (std::size_t i = 0; i < sockets_.size(); ++i) {
      if ((watched[i].revents & POLLERR) != 0) read_errors(sockets_[i]);
      if (watched[i].revents != 0) receive(sockets_[i]);
    }

    if (const auto now = monotonic_now(); handlers_.on_timer && now >= timer_due)
      timer_due = now + handlers_.on_timer();
  }
}

void datagram_transport::receive(const bound_socket& bound) {
  alignas(8) std::array<std::byte, datagram_max> buffer;
  for (int i = 0; i < datagrams_per_poll_max; ++i) {
    resolved_address from;
    const auto received = ::recvfrom(bound.socket.get(), buffer.data(), buffer.size(), MSG_DONTWAIT,
                                     from.get(), &from.size);
    if (received < 0) return;
    const auto reason =
        deliver(bound.local, from, {buffer.data(), static_cast<std::size_t>(received)});
    if (reason && handlers_.on_dropped) handlers_.on_dropped(bound.local, from, *reason);
  }
}

/// Returns the reason why the datagram was dropped, which is the label of a metric, or nullopt.
std::optional<std::string_view> datagram_transport::deliver(std::size_t local,
                                                            const resolved_address& from,
                                                            std::span<const std::byte> datagram) {
  using authenticity = datagram_keyring::authenticity;
  // Authenticate before decoding, so that a stranger's bytes never reach the parser.
  const auto verified = keyring_ != nullptr ? keyring_->verify(datagram)
                                            : datagram_keyring::verified_datagram{
                                                  authenticity::authentic, {}, datagram};
  if (verified.authenticity == authenticity::replayed) return "replayed";
  if (verified.authenticity == authenticity::unauthenticated) return "unauthenticated";

  const auto f = read_datagram(verified.content);
  if (!f) return "malformed";
  // A node may sign only frames that name itself as the sender.
  if (keyring_ != nullptr && f->head().from.node != verified.sender) return "unauthenticated";
  handlers_.on_frame(local, from, *f);
  return std::nullopt;
}

void count_dropped_datagram(metrics& registry, std::string_view reason) {
  registry
      .make_counter("understudy_datagrams_dropped_total", "Datagrams that were not delivered",
                    {{"reason", std::string{reason}}})
      .add();
}

/// Drains the socket's queue of ICMP errors, each of which names the address that was sent to.
void datagram_transport::read_errors(const bound_socket& bound) {
  for (int i = 0; i < datagrams_per_poll_max; ++i) {
    resolved_address to;
    alignas(cmsghdr) std::array<char, 512> control;
    msghdr header{};
    header.msg_name = to.get();
    header.msg_namelen = to.size;
    header.msg_control = control.data();
    header.msg_controllen = control.size();
    if (::recvmsg(bound.socket.get(), &header, MSG_ERRQUEUE | MSG_DONTWAIT) < 0) return;
    to.size = header.msg_namelen;
    for (auto* each = CMSG_FIRSTHDR(&header); each != nullptr; each = CMSG_NXTHDR(&header, each))
      if (is_port_unreachable(*each) && handlers_.on_refused) handlers_.on_refused(bound.local, to);
  }
}

}  // namespace understudy
