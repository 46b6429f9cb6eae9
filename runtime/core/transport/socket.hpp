#pragma once
/// Helpers for TCP and UDP sockets. All sockets are close-on-exec. Only the TCP sockets are
/// non-blocking, so that they never stall the event loop. The UDP sockets are blocking.

#include <understudy/config.hpp>
#include <understudy/error.hpp>

#include <chrono>
#include <memory>
#include <string>
#include <sys/socket.h>
#include <utility>
#include <vector>

namespace understudy {

/// Owns a file descriptor and closes the descriptor on destruction.
class owned_socket {
 public:
  owned_socket() = default;
  /// Takes ownership of `descriptor`. A negative value means no socket.
  explicit owned_socket(int descriptor) : descriptor_(descriptor) {}
  /// Takes the descriptor of `other`, which becomes empty.
  owned_socket(owned_socket&& other) noexcept : descriptor_(std::exchange(other.descriptor_, -1)) {}
  /// Swaps the two descriptors. The previous descriptor of this object thus stays open until
  /// `other` is destroyed, and `other` need not become empty.
  owned_socket& operator=(owned_socket&& other) noexcept;
  ~owned_socket();

  /// Returns the descriptor, or -1 if there is none. This object keeps the ownership.
  int get() const { return descriptor_; }
  /// Returns the descriptor, or -1 if there is none. The caller must close the descriptor.
  int release() { return std::exchange(descriptor_, -1); }
  /// Returns true if this object owns a descriptor.
  explicit operator bool() const { return descriptor_ >= 0; }

 private:
  int descriptor_ = -1;
};

/// An IPv4 or IPv6 address with a port, in the form that the socket system calls use.
struct resolved_address {
  sockaddr_storage storage{};  ///< The address, starting with the address family.
  /// The number of used bytes in `storage`. The default lets a system call fill in any address.
  socklen_t size = sizeof storage;

  /// Returns `storage` as the argument of a system call that writes an address.
  sockaddr* get() { return reinterpret_cast<sockaddr*>(&storage); }
  /// Returns `storage` as the argument of a system call that reads an address.
  const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
};

/// Returns true if `x` and `y` have the same IP address and port. An IPv4-mapped IPv6 address
/// equals the IPv4 address.
bool operator==(const resolved_address& x, const resolved_address& y);
/// Returns the IP address of `address` with the port `port`.
resolved_address with_port(resolved_address address, std::uint16_t port);
/// Converts an IPv4-mapped address, under which a socket on [::] sees an IPv4 peer, to the IPv4
/// address. Returns any other address unchanged.
resolved_address unmapped(const resolved_address& address);

/// Returns the distinct IP addresses of a host, at least one. Blocks while a host name is looked
/// up. The error text is the resolver's reason, and does not repeat the host.
result<std::vector<resolved_address>> resolve_host(const endpoint& address);
/// Adds the address and its `label` to an error of resolve_host(), as in "admin host.example:8101
/// cannot be resolved: ...".
failure unresolved_address(const endpoint& address, const std::string& label, const failure& cause);
/// Returns false if no socket can be bound to the IP address, because the address belongs to
/// another machine or because its IP version is disabled.
bool is_local_address(const resolved_address& address);

/// Opens a listening TCP socket for each IP address of the host that belongs to this machine, at
/// least one. Blocks if the host name must be resolved. Error messages refer to the address by
/// `label`, as in "address 127.0.0.1:7101 is in use ...". With port 0, the kernel chooses one port
/// for all sockets. A socket on [::] also accepts IPv4 clients.
result<std::vector<owned_socket>> listen_on_all(const endpoint& address, const std::string& label);

/// Opens blocking UDP sockets that are bound to `address`. Otherwise behaves like listen_on_all().
result<std::vector<owned_socket>> bind_datagrams(const endpoint& address, const std::string& label);

/// Sets an option that the socket can do without, and so ignores a failure.
void set_socket_option(int descriptor, int level, int option, int value);
/// Makes close() drop the unsent bytes and send a reset, which leaves no connection in TIME_WAIT.
void reset_at_close(int descriptor);

/// Blocks until `descriptor` or `other` is readable, and returns false if that takes longer than
/// `limit`. A negative limit means none, and a negative descriptor is never readable.
bool is_readable_within(std::chrono::milliseconds limit, int descriptor, int other = -1);

/// Sends a few bytes on a connected socket whose buffer is known to have room. Returns false if the
/// socket did not accept all bytes.
bool send_without_waiting(int descriptor, std::string_view bytes);

/// Returns the socket's local port, or 0 if the socket is not bound.
std::uint16_t bound_port(const owned_socket& s);

/// Returns the remote address of a socket, such as "127.0.0.1:41234", or "unknown" if the socket
/// has never been connected.
std::string peer_address_text(int descriptor);
/// Formats a socket address as "127.0.0.1:80" or "[::1]:80". An IPv4-mapped address appears as the
/// IPv4 address.
std::string address_text(const sockaddr_storage& socket_address);

}  // namespace understudy
