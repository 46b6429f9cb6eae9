#include "runtime/node/cluster/node_status.hpp"

#include <algorithm>

namespace understudy {

std::string to_string(node_state state) {
  switch (state) {
    case node_state::unknown: return "unknown";
    case node_state::alive: return "alive";
    case node_state::suspected: return "suspected";
  }
  return "unknown";
}

actor_key monitor_key() {
  return actor_key_of("monitor");
}

std::vector<node_status> node_status_table::snapshot() const {
  std::lock_guard lock{mutex_};
  return nodes_;
}

void node_status_table::put(const node_status& info) {
  std::lock_guard lock{mutex_};
  const auto it = std::ranges::find(nodes_, info.node, &node_status::node);
  if (it == nodes_.end())
    nodes_.push_back(info);
  else
    *it = info;
}

void node_status_table::record_contact(node_id node, time_point time) {
  std::lock_guard lock{mutex_};
  for (auto& entry : nodes_)
    if (entry.node == node) entry.last_contact = time;
}

void node_status_table::erase(node_id node) {
  std::lock_guard lock{mutex_};
  std::erase_if(nodes_, [node](const node_status& entry) { return entry.node == node; });
}

}  // namespace understudy
