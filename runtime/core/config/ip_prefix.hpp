#pragma once
/// IP addresses with a prefix length (CIDR notation), such as "10.0.0.100/24" or "fd00::100/64",
/// and Ethernet addresses.

#include <understudy/error.hpp>

#include <array>
#include <compare>
#include <string>
#include <string_view>

namespace understudy {

/// An IPv4 or IPv6 address of a network interface, with its prefix length.
struct ip_prefix {
  bool v6 = false;
  /// The address in network byte order. IPv4 uses the first four bytes.
  std::array<unsigned char, 16> bytes{};
  unsigned length = 0;  ///< The prefix length in bits.

  friend auto operator<=>(const ip_prefix&, const ip_prefix&) = default;
};

/// Returns true if `a` and `b` have the same address, ignoring the prefix lengths.
inline bool is_same_address(const ip_prefix& a, const ip_prefix& b) {
  return a.v6 == b.v6 && a.bytes == b.bytes;
}
/// Formats the address with its prefix length, such as "10.0.0.100/24".
std::string to_string(const ip_prefix& address);
/// Formats the address without its prefix length, such as "10.0.0.100".
std::string address_text(const ip_prefix& address);
/// Parses an address with an optional prefix length, which defaults to 32 (IPv4) or 128 (IPv6).
/// Returns `errc::invalid_config` for malformed text and for multicast, loopback and unspecified
/// addresses.
result<ip_prefix> parse_ip_prefix(std::string_view text);

/// The MAC address of an Ethernet interface.
using hardware_address = std::array<unsigned char, 6>;
/// Formats a MAC address, such as "02:42:ac:11:00:02".
std::string to_string(const hardware_address& address);

}  // namespace understudy
