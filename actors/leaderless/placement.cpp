#include "actors/leaderless/placement.hpp"

#include "actors/leaderless/preference_list.hpp"
#include "runtime/storage/log/segment_files.hpp"
#include "runtime/storage/manifest.hpp"

#include <xxhash.h>

#include <algorithm>
#include <utility>

namespace understudy::leaderless {

namespace {

result<placement> load_placement(disk& storage, const std::string& directory) {
  auto stored = read_manifest(storage, manifest_path(directory), message::Manifest::PLACEMENT);
  if (!stored) return stored.error();
  const auto from = stored->content.getPlacement();
  placement table{from.getVersion(), from.getPartitions(), from.getReplicas(), {}};
  for (const auto node : from.getNodes()) table.nodes.emplace_back(node.cStr());
  return table;
}

std::string describe(const placement& table) {
  std::string text = std::to_string(table.replicas) + " of the nodes ";
  for (std::size_t i = 0; i < table.nodes.size(); ++i) text += (i > 0 ? ", " : "") + table.nodes[i];
  return text;
}

}  // namespace

bool placement::stores(const std::string& node, std::uint32_t partition) const {
  std::vector<node_id> ids;
  for (const auto& each : nodes) ids.push_back(node_id_of(each));
  const auto owners = replicas_of({partition, partitions}, ids, replicas);
  return std::ranges::find(owners, node_id_of(node)) != owners.end();
}

placement make_placement(std::vector<std::string> nodes, std::size_t replicas,
                         std::uint32_t partitions) {
  std::ranges::sort(nodes);
  const auto count = replicas == 0 ? nodes.size() : std::min(replicas, nodes.size());
  return {1, partitions, count, std::move(nodes)};
}

std::uint64_t placement_hash(const placement& table) {
  const auto text = std::to_string(table.partitions) + " partitions on " + describe(table);
  return XXH3_64bits_withSeed(text.data(), text.size(), table.version);
}

status store_placement(disk& storage, const std::string& directory, const placement& table) {
  if (auto made = make_log_directory(storage, directory); !made) return made;
  return write_manifest(storage, manifest_path(directory), [&](message::Manifest::Builder content) {
    auto to = content.initPlacement();
    to.setVersion(table.version);
    to.setPartitions(table.partitions);
    to.setReplicas(table.replicas);
    auto nodes = to.initNodes(static_cast<unsigned>(table.nodes.size()));
    for (unsigned i = 0; i < nodes.size(); ++i) nodes.set(i, table.nodes[i].c_str());
  });
}

status store_or_verify_placement(disk& storage, const std::string& directory,
                                 const placement& configured) {
  const auto stored = load_placement(storage, directory);
  if (!stored && stored.error().code == errc::not_found)
    return store_placement(storage, directory, configured);
  if (!stored) return stored.error();
  if (*stored == configured) return done{};
  return failure{
      errc::invalid_config,
      "the records of " + directory.substr(0, directory.find('/')) + " are on " +
          describe(*stored) + ", but the configuration places them on " + describe(configured) +
          ": rebalancing is not supported. Restore the previous nodes and replicas settings. "
          "If a wrong configuration file created only this directory, empty only this directory"};
}

}  // namespace understudy::leaderless
