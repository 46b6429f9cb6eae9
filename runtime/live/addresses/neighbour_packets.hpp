#pragma once
/// Builds and parses the Ethernet frames that map IP addresses to MAC addresses: ARP for IPv4 and
/// neighbour discovery for IPv6. The module performs no I/O.
///
/// Sources: RFC 826 (ARP), RFC 5227 (probes and announcements), RFC 4861 section 7.2.6 (unsolicited
/// advertisements), RFC 4862 section 5.4 (duplicate address detection).

#include "runtime/ports/vip_manager.hpp"

#include <optional>
#include <span>
#include <vector>

namespace understudy::neighbour {

using packet = std::vector<unsigned char>;

/// Returns the frames that announce `address` at `local_mac`: a gratuitous ARP request and reply
/// for IPv4, because neighbours differ in which form they accept, or an unsolicited neighbour
/// advertisement for IPv6.
std::vector<packet> make_announcements(const hardware_address& local_mac, const ip_prefix& address);
/// Returns a probe that checks whether another host uses `address`, without claiming the address.
packet make_probe(const hardware_address& local_mac, const ip_prefix& address);

/// A host's statement that `address` is reachable at `mac`.
struct claim {
  ip_prefix address;  ///< A host address, with prefix length 32 or 128.
  hardware_address mac{};
};
/// Returns the IP-to-MAC mapping that an Ethernet frame asserts, if the frame is an ARP reply,
/// request or announcement, or an IPv6 neighbour advertisement. Returns nullopt for ARP probes,
/// other frames and malformed frames.
std::optional<claim> read_claim(std::span<const unsigned char> frame);

}  // namespace understudy::neighbour
