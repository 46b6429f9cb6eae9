#pragma once
/// Ends a node that is no longer a member of its cluster. The node's data directory monitor marks
/// the directory, so that the node does not start again (former_member_mark.hpp).

#include "runtime/caf/post.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/context.hpp"

namespace understudy {

/// Tells the data directory monitor that the node is no longer a member of its cluster.
struct membership_ended {
  exclusion what;
};

inline actor_key data_directory_monitor_key() {
  return actor_key_of("data directory monitor");
}

/// Makes the node exit with an error, because the cluster has removed or replaced it. Thread-safe.
inline void stop_as_former_member(const node_context& node, exclusion what = exclusion::node) {
  post(node.registry->find(data_directory_monitor_key()), membership_ended{what});
}

}  // namespace understudy
