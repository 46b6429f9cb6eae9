#include "runtime/core/transport/socket.hpp"

#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/transport/posix_error.hpp"

#include <netdb.h>

#include <algorithm>
#include <arpa/inet.h>
#include <cstring>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <system_error>
#include <unistd.h>

namespace understudy {

namespace {

/// The connections that may wait in the kernel for accept(). Many clients connect at once after a
/// failover or under overload, and each one that finds no room loses at least a second.
constexpr int backlog = 4096;

/// Tells the operator why `address`, the value of the key `label`, cannot be bound.
failure listen_error(const endpoint& address, const std::string& label, int error_number) {
  auto subject = label + " " + to_string(address);
  if (error_number == EADDRINUSE)
    return {errc::io_failed,
            subject + " is in use by another program; stop that program or choose another port"};
  if (error_number == EADDRNOTAVAIL)
    return {errc::io_failed, subject +
                                 " is not an address of this machine; choose a local address" +
                                 (label == "address" ? ", or set listen to one" : "")};
  return {errc::io_failed,
          "cannot listen on " + subject + ": " + std::generic_category().message(error_number)};
}

/// Enables TCP keepalive for the connections that `listener` accepts, which inherit the options.
/// The kernel then closes a connection four minutes after the client's machine has vanished.
void enable_keepalive(int listener) {
  set_socket_option(listener, SOL_SOCKET, SO_KEEPALIVE, 1);
  set_socket_option(listener, IPPROTO_TCP, TCP_KEEPIDLE, 120);  // Seconds until the first probe.
  set_socket_option(listener, IPPROTO_TCP, TCP_KEEPINTVL, 30);  // Seconds between two probes.
  set_socket_option(listener, IPPROTO_TCP, TCP_KEEPCNT, 4);
}

/// Opens `socket` and binds the socket to `address`. Returns 0 or an errno value.
int bind_one(owned_socket& socket, const resolved_address& address, bool stream) {
  const int type = stream ? SOCK_STREAM | SOCK_NONBLOCK : SOCK_DGRAM;
  socket = owned_socket{::socket(address.storage.ss_family, type | SOCK_CLOEXEC, 0)};
  if (!socket) return errno;

  // A socket on [::] must also serve IPv4, whatever the system's default is.
  const int descriptor = socket.get();
  if (address.storage.ss_family == AF_INET6)
    set_socket_option(descriptor, IPPROTO_IPV6, IPV6_V6ONLY, 0);

  if (stream) {
    enable_keepalive(descriptor);

    // A restarted node must get its port while old connections are in TIME_WAIT. For UDP, the
    // option would let several sockets share the port.
    const int on = 1;
    if (::setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0) return errno;
  }

  if (::bind(descriptor, address.get(), address.size) != 0) return errno;
  if (stream && ::listen(descriptor, backlog) != 0) return errno;
  return 0;
}

/// Returns true if the address belongs to another machine, or its IP version is disabled.
bool means_not_local(int bind_error) {
  return bind_error == EADDRNOTAVAIL || bind_error == EAFNOSUPPORT;
}

/// Binds a TCP socket if `stream` is true, or else a UDP socket, to each local address of the host.
result<std::vector<owned_socket>> bind_to(const endpoint& address, const std::string& label,
                                          bool stream) {
  auto resolved = resolve_host(address);
  if (!resolved) return unresolved_address(address, label, resolved.error());

  std::vector<owned_socket> sockets;
  int error = 0;
  for (auto& each : *resolved) {
    // With port 0, all sockets take the port that the kernel has chosen for the first one.
    if (!sockets.empty()) each = with_port(each, bound_port(sockets.front()));
    owned_socket socket;
    error = bind_one(socket, each, stream);

    // A name may also stand for addresses that this machine lacks. Those are skipped.
    if (error == 0)
      sockets.push_back(std::move(socket));
    else if (!means_not_local(error))
      return listen_error(address, label, error);
  }
  if (sockets.empty()) return listen_error(address, label, error);
  return sockets;
}

}  // namespace

owned_socket& owned_socket::operator=(owned_socket&& other) noexcept {
  // The destructor of `other` closes the previous descriptor.
  std::swap(descriptor_, other.descriptor_);
  return *this;
}

owned_socket::~owned_socket() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

bool operator==(const resolved_address& x, const resolved_address& y) {
  const auto first = unmapped(x).storage, second = unmapped(y).storage;
  if (first.ss_family != second.ss_family) return false;
  if (first.ss_family == AF_INET6) {
    const auto& a = reinterpret_cast<const sockaddr_in6&>(first);
    const auto& b = reinterpret_cast<const sockaddr_in6&>(second);
    return a.sin6_port == b.sin6_port &&
           std::memcmp(&a.sin6_addr, &b.sin6_addr, sizeof a.sin6_addr) == 0;
  }
  const auto& a = reinterpret_cast<const sockaddr_in&>(first);
  const auto& b = reinterpret_cast<const sockaddr_in&>(second);
  return a.sin_port == b.sin_port && a.sin_addr.s_addr == b.sin_addr.s_addr;
}

resolved_address with_port(resolved_address address, std::uint16_t port) {
  if (address.storage.ss_family == AF_INET6)
    reinterpret_cast<sockaddr_in6&>(address.storage).sin6_port = htons(port);
  else
    reinterpret_cast<sockaddr_in&>(address.storage).sin_port = htons(port);
  return address;
}

resolved_address unmapped(const resolved_address& address) {
  if (address.storage.ss_family != AF_INET6) return address;
  sockaddr_in6 v6{};
  std::memcpy(&v6, &address.storage, sizeof v6);
  if (!IN6_IS_ADDR_V4MAPPED(&v6.sin6_addr)) return address;

  // In ::ffff:10.0.0.1, the IPv4 address takes the last four bytes.
  sockaddr_in v4{};
  v4.sin_family = AF_INET;
  v4.sin_port = v6.sin6_port;
  std::memcpy(&v4.sin_addr, &v6.sin6_addr.s6_addr[12], sizeof v4.sin_addr);
  resolved_address converted{.size = sizeof v4};
  std::memcpy(&converted.storage, &v4, sizeof v4);
  return converted;
}

result<std::vector<resolved_address>> resolve_host(const endpoint& address) {
  // Without a socket type, the resolver would return each address once for each type.
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  const auto error =
      ::getaddrinfo(address.host.c_str(), std::to_string(address.port).c_str(), &hints, &found);
  if (error != 0) return failure{errc::unreachable, ::gai_strerror(error)};

  const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> owner{found, ::freeaddrinfo};
  std::vector<resolved_address> addresses;
  for (const auto* each = found; each != nullptr; each = each->ai_next) {
    resolved_address next{.size = each->ai_addrlen};
    std::memcpy(&next.storage, each->ai_addr, next.size);
    if (std::ranges::find(addresses, next) == addresses.end()) addresses.push_back(unmapped(next));
  }
  return addresses;
}

failure unresolved_address(const endpoint& address, const std::string& label,
                           const failure& cause) {
  return {errc::invalid_config,
          label + " " + to_string(address) + " cannot be resolved: " + cause.text};
}

bool is_local_address(const resolved_address& address) {
  // A UDP socket on any port tests the address without accepting a connection.
  owned_socket socket;
  return !means_not_local(bind_one(socket, with_port(address, 0), /*stream=*/false));
}

result<std::vector<owned_socket>> listen_on_all(const endpoint& address, const std::string& label) {
  return bind_to(address, label, /*stream=*/true);
}

result<std::vector<owned_socket>> bind_datagrams(const endpoint& address,
                                                 const std::string& label) {
  return bind_to(address, label, /*stream=*/false);
}

void set_socket_option(int descriptor, int level, int option, int value) {
  (void)::setsockopt(descriptor, level, option, &value, sizeof value);
}

void reset_at_close(int descriptor) {
  const linger no_linger{1, 0};
  (void)::setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &no_linger, sizeof no_linger);
}

