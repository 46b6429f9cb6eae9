// An *exchange* is the state of one response, which two sides share under its mutex:
// - The handler, on any thread, changes it through an http_reply, and wakes the socket thread.
// - The exchange_driver, on the socket thread, passes each change on to the transport.
//
// An exchange begins as `waiting`. It then becomes `responded`, or else `streaming` and later
// `finished` or `aborted`. The driver finally makes it `closed`, after which the handler's calls do
// nothing. The *fallback* is the response that the driver sends if the handler does not respond in
// time. An exchange is *abandoned* once its client has gone.

#include "runtime/live/net/http/http_exchange.hpp"

#include "runtime/live/net/http/http_connection_table.hpp"
#include "runtime/live/net/memory_trim.hpp"

#include <sys/eventfd.h>

namespace understudy {

http_mailbox::http_mailbox(std::shared_ptr<http_mailbox> worker)
    : worker_(std::move(worker)), wakeup_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {}

void http_mailbox::post(item next) {
  std::unique_lock lock{mutex_};
  if (closed_) return;
  socket_items_.push_back(std::move(next));
  // The socket thread already knows of the first work item, and run_posted() takes all at once.
  if (socket_items_.size() > 1) return;
  has_posted_items_ = true;
  lock.unlock();
  if (!is_socket_thread()) (void)::eventfd_write(wakeup_.get(), 1);
}

void http_mailbox::run_posted() {
  socket_thread_ = std::this_thread::get_id();
  // Run the work items without the lock, because an item may post further items.
  std::unique_lock lock{mutex_};
  const auto items = std::exchange(socket_items_, {});
  has_posted_items_ = false;
  lock.unlock();
  for (const auto& each : items) each();
}

void http_mailbox::post_to_worker(item next) {
  if (worker_) return worker_->post_to_worker(std::move(next));
  const std::lock_guard lock{mutex_};
  if (closed_) return;
  worker_items_.push_back(std::move(next));
  worker_has_items_.notify_one();
}

void http_mailbox::post_conversion(std::size_t bytes, item next) {
  if (worker_) return worker_->post_conversion(bytes, std::move(next));
  const std::lock_guard lock{mutex_};
  if (closed_) return;
  conversions_.emplace(converted_bytes_ + bytes, std::pair{bytes, std::move(next)});
  worker_has_items_.notify_one();
}

void http_mailbox::run_worker() {
  for (;;) {
    std::unique_lock lock{mutex_};
    worker_has_items_.wait(
        lock, [this] { return closed_ || !worker_items_.empty() || !conversions_.empty(); });
    if (closed_) return;

    // A conversion runs only when no other work item waits. The one with the earliest virtual end
    // goes first, and its share of the work advances the virtual clock.
    if (worker_items_.empty()) {
      auto [bytes, conversion] = std::move(conversions_.extract(conversions_.begin()).mapped());
      converted_bytes_ += bytes / (conversions_.size() + 1);
      worker_items_.push_back(std::move(conversion));
    }

    const auto next = std::move(worker_items_.front());
    worker_items_.pop_front();
    lock.unlock();
    next();
  }
}

void http_mailbox::trim_threads_if_due(const node_context* node) {
  if (trim_thread_if_due(node)) post_to_worker([node] { trim_thread_if_due(node); });
}

void http_mailbox::close() {
  std::unique_lock lock{mutex_};
  closed_ = true;
  socket_thread_ = std::thread::id{};
  worker_has_items_.notify_all();
  const std::pair dropped{std::exchange(socket_items_, {}), std::exchange(worker_items_, {})};
  const auto dropped_conversions = std::exchange(conversions_, {});
  lock.unlock();  // Destroying a work item may destroy a reply, which calls post().
}

/// The state that all copies of one http_reply share.
struct http_reply::state {
  using phase = http_exchange::phase;

  /// Ends an exchange that the handler has dropped, so that the client does not wait forever.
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

    // Only the socket thread may touch `on_change`.
    const auto notify = [changed = exchange] {
      if (changed->on_change) changed->on_change();
    };
    if (mailbox->is_socket_thread())
      notify();
    else
      mailbox->post(notify);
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
  set_fallback(timeout, [held = std::move(fallback)]() mutable { return std::move(held); });
}

void http_reply::set_fallback(std::chrono::milliseconds timeout,
                              std::function<http_response()> make_fallback) const {
  // The phase stays the same, but the wake-up makes the driver start the timer.
  state_->advance(state::phase::waiting, state::phase::waiting, [&] {
    state_->exchange->make_fallback = std::move(make_fallback);
    state_->exchange->fallback_timeout = timeout;
  });
}

void http_reply::start_long_poll(std::chrono::milliseconds timeout, http_response fallback) const {
  set_fallback(timeout, std::move(fallback));
  state_->advance(state::phase::waiting, state::phase::waiting,
                  [&] { state_->exchange->is_long_poll = true; });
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
    state_->exchange->make_fallback = nullptr;
    state_->exchange->on_stream_state = std::move(on_state);
  });
}

