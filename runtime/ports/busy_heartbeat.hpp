#pragma once
/// The interface that tells other nodes that this node is alive while this node's event loop is
/// stalled in one long operation, such as a slow handler or a large value. A stalled loop sends no
/// regular heartbeats or votes, so without these extra messages (busy heartbeats) another node
/// would take over. A stall that exceeds timing.stall_timeout still counts as a failure.
///
/// A live node sends UDP datagrams from a separate thread. The simulator models busy nodes with the
/// fault "stall" and with simulate_work(). All functions are thread-safe.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <cstdint>
#include <string>
#include <string_view>

namespace understudy {

/// Sends and receives busy heartbeats, which tell other nodes that a node is alive while its event
/// loop runs one long operation. This base class sends and receives nothing, so a long operation
/// looks like a node failure.
class busy_heartbeat {
 public:
  virtual ~busy_heartbeat() = default;

  /// Records that the event loop is making progress. The loop must call this function every
  /// timing.heartbeat.
  virtual void on_loop_iteration() {}
  /// Sets the label of the handler that the event loop is running, or null when the handler has
  /// returned. The label appears in log messages about slow handlers and must never be freed.
  /// `key` is the key of the handler's entity, or empty.
  virtual void set_current_handler(const char* label, std::string_view key) {
    (void)label;
    (void)key;
  }
  /// Accepts busy heartbeats ("alive, but in a long operation") from `node` only if they carry
  /// `incarnation`, the id of that node's current process start. If `incarnation` is 0, ignores all
  /// busy heartbeats from `node`.
  virtual void set_incarnation(node_id node, std::uint64_t incarnation) {
    (void)node;
    (void)incarnation;
  }
  /// Returns the most recent time at which `node`, which may be this node, was known to be alive
  /// but busy. Returns time_point{} if the node has never been busy.
  virtual time_point last_busy_at(node_id node) const {
    (void)node;
    return {};
  }
};

/// Returns a copy of `label` that is never freed. Equal labels share one copy. Thread-safe.
const char* intern_handler_label(const std::string& label);

/// A scope guard that labels the running handler. The node reports a labeled handler that is slow,
/// and exits if the handler does not return within timing.stall_timeout.
class handler_scope {
 public:
  /// Publishes `label` as the name of the running message handler, for log messages about slow
  /// handlers. The label must never be freed.
  handler_scope(busy_heartbeat& heartbeat, const char* label) : heartbeat_(heartbeat) {
    heartbeat_.set_current_handler(label, {});
  }
  /// Clears the label of the current handler.
  ~handler_scope() { heartbeat_.set_current_handler(nullptr, {}); }
  handler_scope(const handler_scope&) = delete;
  handler_scope& operator=(const handler_scope&) = delete;

 private:
  busy_heartbeat& heartbeat_;
};

}  // namespace understudy
