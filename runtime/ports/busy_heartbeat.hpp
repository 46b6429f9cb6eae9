#pragma once
/// Tells the other nodes that this one is alive while its loop is busy with one long piece of work,
/// such as a slow handler or a large value. Meanwhile the loop sends no heartbeat and no vote, and
/// without the pulse another node would take over.
///
/// Live: datagrams from a thread of its own. Simulation: the node's fault "work". This base class
/// sends and hears nothing, so that long work looks like a failure. Thread-safe. A piece of work
/// that lasts longer than timing.work_max counts as a failure.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <cstdint>

namespace understudy {

class busy_heartbeat {
 public:
  virtual ~busy_heartbeat() = default;

  /// This node's loop has its turns. To be called from it every timing.heartbeat.
  virtual void on_loop_iteration() {}
  /// The loop now runs something of this name; null: it has ended. The name is shown to people if
  /// it takes long. It must never be freed.
  virtual void set_current_handler(const char* label) { (void)label; }
  /// Only this incarnation of `node` is believed; 0: none.
  virtual void set_incarnation(node_id node, std::uint64_t incarnation) {
    (void)node;
    (void)incarnation;
  }
  /// When `node`, which may be this one, was last known to be busy with one long piece of work: it
  /// lived then. The clock's epoch: never.
  virtual time_point last_busy_at(node_id node) const {
    (void)node;
    return {};
  }
};

/// While it lives, the loop runs that.
class handler_scope {
 public:
  handler_scope(busy_heartbeat& heartbeat, const char* label) : heartbeat_(heartbeat) {
    heartbeat_.set_current_handler(label);
  }
  ~handler_scope() { heartbeat_.set_current_handler(nullptr); }
  handler_scope(const handler_scope&) = delete;
  handler_scope& operator=(const handler_scope&) = delete;

 private:
  busy_heartbeat& heartbeat_;
};

}  // namespace understudy
