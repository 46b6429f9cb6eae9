#pragma once
/// Whole Ethernet frames on one interface: sends any, receives those that say who has an address.
/// Never blocks. Needs CAP_NET_RAW.

#include <understudy/error.hpp>

#include "runtime/live/addresses/neighbour_packets.hpp"
#include "runtime/net/socket.hpp"

#include <optional>

namespace understudy {

class packet_socket {
 public:
  enum class family { arp, neighbour_discovery };
  static result<packet_socket> open(int interface, family kind);

  int descriptor() const { return socket_.get(); }
  /// A frame that cannot be sent now is dropped: announcements are repeated anyway.
  void send(const neighbour::packet& frame) const;
  /// The next claim that has arrived; nothing when there is none. Other frames are skipped.
  std::optional<neighbour::claim> next_claim() const;

 private:
  explicit packet_socket(owned_socket s) : socket_(std::move(s)) {}
  owned_socket socket_;
};

}  // namespace understudy
