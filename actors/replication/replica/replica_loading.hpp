#pragma once
/// Indicates whether a local replica is still loading its data from disk. A loading replica replies
/// to no request. A frontend can check this state and ask its clients to retry later instead of
/// letting the clients wait for a timeout.

#include "messages/ids.hpp"
#include "runtime/node/context.hpp"

#include <string>

namespace understudy {

/// Returns the additional key under which `replica` is listed in the node's actor registry while
/// the replica is loading.
/// @internal
inline actor_key loading_key(actor_key replica) {
  return actor_key_of("opening/" + std::to_string(replica.value));
}

/// Returns true if the replica with the key `replica` (see replica_key()) is loading. Returns false
/// if the replica has finished loading or does not exist.
inline bool is_loading(const node_context& node, actor_key replica) {
  return static_cast<bool>(node.registry->find(loading_key(replica)));
}

}  // namespace understudy
