#include "runtime/live/addresses/neighbour_packets.hpp"

#include <algorithm>
#include <cstdint>

namespace understudy::neighbour {

namespace {

// The sizes of the headers and addresses.
constexpr std::size_t ethernet_bytes = 14;
constexpr std::size_t arp_bytes = 28;
constexpr std::size_t ipv6_bytes = 40;
/// The size of a neighbour solicitation or advertisement without options.
constexpr std::size_t neighbour_bytes = 24;
constexpr std::size_t option_bytes = 8;
constexpr unsigned char mac_bytes = 6;
constexpr unsigned char ipv4_address_bytes = 4;
constexpr unsigned char ipv6_address_bytes = 16;

// Ethernet.
constexpr std::uint16_t type_ipv4 = 0x0800;
constexpr std::uint16_t type_arp = 0x0806;
constexpr std::uint16_t type_ipv6 = 0x86dd;
constexpr hardware_address broadcast_mac{0xff, 0xff, 0xff, 0xff, 0xff, 0xff};

// ARP (RFC 826).
constexpr unsigned arp_hardware_ethernet = 1;
constexpr unsigned arp_request = 1;
constexpr unsigned arp_reply = 2;

// Neighbour discovery (RFC 4861, section 4).
constexpr unsigned char next_icmpv6 = 58;
/// A router lowers the hop limit, so this value proves that a packet comes from the local link.
constexpr unsigned char link_local_hop_limit = 255;
constexpr unsigned char solicitation = 135;
constexpr unsigned char advertisement = 136;
/// Makes the neighbours replace the MAC address that they have cached.
constexpr unsigned char override_flag = 0x20;
constexpr unsigned char target_mac_option = 2;

/// Builds a frame field by field, in network byte order.
class packet_writer {
 public:
  packet_writer& byte(unsigned value) {
    bytes_.push_back(static_cast<unsigned char>(value));
    return *this;
  }
  packet_writer& word(unsigned value) { return byte(value >> 8).byte(value & 0xff); }
  packet_writer& raw(std::span<const unsigned char> from) {
    bytes_.insert(bytes_.end(), from.begin(), from.end());
    return *this;
  }
  packet_writer& zeros(std::size_t count) {
    bytes_.resize(bytes_.size() + count);
    return *this;
  }
  packet_writer& ethernet(const hardware_address& to, const hardware_address& from, unsigned type) {
    return raw(to).raw(from).word(type);
  }
  packet finish() { return std::move(bytes_); }