http_stream_state http_reply::write(std::string_view chunk) const {
  // The update runs only while the exchange is streaming. Otherwise, the stream has ended.
  auto outcome = http_stream_state::closed;
  state_->advance(state::phase::streaming, state::phase::streaming, [&] {
    auto& chunks = state_->exchange->chunks;
    if (chunks.size() < stream_buffer_bytes) {
      chunks += chunk;
      outcome = http_stream_state::open;
    } else {
      outcome = http_stream_state::full;
    }
  });
  return outcome;
}

void http_reply::finish() const {
  state_->advance(state::phase::streaming, state::phase::finished, [] {});
}

void http_reply::run_on_worker(std::function<void()> item) const {
  state_->mailbox->post_to_worker([reply = *this, item = std::move(item)] { reply.run(item); });
}

void http_reply::convert_on_worker(std::size_t bytes, std::function<void()> item) const {
  state_->mailbox->post_conversion(bytes,
                                   [reply = *this, item = std::move(item)] { reply.run(item); });
}

void http_reply::run_on_socket_thread(std::function<void()> item) const {
  state_->mailbox->post([reply = *this, item = std::move(item)] { reply.run(item); });
}

void http_reply::run(const std::function<void()>& item) const {
  try {
    item();
  } catch (...) {
    send(http_error(500, "internal error"));
  }
}

void buffer_account::set(holder& client, std::size_t bytes) {
  const std::lock_guard lock{mutex_};
  const auto limit = limit_(memory_);
  // One response or event of any size fits, because the handler has already allocated the memory.
  record(client, client.is_evicted ? 0 : std::min(bytes, limit / 4 * 3));
  if (memory_.bytes() <= limit) return;

  // Evict the largest holders. Work on a copy, because record() removes a victim from the set.
  const std::vector<holder*> candidates{holders_.begin(), holders_.end()};
  std::vector<memory_holder> sizes;
  for (const auto* each : candidates) sizes.push_back({each->user, each->bytes});
  for (const auto position : select_largest_holders(sizes, limit)) {
    auto& victim = *candidates[position];
    record(victim, 0);
    victim.is_evicted = true;
    victim.evict();
    log_eviction(node_, logged_, victim.user, content_, limit);
  }
}

void buffer_account::record(holder& client, std::size_t bytes) {
  memory_.set(memory_.bytes() - client.bytes + bytes);
  client.bytes = bytes;
  if (bytes > 0)
    holders_.insert(&client);
  else
    holders_.erase(&client);
}

exchange_driver::exchange_driver(exchange_transport& transport, buffer_account& outputs,
                                 buffer_account::holder& client, std::shared_ptr<const void> ticket)
    : transport_(transport), outputs_(outputs), client_(client) {
  exchange_->ticket = std::move(ticket);
}

exchange_driver::~exchange_driver() {
  if (!has_ended()) end();
  if (counted_bytes_ > 0) outputs_.set(client_, 0);
}

void exchange_driver::start(const http_server::handler& on_request, http_request&& request,
                            std::shared_ptr<http_mailbox> mailbox) {
  const http_reply reply{std::move(mailbox), exchange_};
  reply.run([&] { on_request(std::move(request), reply); });
  // What the handler has changed so far needs no wake-up, because the caller advances next.
  exchange_->on_change = [this] { transport_.wake(); };
}

void exchange_driver::advance(time_point now, bool has_input_ended) {
  if (stage_ == stage::waiting) await_response(now, has_input_ended);
  const auto held_back = is_streaming() ? forward_chunks(has_input_ended) : 0;

  // Most responses leave at once, and so never take the account's lock.
  const auto bytes = held_back + transport_.unsent_bytes();
  if (bytes > 0 || counted_bytes_ > 0) {
    counted_bytes_ = bytes;
    outputs_.set(client_, bytes);
  }
}

