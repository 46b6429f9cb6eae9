#pragma once
/// The static configuration of a DNS zone that load-balances service names across backends. The
/// health of the backends is tracked elsewhere.
///
/// Names are lowercase and have no trailing dot. In the zone "example.test", a backend "web1" with
/// the service "www" and the SRV prefix "_http._tcp" produces these records:
///
///   www.example.test             A or AAAA   the healthy backends of the service
///   _http._tcp.www.example.test  SRV         the same backends, with weights and ports
///   web1.example.test            A or AAAA   the backend's address, regardless of health
///
/// Each name server produces an NS record for the zone and an address record for the server.

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::dns {

/// The relative name that denotes the zone itself (the zone apex).
constexpr std::string_view apex = "@";

/// A server whose address is returned for a service name while the server is healthy.
struct backend {
  std::string name;           ///< The backend's host name in the zone: a single DNS label.
  std::string service{apex};  ///< The service name, relative to the zone.
  std::string srv;            ///< The SRV prefix, such as "_http._tcp". Empty for no SRV record.
  std::string address;        ///< An IPv4 or IPv6 address in text form.
  /// The port in the backend's SRV record.
  std::uint16_t port = 0;
  /// The relative frequency with which the backend is listed first in an answer. At least 1.
  std::uint16_t weight = 1;
};

/// An authoritative name server of the zone.
struct name_server {
  std::string name;     ///< The server's name, relative to the zone.
  std::string address;  ///< An IPv4 or IPv6 address in text form.

  /// Compares the names and the addresses.
  friend bool operator==(const name_server&, const name_server&) = default;
};

/// Selects the response for a service name whose backends are all down.
enum class all_down_policy : unsigned char {
  answer_all,  ///< Fail open: answer with all backends, because the health checks may be wrong.
  servfail,    ///< Respond with SERVFAIL, so that the client tries another name server or gives up.
};

/// The configuration of one DNS zone.
struct zone {
  /// The zone's domain name, for example "example.test".
  std::string name;
  std::uint32_t ttl_s = 1;  ///< The TTL in seconds of the records that depend on backend health.
  /// The time in seconds for which resolvers may cache NXDOMAIN and NODATA responses.
  std::uint32_t negative_ttl_s = 1;
  /// The TTL in seconds of the SOA and NS records and of the address records of individual hosts.
  std::uint32_t static_ttl_s = 60;
  /// The response for a service name whose backends are all down.
  dns::all_down_policy all_down = dns::all_down_policy::answer_all;
  std::size_t answers_max = 8;  ///< The maximum number of backends in one answer. At least 1.
  /// The zone's name servers. The SOA record names the first server as the primary.
  std::vector<name_server> name_servers;
  /// The backends of all services in the zone.
  std::vector<backend> backends;
};

/// Returns the fully qualified form of `relative`, without a trailing dot. In the zone
/// "example.test", "www" yields "www.example.test" and "@" yields "example.test".
inline std::string absolute_name(const zone& z, std::string_view relative) {
  return relative == apex ? z.name : std::string{relative} + "." + z.name;
}

/// Returns the fully qualified names whose answers depend on the health of backends, each with the
/// positions of its backends in `z.backends`. Omits an SRV name that has all backends of its
/// service.
std::map<std::string, std::vector<std::size_t>> balanced_names(const zone& z);

/// Returns true if `name` has at most 253 characters and each label consists of 1 to 63 characters
/// from a-z, 0-9, '-' and '_'. Wildcards are not valid.
bool is_valid_name(std::string_view name);

}  // namespace understudy::dns
