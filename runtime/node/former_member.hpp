#pragma once
/// Ends a node that is no longer a member of its cluster. The node's data directory monitor stores
/// the reason, so that the node does not start again on the same directory.

#include "runtime/node/context.hpp"

#include <string>

namespace understudy {

/// Tells the data directory monitor that the node is no longer a member of its cluster.
struct membership_ended {
  std::string text;  ///< The explanation for the operator.
};

inline actor_key data_directory_monitor_key() {
  return actor_key_of("data directory monitor");
}

/// Marks the data directory as the directory of a former member (recovery_marks.hpp), and makes the
/// node exit with an error. Call when the configured node `successor` has rejected this node with a
/// cluster id that supersedes this node's id.
void stop_as_former_member(const node_context& node, const std::string& successor);

/// Marks the data directory and stops the node, because an operator has removed the node from the
/// cluster. Thread-safe.
void stop_as_removed_node(const node_context& node);

}  // namespace understudy
