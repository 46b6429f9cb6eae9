#include "runtime/core/config/address_config.hpp"

#include <understudy/config.hpp>

#include "runtime/core/config/toml_reader.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// The default lease duration in heartbeat intervals, which is about the duration of an election.
constexpr unsigned address_lease_heartbeats = 5;

}  // namespace

std::vector<ip_prefix> read_addresses(const toml_reader& from) {
  std::vector<ip_prefix> addresses;
  for (const auto& text : from.strings_or("addresses", {})) {
    auto address = parse_ip_prefix(text);
    if (!address) from.fail("addresses", address.error().text);
    const auto is_duplicate = [&](const auto& earlier) {
      return is_same_address(earlier, *address);
    };
    if (std::ranges::any_of(addresses, is_duplicate))
      from.fail("addresses", text + " is listed twice");
    addresses.push_back(*address);
  }
  if (addresses.empty())
    from.fail("addresses", "missing; name at least one, such as [\"10.0.0.100/24\"]");
  return addresses;
}

std::chrono::milliseconds read_startup_listen(const toml_reader& from, bool applies) {
  if (!applies) {
    // Reject the key rather than ignore it, so that the operator does not rely on it.
    if (from.has("startup_listen_ms"))
      from.fail("startup_listen_ms",
                "has no effect here, because a starting node needs the lease; remove this key");
    return {};
  }
  return std::chrono::milliseconds{
      from.integer_or("startup_listen_ms", 0, hour_ms, address_config{}.startup_listen.count())};
}

void check_not_node_address(const toml_reader& from, const std::vector<ip_prefix>& addresses,
                            const std::vector<node_config>& nodes) {
  // A host name cannot be compared, so only a literal IP address is checked.
  const auto check = [&](const std::string& node, const std::string& key, const endpoint& bound) {
    const auto node_address = parse_ip_prefix(bound.host);
    if (!node_address) return;
    for (const auto& address : addresses)
      if (is_same_address(*node_address, address))
        from.fail("addresses", address_text(address) + " is node " + node + "'s " + key +
                                   " already; a virtual address moves between machines and must "
                                   "not be the permanent address of a node");
  };

  for (const auto& node : nodes) {
    check(node.name, "address", node.address);
    check(node.name, "listen", node.listen);
    check(node.name, "admin", node.admin);
    for (const auto& [key, listener] : node.frontends) check(node.name, key, listener);
  }
}

address_config read_address_group(const toml_reader& from, const timing& timings) {
  // Read the shared keys first, because `safety` decides whether a starting node must listen.
  address_config config{default_group(timings, address_lease_heartbeats), read_addresses(from)};
  read_group(from, config);
  config.startup_listen = read_startup_listen(from, !config.uses_lease);
  config.kernel_lifetime_s = static_cast<unsigned>(
      from.integer_or("kernel_lifetime_s", 0, 3600, config.kernel_lifetime_s));
  config.announce_interval = std::chrono::seconds{
      from.integer_or("announce_every_s", 1, 86'400, config.announce_interval.count())};
  return config;
}

}  // namespace understudy
