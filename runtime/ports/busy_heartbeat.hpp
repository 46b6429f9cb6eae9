#pragma once
/// The interface that tells other nodes that this node is alive while this node's event loop is
/// stalled in one long operation, such as a slow handler or a large value. A stalled loop sends no
/// regular heartbeats or votes, so without these extra messages (busy heartbeats) another node
/// would take over. A stall that exceeds timing.stall_timeout still counts as a failure.
///
/// A live node sends UDP datagrams from a separate thread. The simulator models busy nodes with the
/// fault "stall" and with simulate_work(). All functions are thread-safe.

#include "messages/ids.hpp"
#include "runtime/core/calls/running_work.hpp"
#include "runtime/ports/clock.hpp"

#include <cstdint>
#include <string>
#include <vector>

namespace understudy {

/// A handler that has not returned yet, and so blocks the event loop of its node.
struct blocking_handler {
  node_id node;
  std::string handler;
  work_subject subject;
  duration length{};  ///< For how long it has run, without pauses and waits for the disk.
};

/// Sends and receives busy heartbeats, which tell other nodes that a node is alive while its event
/// loop runs one long operation. This base class sends and receives nothing, so a long operation
/// looks like a node failure.
class busy_heartbeat {
 public:
  virtual ~busy_heartbeat() = default;

  /// Records that the event loop is making progress. The loop must call this function every
  /// timing.heartbeat.
  virtual void on_loop_iteration() {}
  /// Records that the event loop starts `work`. See handler_scope.
  virtual void begin_handler(const running_work& /*work*/) {}
  /// Records that the handler has returned to `outer`, or to no handler if `outer` is null.
  virtual void end_handler(const running_work* /*outer*/) {}
  /// Returns the handlers that are keeping nodes busy at the moment.
  virtual std::vector<blocking_handler> blocking_handlers() const { return {}; }
  /// Accepts busy heartbeats ("alive, but in a long operation") from `node` only if they carry
  /// `incarnation`, the id of that node's current process start. If `incarnation` is 0, ignores all
  /// busy heartbeats from `node`.
  virtual void set_incarnation(node_id /*node*/, std::uint64_t /*incarnation*/) {}
  /// Returns the most recent time at which `node`, which may be this node, was known to be alive
  /// but busy. Returns time_point{} if the node has never been busy.
  virtual time_point last_busy_at(node_id /*node*/) const { return {}; }
  /// Returns false if blocking_handlers() is certainly empty. Thread-safe, and costs next to
  /// nothing.
  virtual bool may_see_blocking_handler() const { return true; }
};

}  // namespace understudy
