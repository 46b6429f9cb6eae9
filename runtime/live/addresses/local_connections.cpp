#include "runtime/live/addresses/local_connections.hpp"

#include "runtime/core/transport/socket.hpp"
#include "runtime/live/posix/live_clock.hpp"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>

namespace understudy {

namespace {

ip_prefix ip_address_of(const resolved_address& socket_address) {
  ip_prefix ip{.v6 = socket_address.storage.ss_family == AF_INET6};
  if (ip.v6)
    std::memcpy(ip.bytes.data(),
                &reinterpret_cast<const sockaddr_in6*>(socket_address.get())->sin6_addr, 16);
  else
    std::memcpy(ip.bytes.data(),
                &reinterpret_cast<const sockaddr_in*>(socket_address.get())->sin_addr, 4);
  return ip;
}

/// Returns true if `descriptor` is a TCP connection that can still send, from one of `addresses`.
bool is_connection_at(int descriptor, const std::vector<ip_prefix>& addresses) {
  // The call fails for anything but a TCP socket.
  tcp_info info{};
  socklen_t size = sizeof info;
  if (::getsockopt(descriptor, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return false;
  if (info.tcpi_state != TCP_ESTABLISHED && info.tcpi_state != TCP_CLOSE_WAIT) return false;

  resolved_address local;
  if (::getsockname(descriptor, local.get(), &local.size) != 0) return false;
  const auto ip = ip_address_of(unmapped(local));
  return std::ranges::any_of(addresses,
                             [&](const auto& each) { return is_same_address(each, ip); });
}

void reset_connection(int descriptor) {
  // Without this option, the kernel sends nothing from an address that it no longer has.
  set_socket_option(descriptor, SOL_IP, IP_TRANSPARENT, 1);

  // Connecting to AF_UNSPEC aborts the connection with a reset, and keeps the descriptor open.
  const sockaddr disconnect{.sa_family = AF_UNSPEC, .sa_data = {}};
  if (::connect(descriptor, &disconnect, sizeof disconnect) != 0)
    (void)::shutdown(descriptor, SHUT_RDWR);
}

/// A FIN lets the owner read the input that has arrived. But it would wait behind unsent output
/// until the address is gone, so a slow reader gets a reset.
void end_connection(int descriptor) {
  int unsent_bytes = 0;
  (void)::ioctl(descriptor, SIOCOUTQNSD, &unsent_bytes);
  if (unsent_bytes > 0)
    reset_connection(descriptor);
  else
    (void)::shutdown(descriptor, SHUT_RDWR);
}

/// Calls `visit` for each of the process's connections at `addresses`, until `deadline`.
void for_each_connection_at(const std::vector<ip_prefix>& addresses, time_point deadline,
                            void (*visit)(int descriptor)) {
  std::error_code error;
  for (std::filesystem::directory_iterator entry{"/proc/self/fd", error}, end;
       entry != end && monotonic_now() < deadline; entry.increment(error)) {
    const int descriptor = std::atoi(entry->path().filename().c_str());
    if (!is_connection_at(descriptor, addresses)) continue;

    // The owner may close the descriptor at any time, and another connection may get its number.
    // So duplicate the descriptor, and check again.
    const owned_socket pinned{::fcntl(descriptor, F_DUPFD_CLOEXEC, 0)};
    if (is_connection_at(pinned.get(), addresses)) visit(pinned.get());
  }
}

}  // namespace

void end_connections_at(const std::vector<ip_prefix>& addresses, time_point deadline) {
  for_each_connection_at(addresses, deadline, end_connection);
}

void reset_connections_at(const std::vector<ip_prefix>& addresses) {
  for_each_connection_at(addresses, time_point::max(), reset_connection);
}

}  // namespace understudy
