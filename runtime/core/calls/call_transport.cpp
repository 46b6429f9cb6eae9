// After the checks of a call's arguments and request_link, the file has the two objects that a
// caller shares with the thread that delivers results:
// - call_state holds the outcome of one call. It completes once, and then runs the callbacks and
//   wakes the waiting threads.
// - watch_state delivers the values of one watch, until the watch ends or is cancelled.

#include "runtime/core/calls/call_transport.hpp"

#include <understudy/record.hpp>
#include <understudy/service.hpp>

#include "runtime/core/calls/receiver_info.hpp"
#include "runtime/core/strings.hpp"

#include <algorithm>
#include <stdexcept>
#include <utility>

namespace understudy::detail {

namespace {

constexpr std::size_t open_request_id_bytes_max = 32;
constexpr std::size_t rejection_code_bytes_max = 64;

}  // namespace

kj::ArrayPtr<capnp::word> call_body::allocateSegment(unsigned words_min) {
  if (allocated_words_ == 0 && words_min <= first_segment_.size()) {
    allocated_words_ = first_segment_.size();
    return {first_segment_.data(), first_segment_.size()};
  }
  // Each further segment doubles the message, so that their number stays small. The limit keeps a
  // small field behind a very large one from zeroing as much memory again.
  constexpr std::size_t growth_words_max = (1u << 20) / sizeof(capnp::word);
  const auto words = std::max<std::size_t>(words_min, std::min(allocated_words_, growth_words_max));
  allocated_words_ += words;
  further_segments_.push_back(std::make_unique<capnp::word[]>(words));
  return {further_segments_.back().get(), words};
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

void request_link::run(kj::FunctionParam<void()> code) const {
  const auto on_behalf = enter();
  if (!on_behalf.request) return code();
  try {
    code();
  } catch (...) {
    on_behalf.request->end_by_bug();
    throw;
  }
}

void request_link::run_callback(kj::FunctionParam<void()> callback) const {
  run([&] {
    try {
      callback();
    } catch (...) {
      const auto request = lock();
      const bool is_handled = request && !request->is_done() && request->end_by_expected_failure();
      if (!is_handled) throw;
    }
  });
}

void call_state::report_unchecked_failure(const failure_reporter& report,
                                          const call_request* request) {
  report_ = report;
  if (request == nullptr) return;
  receiver_class_ = request->to.receiver_class;
  if (request->type_id != 0) type_ = request->type;
}

/// Returns a name such as "Add to counter". It has no key, and so can label a metric.
std::string call_state::name() const {
  if (!receiver_class_) return "a job";
  const auto receiver = *receiver_class_ != nullptr ? class_name(*receiver_class_) : "a service";
  if (!type_) return "a read of " + receiver;
  return type_->getShortDisplayName().cStr() + (" to " + receiver);
}

void call_state::complete(call_outcome&& result) {
  std::unique_lock lock{mutex_};
  if (is_complete_) return;
  store_outcome(std::move(result));
  run_callbacks(std::move(lock));
}

/// Completes the call, whose outcome is stored. `lock` holds `mutex_`.
void call_state::run_callbacks(std::unique_lock<std::mutex> lock) {
  // result() reads the outcome without the lock, so the flag is set last.
  if (result_->kind != outcome_kind::done)
    failure_.reset(new failed_call{report_ ? name() : "", *result_, report_});
  is_complete_.store(true, std::memory_order_release);
  if (const auto request = started_by_.lock()) request->end_operation(may_write_, result_->kind);

  // Run the callbacks without the lock, because they usually read this call's reply.
  const auto first = std::move(first_);
  const auto further = std::move(further_);
  lock.unlock();
  if (completed_) completed_->notify_all();
  if (first.callback) run(first);
  for (const auto& each : further) run(each);
}

void call_state::belong_to_current_request(bool may_write) {
  if (request_scope::innermost == nullptr || !request_scope::innermost->request) return;
  auto& request = *request_scope::innermost->request;
  request.begin_operation(may_write);

  const std::lock_guard lock{mutex_};
  if (is_complete_) return request.end_operation(may_write, result_->kind);
  started_by_ = request_link::current();
  may_write_ = may_write;
}

void call_state::run(const continuation& next) const {
  if (failure_)
    if (const auto request = next.request.lock()) request->expect_check(failure_);
  next.request.run_callback([&] { next.callback(); });
}

void call_state::add_callback(shared_function<void()> callback) {
  if (!add_callback_if_pending(callback)) callback();
}

bool call_state::add_callback_if_pending(shared_function<void()>& callback) {
  const std::lock_guard lock{mutex_};
  if (is_complete_) {
    if (const auto request = failure_ ? request_scope::current() : nullptr)
      request->expect_check(failure_);
    return false;
  }
  auto& added = first_.callback ? further_.emplace_back() : first_;
  added = {std::move(callback), request_link::current()};
  return true;
}

void call_state::drop_callback() {
  // Destroy the callbacks after unlocking, because their captures may use this call.
  std::unique_lock lock{mutex_};
  const auto first = std::move(first_);
  const auto further = std::move(further_);
  lock.unlock();
}

void call_state::block() {
  std::unique_lock lock{mutex_};
  completed_->wait(lock, [this] { return is_complete(); });
}

void call_state::wait() {
  if (!waiter_)
    throw std::logic_error{"wait() would block the node's event loop: use then() in an actor"};
  if (!is_complete_) waiter_(*this);
}

const call_outcome& call_state::result() const {
  // Never destroyed, because another thread may still ask while the process exits.
  static const auto& pending = *new call_outcome{};
  if (!is_complete_) return pending;
  if (failure_) failure_->is_checked = true;
  return *result_;
}

capnp::AnyPointer::Reader call_state::reply() {
  if (!is_complete_) throw std::logic_error{"the call is still pending: it has no reply"};
  if (result_->kind != outcome_kind::done) throw call_failure{result()};

  const std::lock_guard lock{mutex_};  // The first getRoot() initializes the reader.
  if (!reader_) reader_.emplace(as_words(result_->reply), record_reader_options());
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
