#pragma once
/// Sends and receives frames (serialized messages) as UDP datagrams. Every datagram between two
/// nodes passes through this class: the frames of datagram_network and the busy heartbeats.
///
/// A datagram holds exactly one frame, preceded by the frame's size and checksum
/// (messages/wire.hpp). The transport owns one socket per local address, and one thread that runs
/// all callbacks. The thread never waits for the event loop. The transport does not know the peers,
/// so the owner must check the sender of each frame.
///
/// With a keyring, the transport signs each datagram, and decodes only authentic datagrams. The
/// sender that a delivered frame names is then the node that signed the datagram.

#include <understudy/config.hpp>

#include "messages/wire.hpp"
#include "runtime/core/transport/socket.hpp"
#include "runtime/ports/clock.hpp"

#include <functional>
#include <optional>
#include <thread>
#include <vector>

namespace understudy {

class datagram_keyring;
class metrics;

/// Increases the metric understudy_datagrams_dropped_total.
void count_dropped_datagram(metrics& registry, std::string_view reason);

class datagram_transport {
 public:
  /// The size limit of a datagram in bytes, which avoids IP fragmentation on Ethernet.
  static constexpr std::size_t datagram_max = 1400;

  /// The callbacks of the transport's thread. `local` counts the calls of bind() from 0. All
  /// callbacks except `on_frame` may be empty.
  struct callbacks {
    std::function<void(std::size_t local, const resolved_address& from, const frame&)> on_frame;
    /// Reports a dropped datagram. The reason is "malformed", "unauthenticated" or "replayed".
    std::function<void(std::size_t local, const resolved_address& from, std::string_view reason)>
        on_dropped = {};
    /// Reports the ICMP error "port unreachable" for an earlier datagram. The error shows that the
    /// machine at `to` is up, but that no process has opened the port.
    std::function<void(std::size_t local, const resolved_address& to)> on_refused = {};
    /// Runs when the thread starts, and returns the delay until the callback runs again.
    std::function<duration()> on_timer = {};
  };

  ~datagram_transport() { stop(); }

  /// Adds a local endpoint, with one socket for each of its IP addresses. Must not be called after
  /// start(). On failure, the error names the address.
  status bind(const endpoint& local);
  /// Authenticates all datagrams with `keyring`, which must outlive the thread. Must not be called
  /// after start() or send().
  void authenticate_with(datagram_keyring& keyring) { keyring_ = &keyring; }
  /// Returns true if the local endpoint number `local` has a socket for the IP version of `to`.
  bool can_send(std::size_t local, const resolved_address& to) const {
    return find_socket(local, to) != nullptr;
  }
  /// Starts the thread. Requires a successful call of bind().
  void start(callbacks handlers);
  /// Stops the thread, if the thread is running, and destroys the callbacks.
  void stop();

  /// Sends `f` to the node `receiver` at `to`, without blocking. Thread-safe.
  /// @returns errc::overloaded if the datagram would exceed `datagram_max`, and errc::unreachable
  /// if the kernel does not accept the datagram.
  errc send(std::size_t local, node_id receiver, const resolved_address& to, const frame& f) const;

 private:
  struct bound_socket {
    owned_socket socket;
    std::size_t local;  ///< The number of the local endpoint.
    bool serves_ipv4;
    bool serves_ipv6;
  };

  const bound_socket* find_socket(std::size_t local, const resolved_address& to) const;
  void run();
  void receive(const bound_socket& bound);
  std::optional<std::string_view> deliver(std::size_t local, const resolved_address& from,
                                          std::span<const std::byte> datagram);
  void read_errors(const bound_socket& bound);

  std::vector<bound_socket> sockets_;
  owned_socket stop_;  ///< An eventfd that becomes readable when the thread must exit.
  datagram_keyring* keyring_ = nullptr;
  callbacks handlers_;
  std::thread thread_;
};

}  // namespace understudy
