#pragma once
/// One started coroutine, the *root*, with the chain of coroutines that it awaits. Like the stack
/// of a thread, the chain runs, waits and ends as a whole: each frame owns the frame that it
/// awaits.
///
/// A stack owns itself from start() until its root ends. It ends earlier if the plain actor that
/// has started it ends, or if the call that it awaits will never complete.

#include <kj/function.h>

#include <coroutine>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>

namespace understudy {

template <class Value>
class coroutine;

namespace detail {

class call_state;

/// The plain actor whose code this thread is running, or null. Is stopped when that actor ends.
inline constinit thread_local const std::stop_source* running_actor = nullptr;

class coroutine_stack : public std::enable_shared_from_this<coroutine_stack> {
 public:
  virtual ~coroutine_stack() = default;

  /// Runs `root` until it first waits. Like each later step, passes on an exception of `root`.
  void start(coroutine<void> root);
  /// Continues `innermost`, a frame of this stack, when `call` completes.
  /// @returns false if the call is complete already, and the frame must continue by itself.
  bool resume_on_completion(call_state& call, std::coroutine_handle<> innermost);

  /// Is called by the root, inside the `catch` of an exception that has left it.
  void on_root_exception();
  /// Is called by the root at its end. Destroys the root's frame.
  void on_root_end() noexcept;

 protected:
  /// Runs the code from one `co_await` to the next, which throws what the root has thrown. An
  /// application's own awaitable resumes its frame directly, so the exception and the end of the
  /// root are steps too, which may be nested in another step.
  virtual void run_step(kj::FunctionParam<void()> step) { step(); }
  bool has_root_ended() const { return has_root_ended_; }

 private:
  class resumption;

  void resume(std::coroutine_handle<> innermost);
  void destroy_frames();

  std::coroutine_handle<> root_;
  bool has_root_ended_ = false;
  std::shared_ptr<coroutine_stack> self_;
  std::optional<std::stop_callback<std::function<void()>>> on_actor_end_;
};

}  // namespace detail

}  // namespace understudy
