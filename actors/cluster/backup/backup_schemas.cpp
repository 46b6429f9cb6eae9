#include "actors/cluster/backup/backup_schemas.hpp"

#include "actors/cluster/schemas/schema_rules.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "messages/text.hpp"

#include <algorithm>

namespace understudy::backup {

namespace {

/// See message::BackupReply::Schemas.
struct node_schemas {
  std::string node;
  std::uint64_t view_version = 0;
  std::string catalog;
  schema_catalog versions;  ///< Never empty.
  std::string accepted;

  const program_schemas& program() const { return versions.back(); }
};

result<node_schemas> fetch_schemas(const agent_client& agents, const std::string& node) {
  const auto bytes = agents.call(node, step::DESCRIBE_SCHEMAS, [](auto) {});
  if (!bytes) return bytes.error();
  const entities::stored_record<message::BackupReply> reply{*bytes};
  const auto schemas = reply->getSchemas();
  auto versions = decode_catalog(text_of(schemas.getVersions()));
  if (!versions || versions->empty())
    return failure{errc::invalid_input, "node " + node + " has sent malformed schemas"};
  return node_schemas{node, schemas.getViewVersion(), std::string{text_of(schemas.getCatalog())},
                      std::move(*versions), schemas.getAcceptedChange()};
}

/// Returns the catalog of the newest cluster view that any of `nodes` has.
const std::string& newest_catalog(const std::vector<node_schemas>& nodes) {
  return std::ranges::max_element(nodes, {}, &node_schemas::view_version)->catalog;
}

/// Sorts the nodes by the age of their programs, because a new version must keep the names of an
/// old one but not the reverse. Fails if the cluster view does not list a program.
status sort_by_release(std::vector<node_schemas>& nodes) {
  const auto listed = decode_catalog(newest_catalog(nodes));
  if (!listed) return listed.error();
  // The catalog lists the programs from the oldest to the newest.
  const auto release = [&](const node_schemas& each) {
    return std::ranges::find(*listed, each.program().fingerprint, &program_schemas::fingerprint);
  };
  for (const auto& each : nodes)
    if (release(each) == (*listed).end())
      return failure{errc::unreachable, "the cluster has not accepted the program of node " +
                                            each.node +
                                            "; run the same version on all nodes, and try again"};
  std::ranges::stable_sort(nodes, {}, release);
  return done{};
}

}  // namespace

result<std::string> collect_catalog(const agent_client& agents) {
  // One answer is enough, since a backup must work while some nodes are down.
  std::vector<node_schemas> nodes;
  failure last_error;
  for (const auto& each : agents.nodes()) {
    if (auto found = fetch_schemas(agents, each))
      nodes.push_back(std::move(*found));
    else
      last_error = found.error();
  }
  if (nodes.empty()) return last_error;

  auto catalog = newest_catalog(nodes);
  // Add the versions that run on the nodes, which the view may not list yet. A version from before
  // an accepted change is incompatible with the catalog, and is left out.
  for (const auto& each : nodes)
    if (auto next = add_versions(catalog, each.versions, each.accepted)) catalog = std::move(*next);

  // Keep only the services that the backup contains.
  std::set<std::string> services;
  for (const auto& [name, layout] : agents.services()) services.insert(name);
  return select_services(catalog, services);
}

status adopt_catalog(const agent_client& agents, const manifest& content,
                     std::string_view accepted) {
  if (content.schemas.empty()) return done{};

  // Every node will read the records, so every node must answer.
  std::vector<node_schemas> nodes;
  for (const auto& each : agents.nodes()) {
    auto found = fetch_schemas(agents, each);
    if (!found) return found.error();
    nodes.push_back(std::move(*found));
  }

  // Check the programs against the backup's catalog, in the order in which they were released.
  if (auto sorted = sort_by_release(nodes); !sorted) return sorted;
  auto catalog = content.schemas;
  for (const auto& each : nodes) {
    auto next = add_schemas_to_backup(catalog, each.program(), accepted);
    if (!next) return failure{next.error().code, "node " + each.node + ": " + next.error().text};
    catalog = std::move(*next);
  }

  // Commit the result through the first node that succeeds.
  catalog_update update{*decode_catalog(catalog)};
  for (const auto& [name, count] : content.partitions) update.restored_services.insert(name);
  status outcome = done{};
  for (const auto& each : agents.nodes()) {
    outcome = agents.adopt_schemas(each, encode_catalog_update(update));
    if (outcome) break;
  }
  return outcome;
}

}  // namespace understudy::backup
