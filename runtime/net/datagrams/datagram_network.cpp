#include "runtime/net/datagrams/datagram_network.hpp"

#include <understudy/actor.hpp>

#include "messages/wire.hpp"
#include "runtime/live/posix_error.hpp"
#include "runtime/net/links/link_hello.hpp"

#include <netdb.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <linux/errqueue.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/uio.h>
#include <unistd.h>

#include "messages/link.capnp.h"

namespace understudy {

namespace {

/// The maximum number of datagrams that one poll iteration reads from a path, so that one path
/// cannot starve the other paths.
constexpr int datagrams_per_poll_max = 64;
constexpr std::chrono::seconds hello_interval{1};

struct resolved_address {
  sockaddr_storage socket_address{};
  socklen_t size = 0;
};

result<resolved_address> resolve(const endpoint& address) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_DGRAM;
  addrinfo* found = nullptr;
  const auto error =
      ::getaddrinfo(address.host.c_str(), std::to_string(address.port).c_str(), &hints, &found);
  if (error != 0)
    return failure{errc::invalid_config,
                   to_string(address) + " cannot be resolved: " + ::gai_strerror(error)};
  const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> addresses{found, ::freeaddrinfo};
  resolved_address result_address;
  result_address.size = addresses->ai_addrlen;
  std::memcpy(&result_address.socket_address, addresses->ai_addr, result_address.size);
  return result_address;
}

bool is_same_socket_address(const sockaddr_storage& x, const sockaddr_storage& y) {
  if (x.ss_family != y.ss_family) return false;
  if (x.ss_family == AF_INET6) {
    const auto& a = reinterpret_cast<const sockaddr_in6&>(x);
    const auto& b = reinterpret_cast<const sockaddr_in6&>(y);
    return a.sin6_port == b.sin6_port &&
           std::memcmp(&a.sin6_addr, &b.sin6_addr, sizeof a.sin6_addr) == 0;
  }
  const auto& a = reinterpret_cast<const sockaddr_in&>(x);
  const auto& b = reinterpret_cast<const sockaddr_in&>(y);
  return a.sin_port == b.sin_port && a.sin_addr.s_addr == b.sin_addr.s_addr;
}

}  // namespace

