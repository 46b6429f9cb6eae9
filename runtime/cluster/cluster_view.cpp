#include "runtime/cluster/cluster_view.hpp"

#include <algorithm>

namespace understudy {

const peer* cluster_view::find(node_id node) const {
  const auto found = std::ranges::find(nodes, node, &peer::id);
  return found == nodes.end() ? nullptr : &*found;
}

std::vector<node_id> cluster_view::replicas_of(std::string_view service,
                                               std::uint32_t partition) const {
  if (const auto found = placements.find(service); found != placements.end())
    return found->second.replicas.at(partition);
  std::vector<node_id> all;
  for (const auto& each : nodes) all.push_back(each.id);
  return all;
}

std::uint64_t cluster_view::placement_hash(std::string_view service) const {
  const auto found = placements.find(service);
  return found == placements.end() ? 0 : found->second.hash;
}

view_ptr view_cell::current() const {
  const std::lock_guard lock{mutex_};
  return current_;
}

bool view_cell::publish(cluster_view next) {
  const std::lock_guard lock{mutex_};
  if (next.version <= current_->version) return false;
  current_ = std::make_shared<const cluster_view>(std::move(next));
  return true;
}

}  // namespace understudy
