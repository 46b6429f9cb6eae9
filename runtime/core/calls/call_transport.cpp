// After the checks of a call's arguments and request_link, the file has the two objects that a
// caller shares with the thread that delivers results:
// - call_state holds the outcome of one call. It completes once, and then runs the callbacks and
//   wakes the waiting threads.
// - watch_state delivers the values of one watch, until the watch ends or is cancelled.

#include "runtime/core/calls/call_transport.hpp"

#include <understudy/record.hpp>
#include <understudy/service.hpp>

#include "runtime/core/calls/receiver_info.hpp"
#include "runtime/core/pooled.hpp"
#include "runtime/core/strings.hpp"

#include <algorithm>
#include <cstring>
#include <stdexcept>
#include <utility>

namespace understudy::detail {

namespace {

constexpr std::size_t open_request_id_bytes_max = 32;
constexpr std::size_t rejection_code_bytes_max = 64;

/// The pool overwrites only the first word of a block, which is the place for the segment table.
using segment_pool = block_pool<(1 + short_message_words) * sizeof(capnp::word), call_body>;

/// Two cache lines, which hold a callback with a few captures.
constexpr std::size_t pooled_continuation_bytes = 128;
using continuation_pool = block_pool<pooled_continuation_bytes, continuation>;

}  // namespace

std::shared_ptr<call_body> call_body::make() {
  return make_pooled<call_body>();
}

call_body::~call_body() noexcept {
  if (pooled_ == nullptr) return;
  const auto used = getSegmentsForOutput()[0];
  std::memset(static_cast<void*>(pooled_ + 1), 0, used.asBytes().size());
  segment_pool::give_back(pooled_);
}

std::size_t call_body::heap_words_for(unsigned words_min) const {
  // Cap'n Proto first asks for the root pointer alone, so the first segment always suffices.
  if (pooled_ == nullptr) return 0;
  // Each further segment doubles the message, so that their number stays small. The limit keeps a
  // small field behind a very large one from zeroing as much memory again.
  constexpr std::size_t growth_words_max = (1u << 20) / sizeof(capnp::word);
  return std::max<std::size_t>(words_min, std::min(allocated_words_, growth_words_max));
}

kj::ArrayPtr<capnp::word> call_body::allocateSegment(unsigned words_min) {
  const auto words = heap_words_for(words_min);
  if (words == 0) {
    pooled_ = static_cast<capnp::word*>(segment_pool::take());
    allocated_words_ = short_message_words;
    return {pooled_ + 1, short_message_words};
  }
  allocated_words_ += words;
  further_segments_.push_back(std::make_unique<capnp::word[]>(words));
  return {further_segments_.back().get(), words};
}

void* continuation::operator new(std::size_t bytes) {
  return bytes <= pooled_continuation_bytes ? continuation_pool::take() : ::operator new(bytes);
}

void continuation::operator delete(void* memory, std::size_t bytes) {
  if (bytes <= pooled_continuation_bytes)
    continuation_pool::give_back(memory);
  else
    ::operator delete(memory);
}

const submit_options& call_options::defaults() {
  // Never destroyed, because another thread may still make a call while the process exits.
  static const auto& none = *new submit_options{};
  return none;
}

void check_request_id(std::string_view id) {
  const bool has_valid_size = !id.empty() && id.size() <= open_request_id_bytes_max;
  if (!has_valid_size || !std::ranges::all_of(id, is_ascii_alnum))
    throw rejected{
        "the id of an open request has 1 to 32 letters and digits; pass the id of an "
        "accepted call"};
}

void check_timeout(std::chrono::milliseconds timeout) {
  if (timeout.count() < 0 || timeout > call_timeout_max)
    throw rejected{"the timeout of a call is " + std::to_string(timeout.count()) +
                   " ms; choose at most five minutes, and resume() a request that takes longer"};
}

std::string checked_error_code(std::string code) {
  const auto is_valid = [](char c) {
    return is_ascii_alnum(c) || c == '_' || c == '-' || c == '.';
  };
  if (code.size() <= rejection_code_bytes_max && std::ranges::all_of(code, is_valid)) return code;
  throw std::invalid_argument{"the code " + quote_key(code) +
                              " of a rejection must have at most 64 letters, digits, '_', '-' and "
                              "'.'; pass the text first, and the code second"};
}

failed_call::~failed_call() {
  // An accepted request goes on, and has not failed.
  if (report && !is_checked && outcome.kind != outcome_kind::accepted) report(name, outcome);
}

bool request_link::is_current() const {
  const auto* scope = request_scope::innermost;
  if (scope == nullptr) return request_.expired() && !origin_;
  return scope->request == lock() && scope->origin == origin_ &&
         scope->follows_timer == follows_timer_;
}

bool request_link::end_by_expected_failure() const {
  const auto request = lock();
  return request && !request->is_done() && request->end_by_expected_failure();
}

/// Returns a name such as "Add to counter". It has no key, and so can label a metric.
std::string call_state::name() const {
  if (!receiver_class_) return "a job";
  const auto receiver = *receiver_class_ != nullptr ? class_name(*receiver_class_) : "a service";
  if (!type_) return "a read of " + receiver;
  return type_->getShortDisplayName().cStr() + (" to " + receiver);
}

void call_state::complete(call_outcome&& result) {
  std::unique_lock lock{lock_};
  if (is_complete_) return;
  result_ = std::move(result);
  lock.release();
  run_callbacks();
}

void call_state::keep_failure() {
  failure_.reset(new failed_call{report_ ? name() : "", result_, report_});
}

/// Completes the call, whose outcome is stored. Requires `lock_`, and releases it.
void call_state::run_callbacks() {
  std::unique_lock lock{lock_, std::adopt_lock};
  // result() reads the outcome without the lock, so the flag is set last.
  if (result_.kind != outcome_kind::done) keep_failure();
  is_complete_.store(true, std::memory_order_release);
  if (const auto request = started_by_.lock()) request->end_operation(may_write_, result_.kind);

  // Run the callbacks without the lock, because they usually read this call's reply.
  const auto first = std::move(first_);
  const auto further = std::move(further_);
  lock.unlock();
  if (blocking_) {
    const std::lock_guard waiters{blocking_->mutex};
    blocking_->completed.notify_all();
  }
  if (first) run(*first);
  for (const auto& each : further) run(*each);
}

void call_state::belong_to(const std::shared_ptr<running_request>& request, bool may_write) {
  request->begin_operation(may_write);

  const std::lock_guard lock{lock_};
  if (is_complete_) return request->end_operation(may_write, result_.kind);
  started_by_ = request;
  may_write_ = may_write;
}

void call_state::run(continuation& next) const {
  if (failure_)
    if (const auto request = next.request.lock()) request->expect_check(failure_);
  next.request.run_callback([&] { next.run(); });
}

bool call_state::continue_with(std::unique_ptr<continuation>& next) {
  std::unique_lock lock{lock_};
  if (is_complete_) {
    lock.unlock();
    if (const auto request = failure_ ? request_scope::current() : nullptr)
      request->expect_check(failure_);
    return false;
  }
  if (first_)
    further_.push_back(std::move(next));
  else
    first_ = std::move(next);
  return true;
}

void call_state::drop_callback() {
  // Destroy the callbacks after unlocking, because their captures may use this call.
  std::unique_lock lock{lock_};
  const auto first = std::move(first_);
  const auto further = std::move(further_);
  lock.unlock();
}

void call_state::block() {
  std::unique_lock lock{blocking_->mutex};
  blocking_->completed.wait(lock, [this] { return is_complete(); });
}

void call_state::wait() {
  if (!blocking_)
    throw std::logic_error{"wait() would block the node's event loop: use then() in an actor"};
  if (!is_complete_) blocking_->waiter(*this);
}

const call_outcome& call_state::pending_outcome() {
  // Never destroyed, because another thread may still ask while the process exits.
  static const auto& pending = *new call_outcome{};
  return pending;
}

capnp::AnyPointer::Reader call_state::reply() {
  if (!is_complete_) throw std::logic_error{"the call is still pending: it has no reply"};
  if (result_.kind != outcome_kind::done) throw call_failure{result()};

  const std::lock_guard lock{lock_};  // The first getRoot() initializes the reader.
  if (!reader_) reader_.emplace(as_words(result_.reply), record_reader_options());
  is_opened_.store(true, std::memory_order_relaxed);
  return reader_->getRoot<capnp::AnyPointer>();
}

void watch_state::settle() {
  // Take the function first, so that it runs only once even if it cancels the watch.
  const auto callback = std::exchange(on_settled, nullptr);
  if (callback) callback();
}

void watch_state::deliver(std::string_view bytes, bool is_stale) {
  const std::lock_guard lock{delivery_mutex};
  if (is_cancelled) return;

  // A callback that takes only a Reader does not run for a stale state.
  if (!is_stale || sees_ending) settle();
  if (bytes.empty()) {
    notify({}, is_stale, nullptr);
    return;
  }
  capnp::FlatArrayMessageReader reader{as_words(bytes), record_reader_options()};
  notify(reader.getRoot<capnp::AnyPointer>(), is_stale, nullptr);
}

void watch_state::end(const call_outcome& rejection,
                      const std::function<void(const std::string&)>& log) {
  const std::lock_guard lock{delivery_mutex};
  if (is_cancelled.exchange(true)) return;
  settle();
  if (sees_ending)
    notify({}, /*is_stale=*/true, &rejection);
  else
    log("the watch of " + class_name(read.to.receiver_class) + " " + quote_key(read.to.key) +
        " has ended: " + rejection.text);
}

void watch_state::cancel() {
  // Set the flag first, so that no delivery starts. The lock then waits for a running one.
  is_cancelled = true;
  const std::lock_guard lock{delivery_mutex};
  settle();
}

monitor_token call_transport::start_monitor(monitor_request) {
  throw std::logic_error{"only a plain actor can set a monitor"};
}

}  // namespace understudy::detail
