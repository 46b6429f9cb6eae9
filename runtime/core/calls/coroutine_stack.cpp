// Destroying the root's frame destroys all frames of a stack. A *part* is one run of the stack from
// a resumption to its next wait.
//
// A stack ends in one of four ways, each of which leads to destroy_frames(): the root finishes, the
// actor that has started it ends, it is cancelled, or an awaited call drops its callback without
// running it.

#include "runtime/core/calls/coroutine_stack.hpp"

#include "runtime/core/calls/coroutine.hpp"

#include <utility>

namespace understudy::detail {

/// The callback of an awaited call. If it is destroyed without having run, nothing can resume the
/// stack any more, so it destroys the frames.
class coroutine_stack::resumption final : public continuation {
 public:
  resumption(std::weak_ptr<coroutine_stack> stack, coroutine_frame waiting)
      : stack_(std::move(stack)), waiting_(waiting) {}
  resumption(const resumption&) = delete;
  ~resumption() override {
    if (const auto stack = stack_.lock()) stack->destroy_frames();
  }

  void run() override {
    // Forget the stack first, so that the destructor leaves the frames alone.
    const auto stack = std::exchange(stack_, {}).lock();
    // The frames are gone if the actor has ended in the meantime.
    if (!stack || !stack->root_ || stack->end_if_cancelled()) return;
    waiting_.promise->keep_awaited_result();
    stack->resume(waiting_.handle);
  }
  void cancel() { stack_.reset(); }

 private:
  std::weak_ptr<coroutine_stack> stack_;
  coroutine_frame waiting_;
};

void coroutine_stack::start(coroutine<void>&& root) {
  // The actor's destructor is running, so nothing would ever resume or destroy the frames.
  actor_ = running_actor;
  if (actor_ != nullptr && actor_->end.stop_requested()) return;

  // The stack owns itself while it waits, because nobody else may hold it.
  const auto frame = coroutine_access::release(root);
  frame.promise->stack_ = this;
  root_ = frame.handle;
  self_ = shared_from_this();
  request_ = request_link::current();

  // The local variables may refer to the actor's members, and so must end before those do.
  if (actor_ != nullptr)
    on_actor_end_.emplace(actor_->end.get_token(), [this] { destroy_frames(); });
  resume(root_);
}

void coroutine_stack::cancel() {
  is_cancelled_ = true;
  end_if_cancelled();
}

bool coroutine_stack::end_if_cancelled() {
  if (!is_cancelled_ || !root_ || busy_frames_ > 0) return false;
  const auto keep_alive = shared_from_this();
  on_cancelled();
  destroy_frames();
  return true;
}

bool coroutine_stack::resume_on_completion(call_state& call, coroutine_frame waiting) {
  std::unique_ptr<continuation> next = std::make_unique<resumption>(weak_from_this(), waiting);
  --busy_frames_;
  if (call.continue_with(next)) return true;

  // The call is complete, so the frame goes on by itself, and must survive the callback.
  ++busy_frames_;
  static_cast<resumption&>(*next).cancel();
  return false;
}

/// Continues `frame`, until the stack waits again or ends.
void coroutine_stack::resume(std::coroutine_handle<> frame) {
  const auto keep_alive = shared_from_this();
  // A client's thread may continue one branch while the program's thread still starts the next.
  std::unique_lock lock{part_mutex_, std::defer_lock};
  if (actor_ == nullptr) lock.lock();
  ++busy_frames_;
  run_part([&] { resume_or_destroy(frame); });
}

// Like a callback, so that a rejection ends this request, and not the one that has resumed it.
void coroutine_stack::resume_for_request(std::coroutine_handle<> frame) {
  const auto keep_alive = shared_from_this();
  try {
    request_.run_callback([&] { resume_or_destroy(frame); });
  } catch (...) {
    // The code that resumes a frame is often the destructor of a guard, which must not throw.
    if (actor_ == nullptr || actor_ != running_actor) throw;
    actor_->fail_later(std::current_exception());
  }
}

void coroutine_stack::resume_or_destroy(std::coroutine_handle<> frame) try {
  frame.resume();
} catch (...) {
  // A coroutine whose exception has left resume() never reaches its end, so clean up here.
  destroy_frames();
  throw;
}

void coroutine_stack::on_root_exception() {
  // Throw the current exception again inside a part, where a subclass can handle it.
  run_part([] { throw; });
}

void coroutine_stack::on_root_end() noexcept {
  has_root_ended_ = true;
  // An empty part lets a subclass see the end, even if no part of this stack is running.
  run_part([] {});
  destroy_frames();
}

void coroutine_stack::charge(std::size_t bytes) {
  if (actor_ != nullptr) actor_->coroutine_bytes += bytes;
}

void coroutine_stack::discharge(std::size_t bytes) {
  if (actor_ != nullptr) actor_->coroutine_bytes -= bytes;
}

void coroutine_stack::release_result(std::shared_ptr<result_memory> result, std::size_t bytes) {
  if (!root_ || !result->is_opened_reply()) return discharge(bytes);

  const std::lock_guard lock{earlier_replies_mutex_};
  earlier_replies_.emplace_back(std::move(result), bytes);
  earlier_reply_bytes_ += bytes;
  // A few replies stay whatever their size, so that a loop can compare a page with the previous.
  constexpr std::size_t earlier_replies_min = 4;
  while (earlier_replies_.size() > earlier_replies_min &&
         earlier_reply_bytes_ > earlier_reply_bytes_max()) {
    const auto oldest_bytes = earlier_replies_.front().second;
    earlier_reply_bytes_ -= oldest_bytes;
    discharge(oldest_bytes);
    earlier_replies_.pop_front();
  }
}

void coroutine_stack::destroy_frames() {
  // The frames may use this object while they are destroyed, so it ends last.
  const auto last_owner = std::move(self_);
  on_actor_end_.reset();
  const auto root = std::exchange(root_, {});
  if (root) root.destroy();
  if (earlier_replies_.empty()) return;
  discharge(std::exchange(earlier_reply_bytes_, 0));
  earlier_replies_.clear();
}

}  // namespace understudy::detail
