#include "runtime/node/context.hpp"

#include <algorithm>
#include <cstdio>

namespace us {

std::string node_context::name_of(node_id node) const {
  for (const auto& entry : nodes)
    if (entry.id == node) return entry.name;
  char text[20];
  std::snprintf(text, sizeof text, "%016llx", static_cast<unsigned long long>(node.value));
  return text;
}

bool node_context::has_node(node_id node) const {
  return std::any_of(nodes.begin(), nodes.end(), [&](const peer& m) { return m.id == node; });
}

std::int64_t node_context::date_ms() const {
  const auto middle = middle_of(clocks->shown(*ports.clock));
  return std::clamp(ports.clock->wall_ms(), middle.low_ms, middle.high_ms);
}

std::int64_t node_context::clock_ahead_ms(node_id node) const {
  return clocks->ahead_ms(node == id ? node_id{} : node, *ports.clock);
}

errc node_context::send(node_id to, const frame& f) const {
  if (to != id) return ports.network->send(to, f);
  return directory->deliver(f) ? errc::none : errc::unreachable;
}

}  // namespace us
