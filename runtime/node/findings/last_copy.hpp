#pragma once
/// Keeps the verdict from being healthy while a node holds the last copy of committed writes, which
/// a diverged replica has set aside (runtime/storage/quarantine.hpp). The node's data directory
/// monitor watches such files, because they outlive their replica.

#include "runtime/node/former_member.hpp"

namespace understudy {

/// Tells the data directory monitor that the replica in `directory` may have a last copy.
struct last_copy_found {
  std::string directory;
};

/// Makes the node report the last copies in the replica's `directory`, until an operator has
/// restored or deleted them. Thread-safe.
inline void watch_last_copies(const node_context& node, std::string directory) {
  post(node.registry->find(data_directory_monitor_key()), last_copy_found{std::move(directory)});
}

}  // namespace understudy
