#include "runtime/core/config/ip_prefix.hpp"

#include "runtime/core/strings.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <arpa/inet.h>

namespace understudy {

namespace {

failure invalid_prefix(std::string_view text, const char* reason) {
  return {errc::invalid_config, "\"" + std::string{text} + "\" is not a valid interface address (" +
                                    reason + "), such as \"10.0.0.100/24\" or \"fd00::100/64\""};
}

/// Returns true if `address` is unspecified, loopback or multicast, so that no client could use it.
bool is_reserved(const ip_prefix& address) {
  const auto& bytes = address.bytes;
  if (!address.v6) {
    // The multicast addresses start at 224.0.0.0, and everything above them is reserved too.
    return bytes[0] == 0 || bytes[0] == 127 || bytes[0] >= 224;
  }

  // The unspecified address :: and the loopback address ::1 differ only in the last byte.
  const bool is_multicast = bytes[0] == 0xff;
  const bool starts_with_zeros =
      std::all_of(bytes.begin(), bytes.end() - 1, [](unsigned char byte) { return byte == 0; });
  return is_multicast || (starts_with_zeros && bytes.back() <= 1);
}

}  // namespace

std::string address_text(const ip_prefix& address) {
  char text[INET6_ADDRSTRLEN];
  ::inet_ntop(address.v6 ? AF_INET6 : AF_INET, address.bytes.data(), text, sizeof text);
  return text;
}

std::string to_string(const ip_prefix& address) {
  return address_text(address) + "/" + std::to_string(address.length);
}

result<ip_prefix> parse_ip_prefix(std::string_view text) {
  const auto slash = text.find('/');
  const std::string host{text.substr(0, slash)};
  ip_prefix parsed;
  parsed.v6 = host.find(':') != std::string::npos;
  if (::inet_pton(parsed.v6 ? AF_INET6 : AF_INET, host.c_str(), parsed.bytes.data()) != 1)
    return invalid_prefix(text, "not an IP address");

  // Without a prefix length, the address stands for one host.
  const unsigned length_max = parsed.v6 ? 128 : 32;
  parsed.length = length_max;
  if (slash != std::string_view::npos)
    parsed.length = parse_number<unsigned>(text.substr(slash + 1)).value_or(0);
  if (parsed.length == 0 || parsed.length > length_max)
    return invalid_prefix(text,
                          parsed.v6 ? "the prefix must be 1 to 128" : "the prefix must be 1 to 32");

  if (is_reserved(parsed))
    return invalid_prefix(text, "multicast, loopback and unspecified addresses are not allowed");
  return parsed;
}

std::string to_string(const hardware_address& address) {
  return fmt::format("{:02x}", fmt::join(address, ":"));
}

}  // namespace understudy
