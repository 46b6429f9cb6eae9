#pragma once
/// Whether a replica of this node still reads its disk. Until it has, it answers nobody: a way in
/// that knows it can tell its clients to come back later, instead of having them wait for nothing.

#include "messages/ids.hpp"
#include "runtime/node/context.hpp"

#include <string>

namespace understudy {

/// A seat is listed in its node's directory under this key, too, while its disk is read.
inline actor_key loading_key(actor_key replica) {
  return actor_key_of("opening/" + std::to_string(replica.value));
}

/// `seat`: see seat_key(). False: it has read everything, or is not there.
inline bool is_loading(const node_context& node, actor_key replica) {
  return static_cast<bool>(node.registry->find(loading_key(replica)));
}

}  // namespace understudy
