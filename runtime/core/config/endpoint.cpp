#include <understudy/config.hpp>

#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/strings.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <array>

namespace understudy {

namespace {

bool is_ipv4(const std::string& host) {
  in_addr parsed{};
  return inet_pton(AF_INET, host.c_str(), &parsed) == 1;
}

bool is_ipv6(const std::string& host) {
  in6_addr parsed{};
  return inet_pton(AF_INET6, host.c_str(), &parsed) == 1;
}

/// Returns the one text form of a valid IPv6 address (RFC 5952). An IPv4-mapped address becomes the
/// IPv4 address.
std::string canonical_ipv6(const std::string& host) {
  in6_addr parsed{};
  (void)inet_pton(AF_INET6, host.c_str(), &parsed);
  std::array<char, INET6_ADDRSTRLEN> text{};

  // A mapped address, such as ::ffff:10.0.0.1, has the IPv4 address in its last four bytes.
  if (IN6_IS_ADDR_V4MAPPED(&parsed))
    return inet_ntop(AF_INET, &parsed.s6_addr[12], text.data(), INET6_ADDRSTRLEN);
  return inet_ntop(AF_INET6, &parsed, text.data(), INET6_ADDRSTRLEN);
}

bool is_name_character(char c) {
  // Container engines allow underscores in names.
  return is_ascii_alnum(c) || c == '-' || c == '.' || c == '_';
}

bool is_dns_name(const std::string& host) {
  constexpr std::size_t name_length_max = 253;  // RFC 1035, 2.3.4.
  if (host.empty() || host.size() > name_length_max) return false;
  if (host.front() == '-' || host.front() == '.') return false;
  if (host.find("..") != std::string::npos) return false;
  if (!std::all_of(host.begin(), host.end(), is_name_character)) return false;

  // A host that consists only of digits and dots is a mistyped IPv4 address, not a DNS name.
  return host.find_first_not_of("0123456789.") != std::string::npos;
}

failure invalid_endpoint(std::string_view text, const char* reason) {
  return {errc::invalid_config, "\"" + std::string{text} + "\" is not a valid host:port (" +
                                    reason + "), such as \"127.0.0.1:7101\""};
}

}  // namespace

bool endpoint::is_loopback() const {
  if (host == "localhost" || host == "::1") return true;
  // All of 127.0.0.0/8 is loopback.
  in_addr parsed{};
  return inet_pton(AF_INET, host.c_str(), &parsed) == 1 && (ntohl(parsed.s_addr) >> 24) == 127;
}

std::string to_string(const endpoint& e) {
  auto port = std::to_string(e.port);
  return e.host.find(':') == std::string::npos ? e.host + ":" + port : "[" + e.host + "]:" + port;
}

result<endpoint> parse_endpoint(std::string_view text) {
  // The port follows the last colon, because an IPv6 address has colons too.
  auto colon = text.rfind(':');
  if (colon == std::string_view::npos) return invalid_endpoint(text, "the port is missing");
  std::string host{text.substr(0, colon)};
  const auto port = parse_number<std::uint16_t>(text.substr(colon + 1)).value_or(0);
  if (port == 0) return invalid_endpoint(text, "the port must be 1 to 65535");

  // Endpoints are compared as text, so each host is brought into one canonical form.
  const bool is_in_brackets = host.size() > 2 && host.front() == '[' && host.back() == ']';
  if (is_in_brackets) {
    host = host.substr(1, host.size() - 2);
    if (!is_ipv6(host))
      return invalid_endpoint(text, "the host in brackets is not an IPv6 address");
    return endpoint{canonical_ipv6(host), port};
  }
  if (host.find(':') != std::string::npos)
    return invalid_endpoint(text, "an IPv6 address must be in brackets");
  if (!is_ipv4(host) && !is_dns_name(host))
    return invalid_endpoint(text, "the host is neither an address nor a DNS name");
  return endpoint{to_lower(host), port};  // DNS names ignore case.
}

bool may_be_same_endpoint(const endpoint& x, const endpoint& y) {
  if (x.port != y.port) return false;
  if (without_final_dot(x.host) == without_final_dot(y.host)) return true;

  // Without a lookup, nothing tells whether a name stands for an IP address.
  return has_host_name(x) != has_host_name(y);
}

bool is_wildcard(const endpoint& address) {
  return address.host == "0.0.0.0" || address.host == "::";
}

bool is_ip_address(const std::string& host) {
  return is_ipv4(host) || is_ipv6(host);
}

bool has_host_name(const endpoint& address) {
  return !is_ip_address(address.host);
}

std::string without_final_dot(std::string host) {
  if (host.ends_with('.')) host.pop_back();
  return host;
}

endpoint listen_endpoint(const node_config& node) {
  return node.listen.port != 0 ? node.listen : node.address;
}

endpoint reachable_endpoint(const node_config& node, const endpoint& listener) {
  return {is_wildcard(listener) ? node.address.host : listener.host, listener.port};
}

endpoint admin_endpoint(const node_config& node) {
  return reachable_endpoint(node, node.admin);
}

}  // namespace understudy
