#include "runtime/node/cluster/node_contact.hpp"

#include "runtime/core/config/node_endpoints.hpp"

namespace understudy {

peer configured_peer(const node_config& node) {
  // A port of 0 means that the node has no such address.
  const auto text_of = [](const endpoint& at) { return at.port == 0 ? "" : to_string(at); };
  std::map<std::string, std::string> frontends;
  for (const auto& [key, address] : node.frontends) frontends[key] = to_string(address);
  return {.id = node_id_of(node.name),
          .name = node.name,
          .address = text_of(node.address),
          .admin = text_of(node.admin),
          .zone = node.zone,
          .host = node.host,
          .weight = node.weight,
          .certificate_name = node.certificate_name,
          .is_witness = node.is_witness,
          .frontends = std::move(frontends)};
}

peer with_recorded_fields(peer configured, const peer& known) {
  configured.membership = known.membership;
  configured.key_hash = known.key_hash;
  configured.missing_groups = known.missing_groups;
  configured.is_witness = known.is_witness;
  configured.certified_hosts = known.certified_hosts;
  configured.file_keys = known.file_keys;
  configured.joined_at = known.joined_at;
  configured.directory_id = known.directory_id;
  configured.file_hash = known.file_hash;
  configured.keeps_writes = known.keeps_writes;
  if (configured.is_witness) configured.host.clear();
  return configured;
}

node_config contact_of(const peer& node) {
  node_config contact;
  contact.name = node.name;
  contact.certificate_name = node.certificate_name;
  if (const auto address = parse_endpoint(node.address)) contact.address = *address;
  if (const auto admin = parse_endpoint(node.admin)) contact.admin = *admin;
  for (const auto& [key, text] : node.frontends)
    if (const auto address = parse_endpoint(text)) contact.frontends[key] = *address;
  return contact;
}

std::string dashboard_url(const node_config& node, bool uses_tls) {
  return (uses_tls ? "https://" : "http://") + to_string(admin_endpoint(node)) + "/";
}

}  // namespace understudy