result<std::shared_ptr<datagram_network>> datagram_network::open(
    const std::vector<datagram_path>& paths) {
  std::shared_ptr<datagram_network> created{new datagram_network};
  for (const auto& each : paths)
    if (auto added = created->add(each); !added) return added.error();
  created->wakeup_ = owned_socket{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  if (!created->wakeup_) return posix_failure("create", "an eventfd", errno);
  return created;
}

status datagram_network::add(const datagram_path& from) {
  auto local = resolve(from.local);
  if (!local) return local.error();
  path new_path;
  new_path.local = from.local;
  new_path.socket = owned_socket{
      ::socket((*local).socket_address.ss_family, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  const int on = 1;
  const bool v6 = (*local).socket_address.ss_family == AF_INET6;
  if (!new_path.socket ||
      ::setsockopt(new_path.socket.get(), v6 ? IPPROTO_IPV6 : IPPROTO_IP,
                   v6 ? IPV6_RECVERR : IP_RECVERR, &on, sizeof on) != 0 ||
      ::bind(new_path.socket.get(), reinterpret_cast<const sockaddr*>(&(*local).socket_address),
             (*local).size) != 0)
    return failure{errc::io_failed, "cannot receive heartbeats on " + to_string(from.local) +
                                        "/udp: " + std::string{std::strerror(errno)} +
                                        "; configure an address of this machine and a free port"};
  for (const auto& [node, address] : from.peers) {
    auto found = resolve(address);
    if (!found) return found.error();
    new_path.peers[node] = {(*found).socket_address, (*found).size, address};
  }
  paths_.push_back(std::move(new_path));
  return done{};
}

datagram_network::~datagram_network() {
  stop();
}

void datagram_network::start(const node_ptr& node, refused_callback on_refused) {
  node_ = node;
  on_refused_ = std::move(on_refused);
  thread_ = std::thread{[this] { run(); }};
}

void datagram_network::stop() {
  if (!thread_.joinable()) return;
  const std::uint64_t one = 1;
  [[maybe_unused]] const auto written = ::write(wakeup_.get(), &one, sizeof one);
  thread_.join();
  node_.reset();
  on_refused_ = {};
}

errc datagram_network::send(node_id to, const frame& f) {
  if (wire_header(f).size() + f.payload().size() > datagram_max) return errc::overloaded;
  auto outcome = errc::unreachable;
  for (auto& path : paths_) {
    const auto it = path.peers.find(to);
    if (it == path.peers.end()) continue;
    send_hello(path, to, it->second);
    if (send_over(path, it->second, f)) outcome = errc::none;
  }
  return outcome;
}

void datagram_network::send_hello(const path& route, node_id to, target& destination) {
  if (!node_) return;
  const auto now = node_->ports.clock->now();
  {
    std::lock_guard lock{hello_mutex_};
    if (destination.hello_sent_at && now - *destination.hello_sent_at < hello_interval) return;
    destination.hello_sent_at = now;
  }
  (void)send_over(route, destination, make_hello(*node_, route.local, node_->name_of(to)));
}

bool datagram_network::send_over(const path& route, const target& destination, const frame& f) {
  auto header = wire_header(f);
  const auto payload = f.payload();
  std::array<iovec, 2> parts{
      {{header.data(), header.size()}, {const_cast<std::byte*>(payload.data()), payload.size()}}};
  msghdr message{};
  message.msg_name = const_cast<sockaddr_storage*>(&destination.socket_address);
  message.msg_namelen = destination.size;
  message.msg_iov = parts.data();
  message.msg_iovlen = parts.size();
  // Try twice, because the first sendmsg() may only report the pending ICMP error of an earlier
  // datagram. The receiver thread handles that error.
  for (int attempt = 0; attempt < 2; ++attempt)
    if (::sendmsg(route.socket.get(), &message, MSG_DONTWAIT | MSG_NOSIGNAL) >= 0) return true;
  return false;
}

void datagram_network::run() {
  std::vector<pollfd> watched{{wakeup_.get(), POLLIN, 0}};
  for (const auto& path : paths_) watched.push_back({path.socket.get(), POLLIN, 0});
  for (;;) {
    if (::poll(watched.data(), watched.size(), -1) < 0 && errno != EINTR) return;
    if (watched.front().revents != 0) return;
    for (std::size_t i = 0; i < paths_.size(); ++i) {
      const auto ready = watched[i + 1].revents;
      if ((ready & POLLERR) != 0) read_errors(paths_[i]);
      if ((ready & POLLIN) != 0) receive(paths_[i]);
    }
  }
}

void datagram_network::receive(path& from) {
  alignas(8) std::array<std::byte, datagram_max> buffer;
  for (int i = 0; i < datagrams_per_poll_max; ++i) {
    sockaddr_storage source{};
    socklen_t size = sizeof source;
    const auto received = ::recvfrom(from.socket.get(), buffer.data(), buffer.size(), MSG_DONTWAIT,
                                     reinterpret_cast<sockaddr*>(&source), &size);
    if (received < 0) return;
    deliver(from, {buffer.data(), static_cast<std::size_t>(received)}, source);
  }
}

void datagram_network::deliver(path& from, std::span<const std::byte> datagram,
                               const sockaddr_storage& source) {
  const auto sender = sender_of(from, source);
  const auto drop = [this](std::string_view reason) {
    node_->metrics
        ->make_counter("understudy_datagrams_dropped_total", "Datagrams that were not delivered",
                       {{"reason", std::string{reason}}})
        .add();
  };
  const auto parsed = read_datagram(datagram);
  if (!parsed) return drop("malformed");
  const auto& f = *parsed;
  const bool is_hello = f.type() == capnp::typeId<message::Hello>() && f.head().to.is_none();
  if (sender.is_none()) {
    if (is_hello) on_hello_from_unknown_address(f, from, source);
    return drop("unknown_sender");
  }
  if (f.head().from.node != sender) return drop("wrong_sender");
  auto& origin = from.peers.at(sender);
  if (is_hello) return on_hello(f, sender, origin);
  if (origin.is_foreign) return drop("foreign_node");
  if (!node_->registry->deliver(f)) report_dropped(*node_, f, "no_actor");
}

void datagram_network::on_hello(const frame& hello, node_id source, target& from) {
  auto handshake = read_hello(hello);
  if (!handshake) return;
  handshake->address.clear();  // The datagram's source address has already been verified.
  const auto rejection = check_hello(*node_, *handshake, "", &from.address);
  const bool already_logged = std::exchange(from.is_foreign, !rejection.reason.empty());
  if (from.is_foreign)
    report_foreign_node(source, to_string(from.address), rejection.reason, !already_logged);
}

/// Reports a Hello from an unconfigured address. The sender is either a node of another cluster
/// whose configuration contains this node's address, or a peer that has moved.
void datagram_network::on_hello_from_unknown_address(const frame& hello, path& route,
                                                     const sockaddr_storage& source) {
  const auto handshake = read_hello(hello);
  const auto it = route.peers.find(hello.head().from.node);
  if (!handshake || it == route.peers.end()) return;
  const bool already_logged = std::exchange(it->second.wrong_address_logged, true);
  report_foreign_node(it->first, address_text(source),
                      "the sender claims to be node '" + handshake->node + "', whose address is " +
                          to_string(it->second.address) + " in the configuration file",
                      !already_logged);
}

void datagram_network::report_foreign_node(node_id node, const std::string& from,
                                           const std::string& reason, bool should_log) {
  node_->identity->record_foreign_node(node, reason, node_->ports.clock->now());
  if (should_log)
    node_->ports.log->write(severity::event,
                            node_->name + " ignores datagrams from " + from + ": " + reason);
}

node_id datagram_network::sender_of(const path& from, const sockaddr_storage& source) {
  for (const auto& [node, target] : from.peers)
    if (is_same_socket_address(target.socket_address, source)) return node;
  return {};
}

void datagram_network::read_errors(const path& from) {
  for (int i = 0; i < datagrams_per_poll_max; ++i) {
    sockaddr_storage to{};
    std::array<char, 512> control;
    msghdr message{};
    message.msg_name = &to;
    message.msg_namelen = sizeof to;
    message.msg_control = control.data();
    message.msg_controllen = control.size();
    if (::recvmsg(from.socket.get(), &message, MSG_ERRQUEUE | MSG_DONTWAIT) < 0) return;
    for (auto* control_message = CMSG_FIRSTHDR(&message); control_message != nullptr;
         control_message = CMSG_NXTHDR(&message, control_message)) {
      const bool error =
          (control_message->cmsg_level == IPPROTO_IP && control_message->cmsg_type == IP_RECVERR) ||
          (control_message->cmsg_level == IPPROTO_IPV6 &&
           control_message->cmsg_type == IPV6_RECVERR);
      if (!error) continue;
      sock_extended_err extended_error{};
      std::memcpy(&extended_error, CMSG_DATA(control_message), sizeof extended_error);
      // Report only "port unreachable" errors, which come from the peer's machine. An unroutable
      // peer is detected by the heartbeat timeout instead.
      if (extended_error.ee_errno != ECONNREFUSED || extended_error.ee_origin == SO_EE_ORIGIN_LOCAL)
        continue;
      const auto node = sender_of(from, to);
      if (!node.is_none() && on_refused_) on_refused_(node);
    }
  }
}

}  // namespace understudy