void exchange_driver::cut_short(http_response rejection) {
  abandon();

  // Respond in place of the handler: with its fallback, or else with the rejection.
  std::unique_lock lock{exchange_->mutex};
  if (exchange_->state == phase::waiting) {
    if (!exchange_->make_fallback) exchange_->response = std::move(rejection);
    exchange_->state = phase::responded;
  }
  lock.unlock();

  advance({}, /*has_input_ended=*/true);
}

void exchange_driver::await_response(time_point now, bool has_input_ended) {
  // Some clients close their sending side right after the request, and still read the response. A
  // request therefore counts as abandoned only once it has waited unusually long.
  constexpr std::chrono::milliseconds grace{100};
  const bool may_abandon = has_input_ended && exchange_->on_disconnect;

  // The handler has no clock, so the timers of a new fallback start here.
  std::unique_lock lock{exchange_->mutex};
  if (exchange_->fallback_timeout) {
    fallback_at_ = now + *exchange_->fallback_timeout;
    abandon_at_ = now + grace;
    exchange_->fallback_timeout.reset();
  }

  // Send the fallback once it is due, or at once if a new long poll finds no room.
  if (exchange_->state == phase::waiting) {
    if (now >= fallback_at_) {
      exchange_->state = phase::responded;
    } else if (exchange_->is_long_poll) {
      exchange_->is_long_poll = false;
      const auto refusal = transport_.admit_long_lived();
      if (refusal) exchange_->state = phase::responded;
    }
  }
  const auto state = exchange_->state;
  lock.unlock();

  // While the handler is at work, wait for the fallback or for the end of the grace period.
  due_at_ = may_abandon && now < abandon_at_ ? std::min(fallback_at_, abandon_at_) : fallback_at_;
  if (state == phase::waiting) {
    if (may_abandon && now >= abandon_at_) abandon();
    return;
  }

  // The handler can no longer change the response. Send it, or start the stream if there is room.
  auto& response = exchange_->response;
  if (!response)
    response =
        exchange_->make_fallback ? exchange_->make_fallback() : http_error(500, "internal error");
  if (state == phase::responded)
    transport_.send_response(std::move(*response));
  else if (auto refusal = transport_.admit_long_lived())
    transport_.send_response(std::move(*refusal));
  else if (transport_.start_stream(std::move(*response)))
    stage_ = stage::streaming;
  if (!is_streaming()) end();
}

// Backpressure: the chunks wait in the exchange until the client has taken the earlier ones, and
// the handler sees `full` once the waiting chunks reach stream_buffer_bytes.
std::size_t exchange_driver::forward_chunks(bool is_cut_short) {
  const bool has_room = transport_.unsent_bytes() == 0;
  std::unique_lock lock{exchange_->mutex};
  auto state = exchange_->state;
  if (state == phase::streaming && is_cut_short) state = phase::aborted;
  // Only a stream that goes on holds chunks back. The last chunks leave regardless of the room.
  if (state == phase::streaming && (!has_room || exchange_->chunks.empty()))
    return exchange_->chunks.size();
  auto chunks = std::exchange(exchange_->chunks, {});
  lock.unlock();

  const bool was_full = chunks.size() >= http_reply::stream_buffer_bytes;
  transport_.send_chunks(std::move(chunks), state);

  // Let a handler that has seen `full` write again. The callback needs no lock: it is set before
  // the stream starts, and is reset only on this thread.
  if (state != phase::streaming)
    end();
  else if (was_full && exchange_->on_stream_state)
    exchange_->on_stream_state(http_stream_state::open);
  return 0;
}

void exchange_driver::abandon() {
  std::unique_lock lock{exchange_->mutex};
  exchange_->is_abandoned = true;
  const bool is_waiting = exchange_->state == phase::waiting;
  lock.unlock();

  // Taking the callback ensures that it runs at most once.
  const auto callback = std::exchange(exchange_->on_disconnect, nullptr);
  if (callback && is_waiting) callback();
}

void exchange_driver::end() {
  stage_ = stage::ended;
  // The exchange may outlive this driver, so it must not call back.
  exchange_->on_change = nullptr;
  abandon();

  // Reject further output, and tell a handler whose stream is unfinished.
  std::unique_lock lock{exchange_->mutex};
  const bool was_streaming = exchange_->state == phase::streaming;
  exchange_->state = phase::closed;
  const auto callback = std::exchange(exchange_->on_stream_state, nullptr);
  lock.unlock();
  if (was_streaming && callback) callback(http_stream_state::closed);
}

}  // namespace understudy
