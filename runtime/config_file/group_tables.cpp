#include "runtime/config_file/group_tables.hpp"

#include "runtime/config_file/setting_table.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// The default lease duration in heartbeat intervals, which is about the duration of an election.
constexpr unsigned address_lease_heartbeats = 5;

/// Overrides the defaults in `out` with the keys that all groups have.
void read_group_keys(const toml_reader& from, group_config& out) {
  read_keys(from, group_keys(), out);
  // The default lease follows the heartbeat interval, which the table may just have changed.
  if (!from.has("lease_ms")) out.lease_duration = out.heartbeat * out.lease_heartbeats;
  if (out.lease_duration < 3 * out.heartbeat)
    from.fail("lease_ms",
              "must be at least three times heartbeat_ms, so that two renewals may fail");
}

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
  address_config config;
  read_keys(from, address_keys(), config);
  return config.startup_listen;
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
  read_group_keys(from, config);
  config.startup_listen = read_startup_listen(from, !config.uses_lease);
  read_keys(from, address_keys(), config);
  return config;
}

singleton_config read_singleton(std::string name, const toml_reader& from, const timing& timings) {
  auto known = key_names(group_keys());
  for (const auto& each : singleton_keys()) known.push_back(each.name);
  from.allow_only(known);
  auto config = default_singleton(std::move(name), timings);
  read_group_keys(from, config);
  read_keys(from, singleton_keys(), config);
  return config;
}

}  // namespace understudy
