#pragma once
/// Runs an ordinary CAF actor as the child of an actor that handles only tasks.
///
/// The child talks to a stand-in for the parent: a CAF actor that passes each message on to the
/// parent as a task. The child's messages thus reach the parent as timers do, and need no place
/// in the parent's behavior. The stand-in ends with the child, and reports why.

#include "runtime/caf/version.hpp"

#include <caf/actor.hpp>
#include <caf/message.hpp>
#if !UNDERSTUDY_CAF_1
#include <caf/make_message.hpp>
#endif

#include <functional>
#include <string>
#include <utility>

namespace understudy {

/// A handle to a CAF actor that actor::spawn_child() has started. Copies refer to the same child,
/// and the child keeps running if all copies are destroyed.
class child_actor {
 public:
  /// Spawns and returns the child. `parent` is the handle to which the child can send.
  using factory = std::function<caf::actor(caf::actor_system& system, const caf::actor& parent)>;
  /// @internal The functions that run in the parent.
  struct callbacks {
    std::function<void(caf::message&)> on_message;  ///< Receives each message of the child.
    /// Runs last. `failure` is empty if the child has quit normally, or after kill().
    std::function<void(const std::string& failure)> on_end;
  };

  /// Creates a handle without a child, whose functions do nothing.
  child_actor() = default;
  /// @internal Spawns a child of `parent`. Propagates the exceptions of `spawn`.
  child_actor(const caf::actor& parent, const factory& spawn, callbacks run_in_parent);

  /// Sends a CAF message to the child. The result of the child's handler returns to the parent as
  /// a message. Does nothing if the child has ended.
  template <class... Values>
  void send(Values&&... values) const {
    send_message(caf::make_message(std::forward<Values>(values)...));
  }
  /// Ends the child after the current handler. The parent does not fail.
  void kill() const;

 private:
  void send_message(caf::message content) const;

  caf::actor child_;
  caf::actor stand_in_;
};

}  // namespace understudy
