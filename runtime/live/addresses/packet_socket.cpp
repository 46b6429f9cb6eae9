#include "runtime/live/addresses/packet_socket.hpp"

#include "runtime/core/transport/posix_error.hpp"

#include <arpa/inet.h>
#include <cerrno>
#include <linux/filter.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <sys/socket.h>

namespace understudy {

namespace {

failure socket_failure(const char* action) {
  const int error = errno;
  if (error == EPERM)
    return {errc::io_failed,
            "raw packets need CAP_NET_RAW: run the program as root, or set AmbientCapabilities in "
            "its systemd unit"};
  return posix_failure(action, "a packet socket", error);
}

/// Attaches a BPF filter that passes only IPv6 neighbour advertisements.
bool attach_advertisement_filter(int descriptor) {
  constexpr unsigned next_header_offset = 20;
  constexpr unsigned icmp_type_offset = 54;
  constexpr unsigned icmpv6_protocol = 58;
  constexpr unsigned advertisement_type = 136;

  // A jump gives the number of instructions to skip if the value is equal, and if it is not.
  sock_filter program[] = {
      BPF_STMT(BPF_LD | BPF_B | BPF_ABS, next_header_offset),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, icmpv6_protocol, 0, 3),
      BPF_STMT(BPF_LD | BPF_B | BPF_ABS, icmp_type_offset),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, advertisement_type, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, 256),  // Pass the first 256 bytes.
      BPF_STMT(BPF_RET | BPF_K, 0),    // Drop the frame.
  };
  const sock_fprog filter{sizeof program / sizeof *program, program};
  return ::setsockopt(descriptor, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) == 0;
}

}  // namespace

result<packet_socket> packet_socket::open(int interface, family kind) {
  const auto protocol = kind == family::arp ? ETH_P_ARP : ETH_P_IPV6;
  // With protocol 0, the socket receives no packets until the filter is attached and the socket is
  // bound to the interface.
  owned_socket s{::socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  if (!s) return socket_failure("open");
  if (kind == family::neighbour_discovery && !attach_advertisement_filter(s.get()))
    return socket_failure("attach a filter to");

  sockaddr_ll address{};
  address.sll_family = AF_PACKET;
  address.sll_protocol = htons(static_cast<std::uint16_t>(protocol));
  address.sll_ifindex = interface;
  if (::bind(s.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
    return socket_failure("bind");
  return packet_socket{std::move(s)};
}

void packet_socket::send(const neighbour::packet& frame) const {
  (void)retry_interrupted(
      [&] { return ::send(socket_.get(), frame.data(), frame.size(), MSG_DONTWAIT); });
}

std::optional<neighbour::claim> packet_socket::next_claim() const {
  std::array<unsigned char, 256> frame;
  for (;;) {
    const auto size = retry_interrupted(
        [&] { return ::recv(socket_.get(), frame.data(), frame.size(), MSG_DONTWAIT); });
    if (size < 0) return std::nullopt;
    if (auto claim = neighbour::read_claim({frame.data(), static_cast<std::size_t>(size)}))
      return claim;
  }
}

}  // namespace understudy
