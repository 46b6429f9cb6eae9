#include "runtime/config/address_config.hpp"

#include "runtime/config/config.hpp"
#include "runtime/config/toml_reader.hpp"

#include <algorithm>

namespace us {

namespace {

/// Heartbeats in a lease: about as long as an election takes.
constexpr unsigned address_lease_heartbeats = 5;

}  // namespace

std::vector<ip_prefix> read_addresses(const toml_reader& from) {
  std::vector<ip_prefix> read;
  for (const auto& text : from.texts_or("addresses", {})) {
    auto address = parse_ip_prefix(text);
    if (!address) from.fail("addresses", address.error().text);
    if (std::ranges::any_of(read, [&](const auto& each) { return same_address(each, *address); }))
      from.fail("addresses", text + " stands twice");
    read.push_back(*address);
  }
  if (read.empty())
    from.fail("addresses", "missing; name at least one, such as [\"10.0.0.100/24\"]");
  return read;
}

void check_virtual(const toml_reader& from, const std::vector<ip_prefix>& addresses,
                   const std::vector<node_config>& nodes) {
  const auto check = [&](const std::string& node, const std::string& key, const endpoint& at) {
    const auto own = parse_ip_prefix(at.host);
    for (const auto& address : addresses)
      if (own && same_address(*own, address))
        from.fail("addresses", address_text(address) + " is node " + node + "'s " + key +
                                   " already; a virtual address must be no machine's own, since it "
                                   "is taken from one and given to another");
  };
  for (const auto& node : nodes) {
    check(node.name, "address", node.address);
    check(node.name, "admin", node.admin);
    for (const auto& [key, where] : node.frontends) check(node.name, key, where);
  }
}

address_config read_address_group(const toml_reader& from, std::size_t nodes, const timing& of) {
  address_config read{default_group(nodes, of, address_lease_heartbeats), read_addresses(from)};
  read_group(from, nodes, read);
  read.kernel_lifetime_s =
      static_cast<unsigned>(from.integer_or("kernel_lifetime_s", 0, 3600, read.kernel_lifetime_s));
  read.announce_every = std::chrono::seconds{
      from.integer_or("announce_every_s", 1, 86'400, read.announce_every.count())};
  return read;
}

}  // namespace us
