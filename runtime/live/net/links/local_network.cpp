#include "runtime/live/net/links/local_network.hpp"

#include "runtime/node/node_actor.hpp"

#include <mutex>

namespace understudy {

void local_network::join(const node_ptr& node) {
  std::unique_lock lock{mutex_};
  nodes_[node->id] = node;
}

void local_network::leave(node_id node) {
  std::unique_lock lock{mutex_};
  nodes_.erase(node);
}

errc local_network::send(node_id to, const frame& f) {
  // Deliver without the lock, so that a send does not hold up a node that joins or leaves.
  node_ptr receiver;
  {
    std::shared_lock lock{mutex_};
    auto it = nodes_.find(to);
    if (it != nodes_.end()) receiver = it->second.lock();
  }
  if (!receiver) return errc::unreachable;

  // As on a real link, the sender does not learn that the receiving actor is missing.
  if (!receiver->registry->deliver(f)) report_dropped(*receiver, f, "no_actor");
  return errc::none;
}

}  // namespace understudy
