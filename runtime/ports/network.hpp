#pragma once
/// The interface that sends frames (serialized messages) to other nodes. A live node uses TCP
/// links, and nodes in one process deliver frames directly. The simulator delays, drops, duplicates
/// and reorders frames, and partitions the network.
///
/// Delivery is best-effort: lost frames are not retransmitted, and receivers must not rely on the
/// order of frames. An arriving frame is passed to actor_registry::deliver() on the receiving node.

#include <understudy/error.hpp>

#include "messages/frame.hpp"

#include <string>

namespace understudy {

/// Sends frames to other nodes without blocking.
class network {
 public:
  virtual ~network() = default;
  /// Queues `f` for delivery to node `to`. Callers whose protocol retries may ignore the result.
  /// @returns errc::none if the frame was queued, errc::overloaded if the frame exceeds
  ///   link.max_frame or the queue has reached link.max_inflight, and errc::unreachable if there is
  ///   currently no connection to the node.
  virtual errc send(node_id to, const frame& f) = 0;
  /// Returns the address and the error of the last failed attempt to connect to node `to`. Returns
  /// an empty string while the node is connected, and before the first failure. Thread-safe.
  virtual std::string dial_error(node_id /*to*/) const { return {}; }
};

}  // namespace understudy
