#include "actors/cluster/metadata/service_rules.hpp"

#include "actors/cluster/schemas/schema_rules.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/core/printable.hpp"
#include "runtime/node/findings/notices.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy::metadata {

namespace {

/// Returns the latest report of `node`, or null.
const node_room* find_report(const cluster_room& room, node_id node) {
  if (!room.nodes) return nullptr;
  const auto found = room.nodes->find(node);
  return found == room.nodes->end() ? nullptr : &found->second;
}

/// Returns why `node` forbids the deletion of the service `name`, or an empty string.
std::string obstacle_to_deletion(const peer& node, const std::string& name,
                                 const command_context& context) {
  // A silent node may run the service, or have the only copy of a message to it.
  const auto* report = find_report(context.room, node.id);
  if (report == nullptr || context.absent.contains(node.id))
    return node.name + " is unreachable; start the node, or remove it";

  const auto unused = report->unused_services.find(name);
  if (unused == report->unused_services.end())
    return node.name + " runs it, or has just started; upgrade to a version without the service";
  if (unused->second.is_awaited)
    return fmt::format(
        "messages on {} wait for it, or the node is still loading its replicas; run a version with "
        "the service until `pending` lists none of its work",
        node.name);
  return {};
}

}  // namespace

status delete_service(cluster_view& view, const std::string& name, const command_context& context) {
  const auto placed = view.placements.find(name);
  const bool is_placed =
      placed != view.placements.end() && !placed->second.is_lease() && name != metadata_group_name;
  const auto settings = without_service(upgrade_stored(view.settings.text), name).text();
  const bool has_table = settings != view.settings.text;

  // A repeated command finds the service deleted.
  if (!is_placed && !has_table) {
    if (view.deleted_services.contains(name)) return done{};
    return failure{errc::invalid_config,
                   "the cluster has no service \"" + printable(name) + "\"; see `settings show`"};
  }

  // A service that was never placed has neither files nor messages.
  if (is_placed) {
    for (const auto& each : view.nodes)
      if (const auto obstacle = obstacle_to_deletion(each, name, context); !obstacle.empty())
        return failure{errc::invalid_config, "\"" + name + "\" was not deleted: " + obstacle};

    auto schemas = forget_service(view.schemas.get(), name);
    if (!schemas) return schemas.error();
    view.schemas = shared_bytes{std::move(*schemas)};
    view.placements.erase(placed);
    for (auto& each : view.nodes) std::erase(each.missing_groups, name);
  }
  view.deleted_services[name] = view.version;
  if (has_table) view.settings = {settings, view.version};
  return done{};
}

std::vector<finding> find_unused_services(const cluster_view& view, const cluster_room& room) {
  std::vector<finding> found;
  for (const auto& [name, group] : view.placements) {
    if (group.is_lease() || !view.is_dropped(name)) continue;
    std::uint64_t bytes = 0;
    for (const auto& each : view.nodes) {
      const auto* report = find_report(room, each.id);
      if (report != nullptr && report->unused_services.contains(name))
        bytes += report->unused_services.at(name).bytes;
    }
    found.push_back(findings::service_unused(name, bytes));
  }
  return found;
}

}  // namespace understudy::metadata
