// Implements the handle that embedded_node::serve() returns.
#include <understudy/embedded.hpp>

#include "runtime/live/net/http/local_exchange.hpp"

namespace understudy {

namespace {

served_response wait_for_response(local_exchange& exchange) {
  const auto [response, is_stream] = exchange.wait();
  return {response.status,
          response.content_type,
          {response.headers.begin(), response.headers.end()},
          response.body,
          is_stream};
}

}  // namespace

// `exchange_` points to the same exchange, but counts only the handles. When the last handle goes,
// its deleter cancels the exchange.
served_exchange::served_exchange(const std::shared_ptr<local_exchange>& exchange,
                                 std::function<void()> check_may_block)
    : exchange_(exchange.get(), [exchange](local_exchange* unused) { unused->cancel(); }),
      check_may_block_(std::move(check_may_block)) {}

served_response served_exchange::wait() const {
  check_may_block_();
  return wait_for_response(*exchange_);
}

// A callback owns a reference that keeps the exchange from being cancelled. The cycle ends when the
// callback runs, which it always does.
void served_exchange::then(shared_function<void(served_response)> f) const {
  exchange_->when_responded(
      [exchange = exchange_, f = std::move(f)] { f(wait_for_response(*exchange)); });
}

std::string served_exchange::read_events() const {
  check_may_block_();
  return exchange_->read();
}

void served_exchange::read_events(shared_function<void(std::string)> f) const {
  exchange_->read(
      [exchange = exchange_, f = std::move(f)](std::string events) { f(std::move(events)); });
}

void served_exchange::cancel() const {
  exchange_->cancel();
}

}  // namespace understudy