 private:
  packet bytes_;
};

/// Returns an ARP packet in a broadcast frame. `sender` and `target` are IPv4 addresses.
packet make_arp(unsigned operation, const hardware_address& local_mac,
                std::span<const unsigned char> sender, const hardware_address& target_hardware,
                std::span<const unsigned char> target) {
  packet_writer w;
  w.ethernet(broadcast_mac, local_mac, type_arp);
  w.word(arp_hardware_ethernet).word(type_ipv4).byte(mac_bytes).byte(ipv4_address_bytes);
  w.word(operation);
  w.raw(local_mac).raw(sender).raw(target_hardware).raw(target);
  return w.finish();
}

/// Stores the Internet checksum (RFC 1071) of the pseudo-header (RFC 8200, section 8.1) and the
/// ICMPv6 message in `frame`.
void fill_checksum(packet& frame) {
  const std::size_t message = ethernet_bytes + ipv6_bytes;

  // Add up the 16-bit words. The pseudo-header has the length, the protocol and both addresses.
  std::uint32_t sum = static_cast<std::uint32_t>(frame.size() - message) + next_icmpv6;
  const auto add = [&](std::size_t from, std::size_t to) {
    for (auto i = from; i + 1 < to; i += 2)
      sum += static_cast<std::uint32_t>(frame[i] << 8 | frame[i + 1]);
  };
  add(ethernet_bytes + 8, ethernet_bytes + ipv6_bytes);  // The source and destination addresses.
  add(message, frame.size());

  // Fold the carries back in, and store the complement in bytes 2 and 3 of the message.
  while (sum >> 16 != 0) sum = (sum & 0xffff) + (sum >> 16);
  frame[message + 2] = static_cast<unsigned char>(~sum >> 8);
  frame[message + 3] = static_cast<unsigned char>(~sum);
}

void write_ipv6_header(packet_writer& w, std::size_t payload, std::span<const unsigned char> from,
                       std::span<const unsigned char> to) {
  w.byte(0x60).zeros(3);  // Version 6, without a traffic class or a flow label.
  w.word(static_cast<unsigned>(payload)).byte(next_icmpv6).byte(link_local_hop_limit);
  w.raw(from).raw(to);
}

/// Returns an unsolicited advertisement to the multicast group of all nodes, ff02::1.
packet make_advertisement(const hardware_address& local_mac, const ip_prefix& address) {
  constexpr std::array<unsigned char, 16> all_nodes{0xff, 2, 0, 0, 0, 0, 0, 0,
                                                    0,    0, 0, 0, 0, 0, 0, 1};
  packet_writer w;
  w.ethernet({0x33, 0x33, 0, 0, 0, 1}, local_mac, type_ipv6);
  write_ipv6_header(w, neighbour_bytes + option_bytes, address.bytes, all_nodes);

  // The type is followed by the code, the checksum, the flags and the target address.
  w.byte(advertisement).byte(0).word(0).byte(override_flag).zeros(3).raw(address.bytes);
  w.byte(target_mac_option).byte(option_bytes / 8).raw(local_mac);
  auto frame = w.finish();
  fill_checksum(frame);
  return frame;
}

/// Returns a solicitation from the unspecified address, as in duplicate address detection.
packet make_solicitation(const hardware_address& local_mac, const ip_prefix& address) {
  // A host that has the address listens to the solicited-node group of its last three bytes.
  const auto& ip = address.bytes;
  const std::array<unsigned char, 16> unspecified{};
  const std::array<unsigned char, 16> group{0xff, 2, 0, 0, 0,    0,      0,      0,
                                            0,    0, 0, 1, 0xff, ip[13], ip[14], ip[15]};
  packet_writer w;
  w.ethernet({0x33, 0x33, 0xff, ip[13], ip[14], ip[15]}, local_mac, type_ipv6);
  write_ipv6_header(w, neighbour_bytes, unspecified, group);

  // The type is followed by the code, the checksum, a reserved field and the target address.
  w.byte(solicitation).byte(0).word(0).zeros(4).raw(ip);
  auto frame = w.finish();
  fill_checksum(frame);
  return frame;
}

std::optional<claim> read_arp(std::span<const unsigned char> body) {
  // Bytes 4 and 5 give the sizes of the addresses, which decide the layout of the rest.
  if (body.size() < arp_bytes) return std::nullopt;
  if (body[4] != mac_bytes || body[5] != ipv4_address_bytes) return std::nullopt;
  const auto sender_mac = body.subspan(8, mac_bytes);
  const auto sender_ip = body.subspan(8 + mac_bytes, ipv4_address_bytes);

  // A probe has the sender address 0.0.0.0, and so claims nothing (RFC 5227).
  if (std::ranges::all_of(sender_ip, [](unsigned char byte) { return byte == 0; }))
    return std::nullopt;

  claim parsed;
  std::ranges::copy(sender_mac, parsed.mac.begin());
  std::ranges::copy(sender_ip, parsed.address.bytes.begin());
  parsed.address.length = 32;
  return parsed;
}

std::optional<claim> read_advertisement(std::span<const unsigned char> frame) {
  const auto body = frame.subspan(ethernet_bytes);
  if (body.size() < ipv6_bytes + neighbour_bytes) return std::nullopt;
  const auto next_header = body[6];
  const auto hop_limit = body[7];
  const bool is_advertisement = next_header == next_icmpv6 && body[ipv6_bytes] == advertisement;
  if (!is_advertisement || hop_limit != link_local_hop_limit) return std::nullopt;

  // The target address follows the first 8 bytes of the message.
  claim parsed;
  parsed.address.v6 = true;
  parsed.address.length = 128;
  std::copy_n(body.begin() + ipv6_bytes + 8, ipv6_address_bytes, parsed.address.bytes.begin());

  // Take the MAC address from the option, or else from the source of the Ethernet frame.
  const auto option = body.subspan(ipv6_bytes + neighbour_bytes);
  const bool has_mac_option = option.size() >= option_bytes && option[0] == target_mac_option &&
                              option[1] == option_bytes / 8;
  const auto mac = has_mac_option ? option.subspan(2) : frame.subspan(mac_bytes);
  std::copy_n(mac.begin(), mac_bytes, parsed.mac.begin());
  return parsed;
}

}  // namespace

std::vector<packet> make_announcements(const hardware_address& local_mac,
                                       const ip_prefix& address) {
  if (address.v6) return {make_advertisement(local_mac, address)};
  const std::span<const unsigned char> ip{address.bytes.data(), ipv4_address_bytes};
  return {make_arp(arp_request, local_mac, ip, {}, ip),
          make_arp(arp_reply, local_mac, ip, broadcast_mac, ip)};
}

packet make_probe(const hardware_address& local_mac, const ip_prefix& address) {
  if (address.v6) return make_solicitation(local_mac, address);
  constexpr std::array<unsigned char, 4> unspecified{};
  return make_arp(arp_request, local_mac, unspecified, {},
                  {address.bytes.data(), ipv4_address_bytes});
}

std::optional<claim> read_claim(std::span<const unsigned char> frame) {
  if (frame.size() < ethernet_bytes) return std::nullopt;

  // The EtherType follows the two MAC addresses.
  const auto type = static_cast<unsigned>(frame[12] << 8 | frame[13]);
  if (type == type_arp) return read_arp(frame.subspan(ethernet_bytes));
  if (type == type_ipv6) return read_advertisement(frame);
  return std::nullopt;
}

}  // namespace understudy::neighbour
