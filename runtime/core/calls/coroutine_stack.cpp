// A *stack* is a chain of coroutines that await each other, from the *root* to the *innermost* one,
// which waits for a call. Destroying the root's frame destroys all of them. A *step* is one run of
// the stack from a resumption to its next wait.
//
// A stack ends in one of three ways, each of which leads to destroy_frames(): the root finishes,
// the actor that has started it ends, or the awaited call drops its callback without running it.

#include "runtime/core/calls/coroutine_stack.hpp"

#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/calls/coroutine.hpp"

#include <utility>

namespace understudy::detail {

/// The callback of an awaited call. If it is destroyed without having run, nothing can resume the
/// stack any more, so it destroys the frames.
class coroutine_stack::resumption {
 public:
  resumption(std::weak_ptr<coroutine_stack> stack, std::coroutine_handle<> innermost)
      : stack_(std::move(stack)), innermost_(innermost) {}
  resumption(const resumption&) = delete;
  ~resumption() {
    if (const auto stack = stack_.lock()) stack->destroy_frames();
  }

  void run() {
    // Forget the stack first, so that the destructor leaves the frames alone.
    const auto stack = std::exchange(stack_, {}).lock();
    // The frames are gone if the actor has ended in the meantime.
    if (stack && stack->root_) stack->resume(innermost_);
  }
  void cancel() { stack_.reset(); }

 private:
  std::weak_ptr<coroutine_stack> stack_;
  std::coroutine_handle<> innermost_;
};

void coroutine_stack::start(coroutine<void> root) {
  // The actor's destructor is running, so nothing would ever resume or destroy the frames.
  if (running_actor != nullptr && running_actor->stop_requested()) return;

  // The stack owns itself while it waits, because nobody else may hold it.
  root_ = root.release_as_root_of(*this);
  self_ = shared_from_this();

  // The local variables may refer to the actor's members, and so must end before those do.
  if (running_actor != nullptr)
    on_actor_end_.emplace(running_actor->get_token(), [this] { destroy_frames(); });
  resume(root_);
}

bool coroutine_stack::resume_on_completion(call_state& call, std::coroutine_handle<> innermost) {
  const auto pending = std::make_shared<resumption>(weak_from_this(), innermost);
  shared_function<void()> callback = [pending] { pending->run(); };
  if (call.add_callback_if_pending(callback)) return true;

  // The call is complete, so the frame goes on by itself, and must survive the callback.
  pending->cancel();
  return false;
}

/// Continues the stack at its innermost coroutine, until it waits again or ends.
///
/// Outside an actor, another thread may continue the stack as soon as it waits. This function
/// therefore touches no member after a step that has not thrown.
void coroutine_stack::resume(std::coroutine_handle<> innermost) {
  const auto keep_alive = shared_from_this();
  run_step([&] {
    try {
      innermost.resume();
    } catch (...) {
      // A coroutine whose exception has left resume() never reaches its end, so clean up here.
      destroy_frames();
      throw;
    }
  });
}

void coroutine_stack::on_root_exception() {
  // Throw the current exception again inside a step, where a subclass can handle it.
  run_step([] { throw; });
}

void coroutine_stack::on_root_end() noexcept {
  has_root_ended_ = true;
  // An empty step lets a subclass see the end, even if no step of this stack is running.
  run_step([] {});
  destroy_frames();
}

void coroutine_stack::destroy_frames() {
  // The frames may use this object while they are destroyed, so it ends last.
  const auto last_owner = std::move(self_);
  on_actor_end_.reset();
  const auto root = std::exchange(root_, {});
  if (root) root.destroy();
}

}  // namespace understudy::detail
