#include "runtime/live/net/links/link_hello.hpp"

#include "runtime/node/settings/user_directory.hpp"

#include <algorithm>

#include "messages/link.capnp.h"

namespace understudy {

namespace {

// Strings from a remote node appear in logs and replies, so their length is limited.
constexpr std::size_t name_length_max = 128;
constexpr std::size_t address_length_max = 260;  // The longest DNS name, and a port.
constexpr std::size_t reason_length_max = 512;

std::string truncated_text(capnp::Text::Reader text, std::size_t length_max = name_length_max) {
  return std::string{text.begin(), std::min(text.size(), length_max)};
}

/// Suggests --join to a node that has no cluster id, if this cluster already exists.
link_rejection reject_unknown_node(const node_context& self, const hello& handshake) {
  const auto version = committed_version_of(*self.view());
  return {"node '" + handshake.node + "' is not a node of cluster '" + self.cluster + "'" +
          (version != 0 && handshake.id.is_none() ? "; start a new node with --join" : "")};
}

}  // namespace

frame make_hello(const node_context& self, const endpoint& address, std::string_view expected_node,
                 bool wants_addresses) {
  return make_frame<message::Hello>({0, {self.id, {}}, {}, {}}, [&](message::Hello::Builder hello) {
    hello.setVersion(link_version);
    hello.setCluster(self.cluster);
    hello.setNode(self.name);
    hello.setExpectedNode(std::string{expected_node});
    hello.setIncarnation(self.incarnation);
    hello.setClusterId(self.identity->id().value);
    hello.setAddress(to_string(address));
    hello.setViewVersion(committed_version_of(*self.view()));
    hello.setDirectoryId(self.identity->directory_id());
    hello.setWantsAddresses(wants_addresses);
    const auto users = self.access.users->current();
    hello.setRestrictsClients(users && users->restricts_anonymous());
  });
}

frame make_rejection(const node_context& self, const link_rejection& rejection) {
  return make_frame<message::HelloRejected>(
      {0, {self.id, {}}, {}, {}}, [&](message::HelloRejected::Builder body) {
        body.setReason(rejection.reason);
        body.setForeignCluster(!rejection.foreign_node.is_none());
        body.setClusterId(self.identity->id().value);
        body.setRemovedByView(rejection.removed_by_view);
        body.setOutdatedDirectory(rejection.excluded == exclusion::directory);
      });
}

std::optional<hello> read_hello(const frame& f) {
  if (f.type() != capnp::typeId<message::Hello>()) return std::nullopt;
  opened_frame opened{f};
  auto body = opened.body<message::Hello>();
  if (body.getAddress().size() == 0) return std::nullopt;
  return hello{.version = body.getVersion(),
               .cluster = truncated_text(body.getCluster()),
               .node = truncated_text(body.getNode()),
               .expected_node = truncated_text(body.getExpectedNode()),
               .incarnation = body.getIncarnation(),
               .id = {body.getClusterId()},
               .address = truncated_text(body.getAddress(), address_length_max),
               .view_version = body.getViewVersion(),
               .wants_addresses = body.getWantsAddresses(),
               .restricts_clients = body.getRestrictsClients(),
               .directory_id = body.getDirectoryId()};
}

std::optional<link_rejection> read_rejection(const frame& f) {
  if (f.type() != capnp::typeId<message::HelloRejected>()) return std::nullopt;
  opened_frame opened{f};
  auto body = opened.body<message::HelloRejected>();
  return link_rejection{truncated_text(body.getReason(), reason_length_max),
                        body.getForeignCluster() ? f.head().from.node : node_id{},
                        {body.getClusterId()},
                        body.getRemovedByView(),
                        body.getOutdatedDirectory() ? exclusion::directory : exclusion::node};
}

std::optional<link_rejection> check_former_member(const node_context& self,
                                                  const hello& handshake) {
  const bool is_same_cluster = handshake.cluster == self.cluster &&
                               (handshake.id.is_none() || handshake.id == self.identity->id());
  if (!is_same_cluster) return std::nullopt;

  // The view may have removed the node, or given its name to another node.
  const auto view = self.view();
  if (const auto version = excluding_version(*view, handshake.node, handshake.view_version))
    return link_rejection{.reason = former_member_text(handshake.node), .removed_by_view = version};

  // A newer view may also know a newer data directory, in which case the sender runs on an old one.
  const bool has_outdated_directory =
      view->version > handshake.view_version &&
      names_newer_directory(*view, node_id_of(handshake.node), handshake.directory_id);
  if (!has_outdated_directory) return std::nullopt;
  return link_rejection{.reason = former_member_text(handshake.node, exclusion::directory),
                        .removed_by_view = view->version,
                        .excluded = exclusion::directory};
}

std::optional<link_rejection> check_hello(const node_context& self, const hello& handshake,
                                          std::string_view dialed,
                                          const endpoint* expected_address) {
  if (handshake.version < link_version)
    return link_rejection{"protocol version " + std::to_string(handshake.version) + " is too old"};
  if (handshake.cluster != self.cluster)
    return link_rejection{"this is cluster '" + self.cluster + "', not '" + handshake.cluster +
                          "'"};

  // Each side must have reached the node that it expects. A query for addresses may go to any node.
  if (handshake.node == self.name)
    return link_rejection{"both nodes are named '" + self.name + "'"};
  if (!dialed.empty() && handshake.node != dialed)
    return link_rejection{"node '" + handshake.node + "' replied at the address of node '" +
                          std::string{dialed} + "'"};
  if (dialed.empty() && !handshake.wants_addresses && handshake.expected_node != self.name)
    return link_rejection{"this is node '" + self.name + "', not '" + handshake.expected_node +
                          "'"};

  // An unknown node with another cluster id is reported as foreign below, which says more.
  const auto own_id = self.identity->id();
  const bool has_other_id = !own_id.is_none() && !handshake.id.is_none() && handshake.id != own_id;
  if (expected_address == nullptr && !has_other_id) return reject_unknown_node(self, handshake);

  // The address of a dialed node needs no check, because this node connected to the expected
  // address.
  const auto same = rules::check_same_cluster(
      self.cluster, {self.name, own_id, {}},
      {handshake.node, handshake.id, dialed.empty() ? handshake.address : std::string{}},
      expected_address ? *expected_address : endpoint{});
  if (same) return std::nullopt;
  return link_rejection{.reason = same.error().text,
                        .foreign_node = node_id_of(handshake.node),
                        .peer_cluster = handshake.id,
                        .foreign_name = handshake.node};
}

}  // namespace understudy
