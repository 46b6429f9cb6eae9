#include "runtime/node/cluster/cluster_identity.hpp"

#include "runtime/node/cluster/node_files.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <fmt/format.h>

namespace understudy {

directory_origin cluster_identity::origin() const {
  std::lock_guard lock{mutex_};
  return origin_;
}

void cluster_identity::set_origin(directory_origin origin) {
  std::lock_guard lock{mutex_};
  origin_ = std::move(origin);
}

void cluster_identity::record_foreign_node(node_id node, std::string reason, time_point time,
                                           bool was_dialed) {
  std::lock_guard lock{mutex_};
  auto& contact = foreign_nodes_[node];
  contact.reason = std::move(reason);
  contact.time = time;
  if (was_dialed) contact.dialed_at = time;
}

bool cluster_identity::is_address_foreign(node_id node, time_point now) const {
  std::lock_guard lock{mutex_};
  const auto it = foreign_nodes_.find(node);
  return it != foreign_nodes_.end() && it->second.dialed_at &&
         now - *it->second.dialed_at <= foreign_contact_ttl;
}

std::string cluster_identity::foreign_reason(node_id node, time_point now) const {
  std::lock_guard lock{mutex_};
  const auto it = foreign_nodes_.find(node);
  if (it == foreign_nodes_.end() || now - it->second.time > foreign_contact_ttl) return {};
  return it->second.reason;
}

cluster_id load_cluster_id(disk& storage) {
  auto stored = read_manifest(storage, node_file::cluster_id, message::Manifest::CLUSTER_ID);
  return stored ? cluster_id{stored->content.getClusterId()} : cluster_id{};
}

status store_cluster_id(disk& storage, cluster_id id) {
  return node_file::store(storage, node_file::cluster_id,
                          [id](auto content) { content.setClusterId(id.value); });
}

directory_origin load_origin(disk& storage) {
  auto stored = read_manifest(storage, node_file::origin, message::Manifest::ORIGIN);
  if (!stored) return {};
  const auto from = stored->content.getOrigin();
  return {{from.getProposedId()},
          read_names(from.getProposedNodes()),
          read_names(from.getFoundGroups())};
}

status store_origin(disk& storage, cluster_identity& identity, const directory_origin& origin) {
  auto stored =
      node_file::store(storage, node_file::origin, [&](message::Manifest::Builder content) {
        const auto& [id, nodes, groups] = origin;
        auto to = content.initOrigin();
        to.setProposedId(id.value);
        write_names(nodes, to.initProposedNodes(static_cast<unsigned>(nodes.size())));
        write_names(groups, to.initFoundGroups(static_cast<unsigned>(groups.size())));
      });
  if (stored) identity.set_origin(origin);
  return stored;
}

status store_first_view(disk& storage, cluster_identity& identity, const cluster_view& view) {
  const auto id = identity.id();

  // Unless this directory has taken part in the `init` of this cluster, it has found the groups in
  // existence, and must never create them.
  if (id.is_none() || id != identity.origin().proposed_id) {
    directory_origin found;
    for (const auto& each : view.placements) found.found_groups.push_back(each.first);
    if (auto stored = store_origin(storage, identity, found); !stored) return stored;
  }

  // The view comes last, so that a crash cannot leave a view without the origin and the id.
  if (!id.is_none())
    if (auto stored = store_cluster_id(storage, id); !stored) return stored;
  return store_view(storage, view);
}

std::string format_cluster_id(cluster_id id) {
  return fmt::format("{:016x}", id.value);
}

namespace rules {

status check_same_cluster(const std::string& cluster, const node_identity& self,
                          const node_identity& other, const endpoint& expected_address) {
  // If both nodes have an id, the ids decide.
  if (!self.id.is_none() && !other.id.is_none()) {
    if (self.id == other.id) return done{};
    return failure{
        errc::wrong_owner,
        "node '" + other.name + "' (cluster id " + format_cluster_id(other.id) + ") and node '" +
            self.name + "' (" + format_cluster_id(self.id) +
            ") belong to two clusters that are both named '" + cluster +
            "': correct the address in the configuration file of one of the nodes, or replace the "
            "data directory if it was copied from the other cluster"};
  }

  // Otherwise the other node must be where this node's configuration expects it.
  if (other.address.empty()) return done{};
  const auto claimed = parse_endpoint(other.address);
  if (claimed && may_be_same_endpoint(*claimed, expected_address)) return done{};
  return failure{errc::wrong_owner,
                 "node '" + other.name + "' has the address " + other.address +
                     " in its own configuration file but " + to_string(expected_address) +
                     " in the file of node '" + self.name +
                     "': either the nodes belong to two clusters named '" + cluster +
                     "', or one of the configuration files must be corrected"};
}

}  // namespace rules
}  // namespace understudy
