#pragma once
/// The rules for where a node listens, and where other machines reach the node. The functions do
/// not resolve names, and are defined in endpoint.cpp.

#include <understudy/config.hpp>

#include <string>

namespace understudy {

/// The key of the application's HTTP port, in `[[node]]` and in node_config::frontends.
inline constexpr char http_key[] = "http";

/// Returns true if `node` has `admin` or `http`.
inline bool serves_http(const node_config& node) {
  return node.admin.port != 0 || node.frontends.contains(http_key);
}

/// Returns the frontends of `node`, and `admin` if it is set, by their keys.
inline std::map<std::string, endpoint> client_ports(const node_config& node) {
  auto ports = node.frontends;
  if (node.admin.port != 0) ports["admin"] = node.admin;
  return ports;
}

/// Returns true if the host is 0.0.0.0 or ::, which stand for every address of a machine.
bool is_wildcard(const endpoint& address);
/// Returns true if `host` is an IPv4 address, or an IPv6 address without brackets.
bool is_ip_address(const std::string& host);
/// Returns true if the host is a DNS name, and false if the host is an IP address.
bool has_host_name(const endpoint& address);
/// Returns `host` without the final dot of an absolute DNS name. Certificates and comparisons use
/// this form.
std::string without_final_dot(std::string host);

/// Returns the local endpoint for the traffic between nodes: `listen`, or else `address`.
endpoint listen_endpoint(const node_config& node);
/// Returns the endpoint at which other machines reach `listener`, which is the admin port or a
/// frontend of `node`. A wildcard host is replaced by the host of the node's `address`.
endpoint reachable_endpoint(const node_config& node, const endpoint& listener);
/// Returns the endpoint at which commands and other nodes reach the admin port of `node`.
endpoint admin_endpoint(const node_config& node);

}  // namespace understudy
