#pragma once
/// The coroutine type that awaits calls and jobs.

#include "runtime/core/calls/call_transport.hpp"

namespace understudy {

/// The return type of a coroutine that awaits calls and jobs, and whose end nobody awaits. The
/// coroutine starts at once. An exception that leaves it has the effect of an exception from a
/// callback, or from a handler if the coroutine is the handler of a plain actor. If that actor
/// ends, a suspended coroutine is destroyed before the actor's object.
struct coroutine {
  /// @internal The promise type that C++ requires.
  struct promise_type {
    promise_type() = default;  // An aggregate would be initialized from the arguments.
    coroutine get_return_object() {
      return {wrapper = std::make_shared<detail::step_wrapper>(),
              std::coroutine_handle<promise_type>::from_promise(*this)};
    }
    std::suspend_never initial_suspend() noexcept { return {}; }
    /// The end is a step of its own, because an application's awaitable resumes without a wrapper.
    std::suspend_never final_suspend() noexcept {
      if (const auto wrap = *std::exchange(wrapper, nullptr)) wrap([] {});
      return {};
    }
    void return_void() {}
    /// Passes the exception to the wrapper, or to whoever has started or resumed the coroutine.
    void unhandled_exception() {
      *wrapper ? (*wrapper)([] { throw; }) : throw;
    }

    std::shared_ptr<detail::step_wrapper> wrapper;
  };

  /// @internal Expires when the coroutine ends.
  std::weak_ptr<detail::step_wrapper> wrapper;
  std::coroutine_handle<> frame;  ///< @internal Valid while the coroutine is suspended.
};

}  // namespace understudy
