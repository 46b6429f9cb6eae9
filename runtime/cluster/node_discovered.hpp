#pragma once
/// A node that was added to a group while this one runs. This node's configuration file may lack
/// it, or have another address for it. Sent to the heartbeat monitor and to the links; sending it
/// again does no harm.

#include "messages/ids.hpp"

#include <string>

namespace understudy {

struct node_discovered {
  node_id node;
  std::string name;
  std::string address;  ///< "host:port"
};

/// The links are listed under this key, where there are any (live).
inline actor_key links_key() {
  return actor_key_of("links");
}

}  // namespace understudy
