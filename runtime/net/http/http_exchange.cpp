#include "runtime/net/http/http_exchange.hpp"

#include <sys/eventfd.h>

namespace understudy {

http_mailbox::http_mailbox(std::shared_ptr<http_mailbox> worker)
    : worker_(std::move(worker)), wakeup_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {}

void http_mailbox::post(job next) {
  std::unique_lock lock{mutex_};
  if (closed_) return;
  socket_jobs_.push_back(std::move(next));
  if (socket_jobs_.size() > 1) return;
  lock.unlock();
  (void)::eventfd_write(wakeup_.get(), 1);
}

void http_mailbox::run_posted() {
  socket_thread_ = std::this_thread::get_id();
  std::unique_lock lock{mutex_};
  const auto jobs = std::exchange(socket_jobs_, {});
  lock.unlock();
  for (const auto& each : jobs) each();
}

void http_mailbox::post_to_worker(job next) {
  if (worker_) return worker_->post_to_worker(std::move(next));
  const std::lock_guard lock{mutex_};
  if (closed_) return;
  worker_jobs_.push_back(std::move(next));
  worker_has_jobs_.notify_one();
}

void http_mailbox::post_conversion(std::size_t bytes, job next) {
  if (worker_) return worker_->post_conversion(bytes, std::move(next));
  const std::lock_guard lock{mutex_};
  if (closed_) return;
  conversions_.emplace(converted_bytes_ + bytes, std::pair{bytes, std::move(next)});
  worker_has_jobs_.notify_one();
}

void http_mailbox::run_worker() {
  for (;;) {
    std::unique_lock lock{mutex_};
    worker_has_jobs_.wait(
        lock, [this] { return closed_ || !worker_jobs_.empty() || !conversions_.empty(); });
    if (closed_) return;
    if (worker_jobs_.empty()) {
      auto [bytes, conversion] = std::move(conversions_.extract(conversions_.begin()).mapped());
      converted_bytes_ += bytes / (conversions_.size() + 1);
      worker_jobs_.push_back(std::move(conversion));
    }
    const auto next = std::move(worker_jobs_.front());
    worker_jobs_.pop_front();
    lock.unlock();
    next();
  }
}

void http_mailbox::close() {
  std::unique_lock lock{mutex_};
  closed_ = true;
  socket_thread_ = std::thread::id{};
  worker_has_jobs_.notify_all();
  const std::pair dropped{std::exchange(socket_jobs_, {}), std::exchange(worker_jobs_, {})};
  const auto dropped_conversions = std::exchange(conversions_, {});
  lock.unlock();  // Destroying a job may destroy a reply, which calls post().
}

void http_exchange::abandon() {
  std::unique_lock lock{mutex};
  is_abandoned = true;
  const bool is_waiting = state == phase::waiting;
  lock.unlock();
  if (const auto callback = std::exchange(on_disconnect, nullptr); callback && is_waiting)
    callback();
}

const http_response& internal_error_response() {
  static const auto& response = *new auto(http_error(500, "internal error"));
  return response;
}

void http_exchange::close() {
  abandon();
  on_change = nullptr;
  std::unique_lock lock{mutex};
  const bool was_streaming = std::exchange(state, phase::closed) == phase::streaming;
  const auto callback = std::exchange(on_stream_state, nullptr);
  lock.unlock();
  if (was_streaming && callback) callback(http_stream_state::closed);
}

/// The state that all copies of one http_reply share.
struct http_reply::state {
  using phase = http_exchange::phase;

  ~state() {
    advance(phase::waiting, phase::responded, [] {});
    advance(phase::streaming, phase::aborted, [] {});
  }

  /// If the exchange is in the phase `from`: calls `update` under the lock, enters the phase `to`,
  /// wakes the connection and returns true.
  template <class Update>
  bool advance(phase from, phase to, Update update) {
    std::unique_lock lock{exchange->mutex};
    if (exchange->state != from) return false;
    exchange->state = to;
    update();
    lock.unlock();
    const auto notify = [changed = exchange] {
      if (changed->on_change) changed->on_change();
    };
    mailbox->is_socket_thread() ? notify() : mailbox->post(notify);
    return true;
  }

  std::shared_ptr<http_mailbox> mailbox;
  std::shared_ptr<http_exchange> exchange;
  std::function<void(int)> on_send;
  std::function<void(http_response&)> filter;
};

http_reply::http_reply(std::shared_ptr<http_mailbox> mailbox,
                       std::shared_ptr<http_exchange> exchange)
    : state_(std::make_shared<state>()) {
  state_->mailbox = std::move(mailbox);
  state_->exchange = std::move(exchange);
}

void http_reply::on_send(std::function<void(int)> callback) const {
  state_->on_send = std::move(callback);
}

void http_reply::set_filter(std::function<void(http_response&)> filter) const {
  state_->filter = std::move(filter);
}

void http_reply::send(http_response response) const {
  if (state_->on_send) state_->on_send(response.status);
  if (state_->filter) state_->filter(response);
  state_->advance(state::phase::waiting, state::phase::responded,
                  [&] { state_->exchange->response = std::move(response); });
}

void http_reply::set_fallback(std::chrono::milliseconds timeout, http_response fallback) const {
  state_->advance(state::phase::waiting, state::phase::waiting, [&] {
    state_->exchange->response = std::move(fallback);
    state_->exchange->fallback_timeout = timeout;
  });
}

void http_reply::start_long_poll(std::chrono::milliseconds timeout, http_response fallback) const {
  state_->advance(state::phase::waiting, state::phase::waiting, [&] {
    state_->exchange->response = std::move(fallback);
    state_->exchange->fallback_timeout = timeout;
    state_->exchange->is_long_poll = true;
  });
}

void http_reply::on_disconnect(std::function<void()> callback) const {
  state_->exchange->on_disconnect = std::move(callback);
}

bool http_reply::is_abandoned() const {
  const std::lock_guard lock{state_->exchange->mutex};
  return state_->exchange->is_abandoned;
}

bool http_reply::start_stream(http_response head, stream_callback on_state) const {
  return state_->advance(state::phase::waiting, state::phase::streaming, [&] {
    state_->exchange->chunks = std::exchange(head.body, {});
    state_->exchange->response = std::move(head);
    state_->exchange->on_stream_state = std::move(on_state);
  });
}

http_stream_state http_reply::write(std::string_view chunk) const {
  auto outcome = http_stream_state::closed;
  state_->advance(state::phase::streaming, state::phase::streaming, [&] {
    auto& chunks = state_->exchange->chunks;
    outcome =
        chunks.size() < stream_buffer_bytes ? http_stream_state::open : http_stream_state::full;
    if (outcome == http_stream_state::open) chunks += chunk;
  });
  return outcome;
}

void http_reply::finish() const {
  state_->advance(state::phase::streaming, state::phase::finished, [] {});
}

void http_reply::run_on_worker(std::function<void()> job) const {
  state_->mailbox->post_to_worker([reply = *this, job = std::move(job)] { reply.run(job); });
}

void http_reply::convert_on_worker(std::size_t bytes, std::function<void()> job) const {
  state_->mailbox->post_conversion(bytes,
                                   [reply = *this, job = std::move(job)] { reply.run(job); });
}

void http_reply::run_on_socket_thread(std::function<void()> job) const {
  state_->mailbox->post([reply = *this, job = std::move(job)] { reply.run(job); });
}

void http_reply::run(const std::function<void()>& job) const {
  try {
    job();
  } catch (...) {
    send(internal_error_response());
  }
}

}  // namespace understudy
