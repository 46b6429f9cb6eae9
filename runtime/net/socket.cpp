#include "runtime/net/socket.hpp"

#include <netdb.h>

#include <arpa/inet.h>
#include <cstring>
#include <netinet/in.h>
#include <sys/socket.h>
#include <system_error>
#include <unistd.h>

namespace understudy {

namespace {

constexpr int backlog = 256;

failure listen_error(const endpoint& address, const std::string& label, int error_number) {
  auto subject = label + " " + to_string(address);
  if (error_number == EADDRINUSE)
    return {errc::io_failed,
            subject + " is in use by another program; stop that program or choose another port"};
  if (error_number == EADDRNOTAVAIL)
    return {errc::io_failed,
            subject + " is not an address of this machine; choose a local address"};
  return {errc::io_failed,
          "cannot listen on " + subject + ": " + std::generic_category().message(error_number)};
}

result<owned_socket> bind_to(const endpoint& address, const std::string& label, bool stream) {
  auto resolved = resolve_address(address, label);
  if (!resolved) return resolved.error();
  const int type = stream ? SOCK_STREAM | SOCK_NONBLOCK : SOCK_DGRAM;
  owned_socket s{::socket(resolved->storage.ss_family, type | SOCK_CLOEXEC, 0)};
  int on = 1;
  // Set SO_REUSEADDR only for TCP. For UDP, the option would let several sockets share the port.
  if (!s || (stream && ::setsockopt(s.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0) ||
      ::bind(s.get(), resolved->get(), resolved->size) != 0 ||
      (stream && ::listen(s.get(), backlog) != 0))
    return listen_error(address, label, errno);
  return s;
}

}  // namespace

owned_socket& owned_socket::operator=(owned_socket&& other) noexcept {
  std::swap(descriptor_, other.descriptor_);
  return *this;
}

owned_socket::~owned_socket() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

result<resolved_address> resolve_address(const endpoint& address, const std::string& label) {
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  addrinfo* found = nullptr;
  auto error =
      ::getaddrinfo(address.host.c_str(), std::to_string(address.port).c_str(), &hints, &found);
  if (error != 0)
    return failure{errc::invalid_config, label + " " + to_string(address) +
                                             " cannot be resolved: " + ::gai_strerror(error)};
  std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> addresses{found, ::freeaddrinfo};
  resolved_address first;
  first.size = addresses->ai_addrlen;
  std::memcpy(&first.storage, addresses->ai_addr, first.size);
  return first;
}

result<owned_socket> listen_on(const endpoint& address, const std::string& label) {
  return bind_to(address, label, /*stream=*/true);
}

result<owned_socket> bind_datagrams(const endpoint& address, const std::string& label) {
  return bind_to(address, label, /*stream=*/false);
}

bool send_without_waiting(int descriptor, std::string_view bytes) {
  return bytes.empty() || ::send(descriptor, bytes.data(), bytes.size(),
                                 MSG_DONTWAIT | MSG_NOSIGNAL) == static_cast<ssize_t>(bytes.size());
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
  if (::getpeername(descriptor, reinterpret_cast<sockaddr*>(&socket_address), &size) != 0)
    return "unknown";
  return address_text(socket_address);
}

std::string address_text(const sockaddr_storage& socket_address) {
  char host[64];
  char port[16];
  if (::getnameinfo(reinterpret_cast<const sockaddr*>(&socket_address), sizeof socket_address, host,
                    sizeof host, port, sizeof port, NI_NUMERICHOST | NI_NUMERICSERV) != 0)
    return "unknown";
  return std::string{host} + ":" + port;
}

}  // namespace understudy
