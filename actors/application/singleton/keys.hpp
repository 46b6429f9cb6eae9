#pragma once
/// The actor keys under which each node registers the parts of a singleton. In addition,
/// replica_key(name) addresses the actor that supervises this node's active or standby role.

#include "messages/ids.hpp"

#include <string>
#include <string_view>

namespace understudy::singletons {

/// Returns the registry key of the manager, the actor that starts and stops the instance of the
/// singleton `name` on each node.
inline actor_key manager_key(std::string_view name) {
  return actor_key_of("singleton-host/" + std::string{name});
}

}  // namespace understudy::singletons