bool is_readable_within(std::chrono::milliseconds limit, int descriptor, int other) {
  pollfd watched[2] = {{descriptor, POLLIN, 0}, {other, POLLIN, 0}};
  const auto deadline = std::chrono::steady_clock::now() + limit;

  // After an interruption by a signal, wait only for the rest of the time.
  const auto wait = [&] {
    const auto rest =
        std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
    const int timeout_ms = limit.count() < 0 ? -1 : std::max(static_cast<int>(rest.count()), 0);
    return ::poll(watched, std::size(watched), timeout_ms);
  };
  return retry_interrupted(wait) > 0;
}

bool send_without_waiting(int descriptor, std::string_view bytes) {
  if (bytes.empty()) return true;
  const auto sent = ::send(descriptor, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  return sent == std::ssize(bytes);
}

std::uint16_t bound_port(const owned_socket& s) {
  sockaddr_storage socket_address{};
  socklen_t size = sizeof socket_address;
  if (::getsockname(s.get(), reinterpret_cast<sockaddr*>(&socket_address), &size) != 0) return 0;
  if (socket_address.ss_family == AF_INET6)
    return ntohs(reinterpret_cast<sockaddr_in6&>(socket_address).sin6_port);
  return ntohs(reinterpret_cast<sockaddr_in&>(socket_address).sin_port);
}

std::string peer_address_text(int descriptor) {
  sockaddr_storage socket_address{};
  socklen_t size = sizeof socket_address;

  // Unlike getpeername(), SO_PEERNAME still works after a reset. But it needs the exact size of the
  // address, which the local address reveals.
  if (::getsockname(descriptor, reinterpret_cast<sockaddr*>(&socket_address), &size) != 0 ||
      ::getsockopt(descriptor, SOL_SOCKET, SO_PEERNAME, &socket_address, &size) != 0)
    return "unknown";
  return address_text(socket_address);
}

std::string address_text(const sockaddr_storage& socket_address) {
  const auto address = unmapped({socket_address});
  char host[64];
  char port[16];
  if (::getnameinfo(address.get(), address.size, host, sizeof host, port, sizeof port,
                    NI_NUMERICHOST | NI_NUMERICSERV) != 0)
    return "unknown";
  const bool is_v6 = address.storage.ss_family == AF_INET6;
  return (is_v6 ? "[" + std::string{host} + "]" : std::string{host}) + ":" + port;
}

}  // namespace understudy
