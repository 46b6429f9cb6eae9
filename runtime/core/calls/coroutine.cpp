#include "runtime/core/calls/coroutine.hpp"

#include <algorithm>

namespace understudy::detail {

void coroutine_promise::unhandled_exception() {
  // The awaiting coroutine rethrows the exception at its `co_await`. A root has none.
  if (awaiting_frame_)
    thrown_ = std::current_exception();
  else
    stack_->on_root_exception();
}

void coroutine_promise::keep_result(int line, std::shared_ptr<const void> result) {
  auto& latest = kept_results_[line];
  // The oldest result of the line drops out at the end.
  std::shift_right(latest.begin(), latest.end(), 1);
  latest.front() = std::move(result);
}

bool coroutine_promise::run_for(coroutine_promise& awaiting, std::coroutine_handle<> awaiting_frame,
                                std::coroutine_handle<> own) {
  stack_ = awaiting.stack_;
  awaiting_frame_ = awaiting_frame;
  own.resume();

  // The coroutine has either ended or suspended, and may end on another thread at any moment. This
  // function and on_end() both set the flag, and whichever comes second continues the awaiting
  // coroutine. Here, that means returning false, so that it does not suspend.
  const bool has_ended = is_half_done_.exchange(true);
  return !has_ended;
}

std::coroutine_handle<> coroutine_promise::on_end() noexcept {
  if (!awaiting_frame_) {
    stack_->on_root_end();  // Destroys this object.
    return std::noop_coroutine();
  }

  // See run_for(). If that function has not set the flag yet, it continues the awaiting coroutine.
  const bool is_awaiting_suspended = is_half_done_.exchange(true);
  if (is_awaiting_suspended) return awaiting_frame_;
  return std::noop_coroutine();
}

}  // namespace understudy::detail
