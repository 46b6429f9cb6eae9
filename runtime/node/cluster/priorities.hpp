#pragma once
/// The priorities of nodes (the key `priority`). A node with a higher priority is preferred as the
/// leader of a partition, and as the holder of a singleton or of virtual addresses.

#include "messages/ids.hpp"

#include <map>

namespace understudy {

/// The priority of a node whose configuration names none. It is also the lowest priority.
inline constexpr unsigned default_priority = 1;

/// Priorities from 1 to 100. Nodes that are not listed have `default_priority`.
using priority_map = std::map<node_id, unsigned>;

inline unsigned priority_of(node_id node, const priority_map& priorities) {
  const auto found = priorities.find(node);
  return found == priorities.end() ? default_priority : found->second;
}

}  // namespace understudy
