#pragma once
/// A local message that announces a node that was added to a replication group at run time. This
/// node's configuration file may lack the new node or list a different address. The heartbeat
/// monitor and the link broker receive the message, and handle duplicates idempotently.

#include "messages/ids.hpp"

#include <string>

namespace understudy {

struct node_discovered {
  node_id node;
  std::string name;
  std::string address;  ///< "host:port"
};

/// Returns the key of the link broker in the actor registry. Only live nodes with TCP links have a
/// link broker.
inline actor_key links_key() {
  return actor_key_of("links");
}

}  // namespace understudy
