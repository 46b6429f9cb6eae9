#include "apps/cli/server_screen.hpp"

#include "actors/admin/http/nodes_api.hpp"
#include "apps/cli/admin_client.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/core/transport/tls_credentials.hpp"
#include "runtime/live/net/http/http_client.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <algorithm>
#include <thread>

#include "actors/admin/http/api.capnp.h"

namespace understudy {

namespace {

/// What one node has said about the keys.
struct key_report {
  std::string node;
  std::string own_key = {};
  bool is_from_cluster = false;
  std::vector<std::string> revoked = {};
  std::vector<std::string> pinned = {};
};

/// A process runs one command.
auto& key_reports = *new std::vector<key_report>;

std::optional<key_report> ask_for_keys(const cluster_config& file, const node_config& node) {
  // Credentials of its own, because OpenSSL fills caches in a shared store at the first handshake.
  const auto credentials = client_credentials::from_environment(file);
  if (!credentials) return std::nullopt;
  key_report report{node.name};
  const auto record_key = [&report](const std::string& key_hash, bool is_from_cluster) {
    report.own_key = key_hash;
    report.is_from_cluster = is_from_cluster;
    return status{done{}};
  };
  const auto response = http_call(
      admin_endpoint(node), {"GET", std::string{node_keys_path}, ""}, std::chrono::seconds{1},
      (*credentials).without_secret().with_check(record_key), node_certificate_name(file, node));
  capnp::MallocMessageBuilder arena;
  auto keys = arena.initRoot<message::NodeKeys>();
  if (!response || (*response).status != 200 ||
      !from_json((*response).body, keys, unknown_fields::skip))
    return std::nullopt;
  report.revoked = read_names(keys.asReader().getRevoked());
  report.pinned = read_names(keys.asReader().getPinned());
  return report;
}

const key_report* find_revocation(const std::string& key_hash) {
  const auto found = std::ranges::find_if(key_reports, [&](const key_report& each) {
    return std::ranges::count(each.revoked, key_hash) > 0;
  });
  return found == key_reports.end() ? nullptr : &*found;
}

status check_server_key(const std::string& key_hash, bool is_from_cluster) {
  if (const auto* accuser = find_revocation(key_hash)) {
    // A vote would let two removed nodes outvote a member, and receive the secret.
    if (const auto* other = find_revocation(accuser->own_key))
      return failure{
          errc::not_permitted,
          "the nodes " + accuser->node + " and " + other->node +
              " disagree about which keys are revoked; take the nodes that you have removed or "
              "revoked out of the file"};
    return failure{
        errc::not_permitted,
        "the server has a key that node " + accuser->node +
            " reports as revoked; take the nodes that you have removed or revoked out of the file"};
  }
  if (!is_from_cluster) return done{};
  // The thief of the cluster's authority could vouch for any key, so only the other nodes count.
  bool is_doubted = false;
  for (const auto& each : key_reports) {
    if (each.is_from_cluster || find_revocation(each.own_key) != nullptr) continue;
    if (std::ranges::count(each.pinned, key_hash) > 0) return done{};
    is_doubted = true;
  }
  if (is_doubted)
    return failure{errc::not_permitted,
                   "the server's key has not joined the cluster; repeat the command, and if the "
                   "error stays, rotate the authority"};
  return done{};
}

}  // namespace

void screen_servers(const cluster_config& file) {
  const auto credentials = client_credentials::from_environment(file);
  if (!file.uses_tls() || !credentials) return;
  const auto nodes = admin_nodes(file);
  std::vector<std::optional<key_report>> answers(nodes.size());
  std::vector<std::jthread> threads;
  for (std::size_t i = 0; i < nodes.size(); ++i)
    threads.emplace_back([&, i] { answers[i] = ask_for_keys(file, *nodes[i]); });
  threads.clear();
  for (auto& each : answers)
    if (each) key_reports.push_back(std::move(*each));
}

client_credentials screened(const client_credentials& credentials) {
  return credentials.with_check(check_server_key);
}

}  // namespace understudy
