#pragma once
/// A local message that announces a node that is new in the cluster view, or has a new address. The
/// message goes to
/// the heartbeat monitor (the failure detector) and to the link broker (the owner of the TCP
/// connections). Both tolerate duplicates.

#include "messages/ids.hpp"

#include <string>

namespace understudy {

struct node_discovered {
  node_id node;
  std::string name;
  std::string address;  ///< "host:port"
};

/// Returns the key under which the link broker (the actor that owns the TCP connections to other
/// nodes) is registered in the node's actor registry. Nodes that do not communicate over real TCP
/// connections have no link broker.
inline actor_key links_key() {
  return actor_key_of("links");
}

}  // namespace understudy
