#include "runtime/core/calls/coroutine.hpp"

#include <understudy/service.hpp>

namespace understudy::detail {

namespace {

/// Returns true if the current exception is one that ends only a request.
bool is_expected_failure() {
  try {
    throw;
  } catch (const rejected&) {
    return true;
  } catch (const unavailable&) {
    return true;
  } catch (const call_failure&) {
    return true;
  } catch (...) {
    return false;
  }
}

}  // namespace

bool coroutine_join::run(coroutine_frame awaiting, std::span<const coroutine_frame> helpers) {
  awaiting_ = awaiting;
  remaining_ = helpers.size() + 1;
  for (const auto& each : helpers) {
    each.promise->stack_ = awaiting.promise->stack_;
    each.promise->join_ = this;
    ++each.promise->stack_->busy_frames_;
    each.handle.resume();
  }
  return !arrive();
}

// After any other arrival, another thread may destroy this object and the stack at any moment.
bool coroutine_join::arrive() {
  auto& busy_frames = awaiting_.promise->stack_->busy_frames_;
  --busy_frames;
  if (--remaining_ > 0) return false;
  ++busy_frames;
  return true;
}

void coroutine_join::keep_exception() {
  auto& first = is_expected_failure() ? first_failure_ : first_bug_;
  if (!first.is_taken.exchange(true)) first.thrown = std::current_exception();
}

void coroutine_promise::unhandled_exception() {
  // The awaiting coroutine rethrows the exception at its `co_await`. A root has none.
  if (join_ == nullptr)
    stack_->on_root_exception();
  else
    join_->keep_exception();
}

std::coroutine_handle<> coroutine_promise::on_end() noexcept {
  if (join_ == nullptr) {
    stack_->on_root_end();  // Destroys this object.
    return std::noop_coroutine();
  }
  if (auto* const join = join_; join->arrive()) return join->awaiting_.handle;
  return std::noop_coroutine();
}

coroutine_promise::~coroutine_promise() {
  if (relay_ && relay_->target.promise != nullptr && stack_->actor_ != nullptr) {
    relay_->target = {};
    stack_->actor_->orphaned_relays.push_back(relay_);
  }
  for (auto& each : kept_results_) stack_->release_result(std::move(each.memory), each.bytes);
}

bool coroutine_promise::await_call(call_state& call, std::coroutine_handle<> own, await_site site,
                                   std::shared_ptr<result_memory> result) {
  awaited_ = {site, std::move(result)};
  if (stack_->resume_on_completion(call, {this, own})) return true;
  keep_awaited_result();
  return false;
}

std::coroutine_handle<> coroutine_promise::begin_foreign_wait(std::coroutine_handle<> own) {
  if (const auto request = stack_->request_.lock()) {
    request->begin_operation(/*may_write=*/false);
    is_in_foreign_wait_ = true;
  }
  const auto resume = [](frame_relay* relay) {
    const auto [promise, frame] = relay->target;
    if (promise == nullptr || promise->stack_->is_ending()) return;
    // The tail call keeps a loop over the application's own tasks from growing the thread's stack.
    if (promise->stack_->request_.is_current()) return frame.resume();
    promise->stack_->resume_for_request(frame);
  };
  const auto destroy = [](frame_relay* relay) {
    if (relay->target.handle) relay->target.handle.destroy();
  };
  if (!relay_) relay_ = std::make_shared<frame_relay>();
  *relay_ = {resume, destroy, {this, own}};
  return std::coroutine_handle<>::from_address(relay_.get());
}

void coroutine_promise::on_foreign_resumption() {
  if (relay_) relay_->target = {};
  end_foreign_wait();
}

void coroutine_promise::end_foreign_wait() {
  if (!std::exchange(is_in_foreign_wait_, false)) return;
  if (const auto request = stack_->request_.lock())
    request->end_operation(/*may_write=*/false, outcome_kind::done);
}

void coroutine_promise::keep_awaited_result() {
  release_results(awaited_.site);
  keep_result(awaited_.site, std::move(awaited_.memory));
}

void coroutine_promise::release_results(await_site site) {
  for (auto& each : kept_results_)
    if (each.site == site) stack_->release_result(std::move(each.memory), each.bytes);
  std::erase_if(kept_results_, [site](const kept_result& each) { return each.site == site; });
}

void coroutine_promise::keep_result(await_site site, std::shared_ptr<result_memory> result) {
  const auto bytes = result->size_bytes();
  stack_->charge(bytes);
  kept_results_.push_back({site, std::move(result), bytes});
}

}  // namespace understudy::detail
