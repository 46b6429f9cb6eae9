#include "runtime/config_file/node_validator.hpp"

#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/strings.hpp"

#include <algorithm>
#include <filesystem>

namespace understudy {

namespace {

// Normalizes a host for comparison, as far as possible without a DNS lookup.
std::string canonical_host(const std::string& host) {
  return host == "localhost" ? "127.0.0.1" : without_final_dot(host);
}

/// Returns a text that is equal for the nodes that are known to run on the same machine.
std::string machine_of(const node_config& node) {
  return node.address.is_loopback() ? "127.0.0.1" : canonical_host(node.address.host);
}

}  // namespace

void node_validator::add(const toml_reader& from, const node_config& node) {
  // An id is a hash of the name, so two different names can collide.
  auto [it, added] = names_.emplace(node_id_of(node.name), node.name);
  if (!added && it->second == node.name)
    from.fail("name", "another node is called \"" + node.name + "\"");
  if (!added)
    from.fail("name", "\"" + node.name + "\" has the same id as \"" + it->second +
                          "\"; choose another name");
  if (is_wildcard(node.address))
    from.fail("address",
              "peers cannot connect to " + node.address.host +
                  "; set the host at which the other nodes reach this node, and listen = \"" +
                  to_string(node.address) + "\"");
  add_certificate(from, node);
  add_listener(from, node, "address", node.address);
  if (node.listen.port != 0) add_listener(from, node, "listen", node.listen);
  if (node.admin.port != 0) add_listener(from, node, "admin", node.admin);
  for (const auto& [key, address] : node.frontends) add_listener(from, node, key, address);
  add_data_directory(from, node);
}

void node_validator::add_certificate(const toml_reader& from, const node_config& node) {
  const bool uses_tls = !node.tls.empty();
  // The first node decides whether the cluster uses TLS.
  if (!first_) first_ = node;
  const bool first_uses_tls = !first_->tls.empty();
  if (uses_tls != first_uses_tls)
    from.fail("tls", std::string{uses_tls ? "is set, but node " : "missing, but node "} +
                         first_->name + (uses_tls ? " does not use TLS" : " uses TLS") +
                         "; set tls in every [[node]] or in none");
  if (!from.has("certificate_name")) return;
  if (!uses_tls) from.fail("certificate_name", "requires tls; set that or remove this key");
  const auto& name = node.certificate_name;
  if (name.starts_with('.') || !is_plain_name(name, "-."))
    from.fail("certificate_name", "\"" + name + "\" is not a DNS name in lower case");
  if (const auto [it, added] = certificate_names_.emplace(name, node.name); !added)
    from.fail("certificate_name",
              "\"" + name + "\" identifies node " + it->second + "; each node needs its own name");
}

// Two nodes may listen on the wildcard address with the same port, because the nodes may be on
// different machines. Within one node, the wildcard address conflicts with every address on the
// same port. Other nodes never connect to `listen`, so `listen` can conflict only within its node.
// There, `listen` takes the place of `address`. Each machine has its own loopback addresses.
void node_validator::add_listener(const toml_reader& from, const node_config& node,
                                  const std::string& key, const endpoint& address) {
  for (const auto& other : listeners_) {
    if (other.address.port != address.port) continue;
    const bool same_node = other.node == node.name;
    const bool is_replaced_by_listen = same_node && other.key == "address" && node.listen.port != 0;
    const bool is_private_to_node = !same_node && (key == "listen" || other.key == "listen");
    if (is_replaced_by_listen || is_private_to_node) continue;
    if (address.is_loopback() && other.machine != machine_of(node)) continue;

    const bool same_host = canonical_host(other.address.host) == canonical_host(address.host);
    const bool has_wildcard = is_wildcard(other.address) || is_wildcard(address);
    const bool conflicts = same_node ? same_host || has_wildcard : same_host && !has_wildcard;
    if (conflicts)
      from.fail(key, to_string(address) + " is taken by node " + other.node + "'s " + other.key);
  }

  // Plain text beyond loopback must be an explicit choice.
  const bool is_public =
      std::find(public_keys_.begin(), public_keys_.end(), key) != public_keys_.end();
  if (!address.is_loopback() && node.tls.empty() && !insecure_ && !is_public)
    from.fail(key, to_string(address) +
                       " is not a loopback address: set tls in each [[node]] (see "
                       "docs/operate/security.md), or insecure = true in [cluster] on a network "
                       "that you trust");
  listeners_.push_back({node.name, key, address, machine_of(node)});
}

void node_validator::add_data_directory(const toml_reader& from, const node_config& node) {
  // "data", "./data" and "data/" are one directory. Nodes on different machines may use one path.
  auto directory = std::filesystem::path{node.data}.lexically_normal().string();
  if (directory.size() > 1 && directory.back() == '/') directory.pop_back();
  auto [it, added] = data_directories_.emplace(std::pair{machine_of(node), directory}, node.name);
  if (!added)
    from.fail("data", "\"" + node.data + "\" is node " + it->second +
                          "'s directory; each node needs its own");
}

bool is_valid_node_name(std::string_view name) {
  return name.size() <= 63 && is_plain_name(name, "-");
}

}  // namespace understudy
