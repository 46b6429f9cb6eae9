#pragma once
/// A non-blocking raw socket on one network interface. The socket sends arbitrary Ethernet frames
/// and receives ARP packets or IPv6 neighbour advertisements. Requires CAP_NET_RAW.

#include <understudy/error.hpp>

#include "runtime/core/transport/socket.hpp"
#include "runtime/live/addresses/neighbour_packets.hpp"

#include <optional>

namespace understudy {

class packet_socket {
 public:
  enum class family { arp, neighbour_discovery };
  static result<packet_socket> open(int interface, family kind);

  int descriptor() const { return socket_.get(); }
  /// Sends the Ethernet frame `frame`, or drops the frame if the socket is not ready. A drop is
  /// harmless because the announcements of virtual IP addresses are repeated.
  void send(const neighbour::packet& frame) const;
  /// Returns the next IP-to-MAC mapping that was received in an ARP packet or neighbour
  /// advertisement, or nullopt if none is pending. Skips other Ethernet frames.
  std::optional<neighbour::claim> next_claim() const;

 private:
  explicit packet_socket(owned_socket s) : socket_(std::move(s)) {}
  owned_socket socket_;
};

}  // namespace understudy
