#pragma once
/// Implements the `network` interface for nodes that run in the same process. A frame is passed
/// directly to the receiving node's actor registry, without copying. All nodes of the process share
/// one instance. Thread-safe.

#include "runtime/node/context.hpp"
#include "runtime/ports/network.hpp"

#include <shared_mutex>
#include <unordered_map>

namespace understudy {

class local_network final : public network {
 public:
  void join(const node_ptr& node);
  /// Removes `node` from the network. Later sends to the node return errc::unreachable.
  void leave(node_id node);

  errc send(node_id to, const frame& f) override;

 private:
  std::shared_mutex mutex_;
  std::unordered_map<node_id, std::weak_ptr<const node_context>> nodes_;
};

}  // namespace understudy
