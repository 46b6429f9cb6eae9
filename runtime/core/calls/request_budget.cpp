#include "runtime/core/calls/request_budget.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <utility>

namespace understudy {

namespace {

/// The budgets of one thread form a stack, which each budget links through `outer_`.
constinit thread_local request_budget* innermost_budget = nullptr;
constinit std::atomic<std::uint64_t> last_budget_id = 0;

/// The limits on reads and on buffers, as multiples of request_limits::bytes_max, which gives the
/// reasons.
constexpr std::size_t read_limit_factor = 16;
constexpr std::size_t buffer_limit_factor = 3;

}  // namespace

std::string too_large_message(std::size_t bytes, std::size_t bytes_max, const char* subject) {
  return fmt::format(
      "request too large: its {} take at least {} bytes, and the limit is {}; split the request "
      "(the limit follows memory_max)",
      subject, bytes, bytes_max);
}

request_budget::request_budget(const request_limits& limits, const capnp::MessageBuilder* reply)
    : limits_(limits),
      reply_(reply),
      outer_(std::exchange(innermost_budget, this)),
      id_(++last_budget_id) {}

request_budget::request_budget(std::size_t bytes_max) : request_budget(request_limits{bytes_max}) {
  if (outer_ == nullptr) return;

  // A part of a request may have less than the whole request, but never more.
  reply_ = outer_->reply_;
  limits_.bytes_max = std::min(bytes_max, outer_->limits_.bytes_max);
  limits_.reply_room = outer_->limits_.reply_room;
  limits_.free_buffer_bytes = outer_->limits_.free_buffer_bytes;
}

request_budget::~request_budget() {
  innermost_budget = outer_;
}

request_budget* request_budget::current() {
  return innermost_budget;
}

void request_budget::require_writable() {
  if (limits_.read_only) stop(std::make_exception_ptr(not_read_only_error{not_a_read_text}));
}

void request_budget::charge_change(std::size_t bytes) {
  require_writable();
  change_bytes_ += bytes + change_overhead_bytes;
  check("changes and reply", change_bytes_, limits_.bytes_max);
}

void request_budget::charge_read(std::size_t bytes) {
  read_bytes_ += bytes;
  check("reads", read_bytes_, read_limit_factor * limits_.bytes_max);
}

void request_budget::resize_buffer(std::size_t old_bytes, std::size_t new_bytes) {
  // Only growth is checked. A buffer may shrink in a destructor, which must not throw.
  const auto total = buffer_bytes_ - old_bytes + new_bytes;
  if (new_bytes > old_bytes)
    check("open records and unfinished messages", total,
          buffer_limit_factor * limits_.bytes_max + limits_.free_buffer_bytes);
  buffer_bytes_ = total;
}

void request_budget::keep(std::shared_ptr<capnp::MessageBuilder> message) {
  resize_buffer(0, size_in_bytes(*message));
  kept_.push_front(std::move(message));
}

void request_budget::check_message(const capnp::MessageBuilder& message, std::size_t bytes) {
  const bool is_reply = &message == reply_;
  check("changes and reply", is_reply ? change_bytes_ + bytes : bytes, limits_.bytes_max);

  // A reply may be within its limit, and still not fit at the moment. The client may then retry.
  if (is_reply && bytes > limits_.reply_room)
    stop(std::make_exception_ptr(overload_error{
        "the replies that wait at this node have reached their limit, which follows memory_max: "
        "ask for fewer large values at a time"}));
}

void request_budget::stop(std::exception_ptr cause) {
  // Keep the first cause, so that a handler cannot hide it by catching it and hitting another
  // limit.
  if (!stopped_by_) stopped_by_ = std::move(cause);
  std::rethrow_exception(stopped_by_);
}

void request_budget::check(const char* subject, std::size_t bytes, std::size_t bytes_max) {
  throw_if_stopped();
  if (bytes > bytes_max)
    stop(std::make_exception_ptr(limit_error{too_large_message(bytes, bytes_max, subject)}));
}

}  // namespace understudy
