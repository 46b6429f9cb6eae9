#pragma once
/// A CAF actor that can be pinned to the thread of the I/O event loop, like a CAF broker. A request
/// then travels from the socket to the actor and back without a thread switch. Message handlers
/// must therefore not block, and must pass long-running work to the executor.
///
/// Pinning relies on this behavior of CAF's default_multiplexer:
/// - The multiplexer accepts any resumable of subtype io_actor, and takes over the reference that
///   enqueue() or launch() added.
/// - A resumable that is scheduled from the loop thread runs in the next iteration. A resumable
///   that is scheduled from another thread passes through a pipe.
/// - resume() runs the resumable and releases the reference.
/// - The multiplexer's destructor releases the resumables that remain in the pipe.

#include "runtime/caf/post.hpp"
#include "runtime/caf/systems.hpp"
#include "runtime/caf/task.hpp"

#include <caf/event_based_actor.hpp>
#include <kj/function.h>

#include <functional>
#include <utility>

namespace understudy {

class loop_actor : public caf::event_based_actor {
 public:
  /// Pins the actor to `loop`. If `loop` is null, CAF's scheduler runs the actor.
  loop_actor(caf::actor_config& config, actor_loop* loop)
      : caf::event_based_actor(config), loop_(loop) {}

  // Overrides of CAF's scheduling hooks.
  void launch(actor_loop* unit, bool lazy, bool hide) final;
  subtype_t subtype() const noexcept final;
#if UNDERSTUDY_CAF_1
  bool enqueue(caf::mailbox_element_ptr element, actor_loop* unit) final;
  resume_result resume(actor_loop* unit, std::size_t messages_max) final;
#else
  void enqueue(caf::mailbox_element_ptr element, actor_loop* unit) final;
  void enqueue(caf::strong_actor_ptr from, caf::message_id id, caf::message content,
               actor_loop* unit) final;
  caf::invoke_message_result consume(caf::mailbox_element& element) final;
#endif

 protected:
  /// Enables or disables direct dispatch, which bypasses CAF's handler lookup because the lookup
  /// costs more than most handlers do. With direct dispatch, the actor passes frames (serialized
  /// protocol messages) to receive() and runs tasks (closures) immediately. Only other messages
  /// reach the CAF behavior.
  void set_direct_dispatch(bool enabled);
  /// Extends direct dispatch to the values for which `handlers` has a handler. The behavior must
  /// have the same handlers, because CAF 1.x asks the behavior first.
  void set_direct_handlers(local_handlers handlers) {
    direct_handlers_ = std::move(handlers);
  }
  /// Lets the actor share a short time slice with the other such actors, in which they answer each
  /// other without a poll of the sockets in between. A poll costs more than a small handler. After
  /// the slice, the loop polls, and runs all other work. Call in the constructor.
  void run_in_slices() {
    runs_in_slices_ = loop_ != nullptr;
  }
  /// Sets a function `f(handle)` that runs for each message except a kill. `f` calls `handle()` to
  /// let the actor handle the message. Otherwise the message is dropped.
  void set_interceptor(std::function<void(kj::FunctionParam<void()>)> f) {
    interceptor_ = std::move(f);
  }

 private:
  virtual void receive(const frame&) {}
  /// Returns true if `content` needs no behavior, and has been handled.
  template <class Content>
  bool dispatch_directly(const Content& content);

  actor_loop* loop_;
  bool direct_dispatch_ = false;
  bool runs_in_slices_ = false;
  local_handlers direct_handlers_;
  std::function<void(kj::FunctionParam<void()>)> interceptor_;
};

}  // namespace understudy
