#include "runtime/net/http/local_http_server.hpp"

#include "runtime/cluster/node_settings.hpp"
#include "runtime/net/connection_limits.hpp"
#include "runtime/net/http/entity_path.hpp"
#include "runtime/net/http/http_exchange.hpp"
#include "runtime/net/http/origin_check.hpp"
#include "runtime/net/log_limiter.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/memory_limit.hpp"
#include "runtime/posix/quiet_thread.hpp"

#include <poll.h>
#include <set>
#include <sys/eventfd.h>

namespace understudy {

namespace {

/// The memory of one request with a small body. The head of a request may have this size.
constexpr std::size_t local_request_bytes = 16u << 10;

http_response overloaded_local_response(const std::string& text) {
  return http_failure(503, "rejected", "overloaded", text);
}

/// Returns the limit of one of the three kinds of buffers: bodies, responses and events. The kinds
/// share one memory_use, and none may take all of it.
std::size_t local_buffer_limit(const memory_claim& buffer) {
  return std::max(std::min(buffer.limit(), buffer.bound() / 3), buffer.account().guaranteed());
}

/// Counts the requests of a local_http_server, with their bodies and responses. Thread-safe.
class local_request_account : public std::enable_shared_from_this<local_request_account> {
 public:
  /// The share of one request, until the last copy is destroyed.
  using ticket = std::shared_ptr<const void>;

  explicit local_request_account(const node_context* node)
      : requests_(node, memory_use::connections),
        bodies_(node, memory_use::frontend_buffers),
        responses_(node, memory_use::frontend_buffers) {}

  /// Counts a request of `user` that waits for its response. A small body always has room, and so
  /// has one body of any size.
  result<ticket> admit(const std::string& user, std::size_t body_bytes) {
    const std::lock_guard lock{mutex_};
    if (body_bytes <= local_request_bytes) body_bytes = 0;
    if (body_bytes > 0 && bodies_.bytes() > 0 &&
        bodies_.bytes() + body_bytes > local_buffer_limit(bodies_))
      return at_limit(bodies_, "request bodies");
    if (responses_.bytes() > local_buffer_limit(responses_))
      return at_limit(responses_, "responses that the program has not taken");
    return take_slot(waiting_, user, body_bytes);
  }
  /// Counts a stream or a long poll of `user`.
  result<ticket> admit_long_lived(const std::string& user) {
    const std::lock_guard lock{mutex_};
    return take_slot(long_lived_, user, 0);
  }
  /// Counts a response, and keeps the ticket of its `request`. One response of any size fits,
  /// because the handler has already allocated the memory.
  ticket hold_response(ticket request, std::size_t bytes) {
    const std::lock_guard lock{mutex_};
    bytes = std::min(bytes, local_buffer_limit(responses_) / 4 * 3);
    responses_.add(bytes);
    return {this, [self = shared_from_this(), request, bytes](const void*) {
              const std::lock_guard releasing{self->mutex_};
              self->responses_.remove(bytes);
            }};
  }

 private:
  static failure at_limit(const memory_claim& buffer, const std::string& content) {
    return {errc::overloaded, "this node has reached its limit of " +
                                  mebibytes_text(local_buffer_limit(buffer)) + " for " + content +
                                  "; retry later, or raise memory_max"};
  }

  result<ticket> take_slot(user_shares& slots, const std::string& user, std::size_t body_bytes) {
    // No slot is reserved, because operators use the node's port.
    auto slot = slots.acquire(user, user_role::operate,
                              user_connections_max(requests_.account(), local_request_bytes));
    if (!slot) return slot.error();
    requests_.add(local_request_bytes);
    bodies_.add(body_bytes);
    return ticket{this, [self = shared_from_this(), taken = std::move(*slot),
                         body_bytes](const void*) mutable {
                    const std::lock_guard releasing{self->mutex_};
                    taken.reset();
                    self->requests_.remove(local_request_bytes);
                    self->bodies_.remove(body_bytes);
                  }};
  }

  std::mutex mutex_;
  memory_claim requests_;
  memory_claim bodies_;
  memory_claim responses_;
  const std::size_t capacity_ = requests_.bound() / local_request_bytes / 2;
  user_shares waiting_{capacity_, "pending requests"};
  user_shares long_lived_{capacity_, "watches and waits for late replies"};
};

}  // namespace

http_response not_serving_response() {
  return http_failure(503, "rejected", "stopping", "the node is not serving");
}

class local_http_server::loop {
 public:
  loop(http_server::handler on_request, node_ptr node)
      : on_request_(std::move(on_request)), node_(std::move(node)) {
    worker_ = start_thread_without_signals([this] { mailbox_->run_worker(); });
    thread_ = start_thread_without_signals([this] { run(); });
  }
  ~loop() {
    drain();
    worker_.join();
  }

  void submit(http_request request, std::shared_ptr<local_exchange> client) {
    const auto id = ++last_id_;
    const auto cors = node_->settings && request.headers.contains("Origin")
                          ? cors_headers(request, node_->settings->current()->parsed.http_origins)
                          : http_headers{};
    // Only a running loop runs the jobs of the mailbox, so the exchange may outlive the loop.
    client->connect([this, mailbox = mailbox_, id] { mailbox->post([this, id] { update(id); }); },
                    cors);
    if (request.method == "OPTIONS") return client->respond(preflight_response(cors));
    if (const auto reason = check_origin(request.headers, /*uses_tls=*/false);
        !reason.empty() && cors.empty())
      return client->respond(http_error(403, reason));
    const auto named = request.headers.find(caller_header);
    entry added{client, named == request.headers.end() ? "" : named->second};
    auto ticket = account_->admit(added.user, request.body.size());
    if (!ticket) return client->respond(overloaded_local_response(ticket.error().text));
    *added.ticket = std::move(*ticket);
    std::unique_lock lock{mutex_};
    if (!is_stopping_)
      return mailbox_->post(
          [this, id, added, admitted = std::make_shared<http_request>(std::move(request))] {
            start(id, added, std::move(*admitted));
          });
    lock.unlock();
    client->respond(not_serving_response());
  }

  void drain() {
    stop();
    std::call_once(is_joined_, [this] { thread_.join(); });
  }

  void stop() {
    const std::lock_guard lock{mutex_};
    if (std::exchange(is_stopping_, true)) return;
    // The job follows those of all admitted requests.
    mailbox_->post([this] {
      ends_at_ = now() + std::chrono::seconds{1};
      for (const auto& each : entries_) changed_.push_back(each.first);
    });
  }

 private:
  using phase = http_exchange::phase;
  struct entry {
    std::shared_ptr<local_exchange> client;
    std::string user;
    /// The ticket of a waiting request, which the handler's http_reply shares. After a
    /// cancellation, the body may still wait for the worker, and must still count.
    std::shared_ptr<local_request_account::ticket> ticket =
        std::make_shared<local_request_account::ticket>();
    /// Replaces `ticket` for a stream or a long poll.
    local_request_account::ticket long_lived_ticket = {};
    std::shared_ptr<http_exchange> exchange = std::make_shared<http_exchange>();
    std::optional<time_point> fallback_at = {};
    bool is_streaming = false;  ///< True once the client has the head of a stream.
    std::size_t output_bytes = 0;
  };

  time_point now() const { return node_->ports.clock->now(); }

  // -- The limits

  /// Counts `request` as a stream or a long poll from now on. Fails if there is no room.
  status make_long_lived(entry& request) {
    if (request.long_lived_ticket) return done{};
    auto ticket = account_->admit_long_lived(request.user);
    if (!ticket) return ticket.error();
    request.long_lived_ticket = std::move(*ticket);
    request.ticket->reset();
    return done{};
  }

  void evict_largest_streams() {
    const auto limit = local_buffer_limit(output_memory_);
    std::vector<std::uint64_t> ids;
    std::vector<memory_holder> holders;
    for (const auto& [id, each] : entries_) {
      if (each.output_bytes == 0) continue;
      ids.push_back(id);
      holders.push_back({each.user, each.output_bytes});
    }
    for (const auto position : select_largest_holders(holders, limit)) {
      entries_.at(ids[position]).client->cancel();
      finish(ids[position]);
    }
    if (logged_.should_log("streams", std::chrono::steady_clock::now()))
      node_->ports.log->write(
          severity::warning, "http_client_evicted",
          {{"reason", "the unread events of serve() exceed " + mebibytes_text(limit) +
                          "; look for slow clients, or raise memory_max"}});
  }

  // -- The loop's thread

  void run() {
    for (;;) {
      mailbox_->run_posted();
      while (!changed_.empty())
        for (const auto id : std::exchange(changed_, {})) update(id);
      while (!fallbacks_.empty() && fallbacks_.begin()->first <= now())
        finish(fallbacks_.begin()->second);
      if (output_memory_.bytes() > local_buffer_limit(output_memory_)) evict_largest_streams();
      if (ends_at_ && (entries_.empty() || now() >= *ends_at_)) break;
      if (changed_.empty()) sleep();
    }
    while (!entries_.empty()) finish(entries_.begin()->first);
    mailbox_->close();
  }

  /// Waits for a job, for the next fallback, or for the end.
  void sleep() const {
    auto until = ends_at_;
    if (!fallbacks_.empty())
      until = std::min(until.value_or(time_point::max()), fallbacks_.begin()->first);
    const auto rest = std::chrono::ceil<std::chrono::milliseconds>(
        until ? std::max(*until - now(), duration{}) : std::chrono::milliseconds{-1});
    pollfd wakeup{mailbox_->wakeup_descriptor(), POLLIN, 0};
    (void)::poll(&wakeup, 1, static_cast<int>(rest.count()));
    eventfd_t ignored = 0;
    (void)::eventfd_read(wakeup.fd, &ignored);
  }

  void start(std::uint64_t id, const entry& added, http_request request) {
    entries_.emplace(id, added);
    if (added.client->is_cancelled()) return finish(id);
    // The handler's own call causes the change, so the entry must not be erased at once.
    added.exchange->on_change = [this, id] { changed_.push_back(id); };
    const http_reply reply{mailbox_,
                           {added.exchange.get(),
                            [exchange = added.exchange, ticket = added.ticket](http_exchange*) {}}};
    reply.run([&] { on_request_(std::move(request), reply); });
  }

  /// Brings the client up to date with the handler. As at the port, each change of a waiting
  /// exchange restarts the time until the fallback.
  void update(std::uint64_t id) {
    const auto found = entries_.find(id);
    if (found == entries_.end()) return;
    auto& request = found->second;
    std::unique_lock lock{request.exchange->mutex};
    const auto state = request.exchange->state;
    const auto timeout = request.exchange->fallback_timeout;
    const bool is_long_poll = request.exchange->is_long_poll;
    lock.unlock();
    if (request.client->is_cancelled()) return finish(id);
    if (state == phase::streaming && !ends_at_) return update_stream(id, request);
    if (state != phase::waiting || (is_long_poll && !make_long_lived(request))) return finish(id);
    set_fallback(id, request, timeout ? std::optional{now() + *timeout} : std::nullopt);
  }

  void update_stream(std::uint64_t id, entry& request) {
    auto& exchange = *request.exchange;
    if (const auto counted = make_long_lived(request); !counted)
      return finish(id, overloaded_local_response(counted.error().text));
    if (!std::exchange(request.is_streaming, true)) {
      set_fallback(id, request, std::nullopt);
      request.client->respond(exchange.response,
                              /*is_stream=*/true);  // The head no longer changes.
      if (request.client->is_cancelled()) return finish(id);
    }
    const bool has_room = request.client->unread_bytes() == 0;
    std::unique_lock lock{exchange.mutex};
    auto chunks = has_room ? std::exchange(exchange.chunks, {}) : std::string{};
    const auto held_back = exchange.chunks.size();
    lock.unlock();
    if (chunks.size() >= http_reply::stream_buffer_bytes && exchange.on_stream_state)
      exchange.on_stream_state(http_stream_state::open);
    if (!chunks.empty()) request.client->write(std::move(chunks), /*is_last=*/false);
    // One event of any size fits, because the handler has already allocated the memory.
    const auto bytes = std::min(held_back + request.client->unread_bytes(),
                                local_buffer_limit(output_memory_) / 4 * 3);
    output_memory_.set(output_memory_.bytes() - std::exchange(request.output_bytes, bytes) + bytes);
  }

  void set_fallback(std::uint64_t id, entry& request, std::optional<time_point> at) {
    if (request.fallback_at) fallbacks_.erase({*request.fallback_at, id});
    if (at) fallbacks_.emplace(*at, id);
    request.fallback_at = at;
  }

  /// Ends a request with `refusal`, or with what the handler has provided so far: the response, the
  /// rest of the stream, or the fallback. A handler sets a fallback before it starts any work.
  void finish(std::uint64_t id, std::optional<http_response> refusal = {}) {
    auto request = std::move(entries_.extract(id).mapped());
    set_fallback(id, request, std::nullopt);
    output_memory_.remove(request.output_bytes);
    auto& exchange = *request.exchange;
    std::unique_lock lock{exchange.mutex};
    const bool is_stream = exchange.state != phase::waiting && exchange.state != phase::responded;
    if (exchange.state == phase::waiting && !exchange.fallback_timeout)
      refusal = not_serving_response();
    auto response = std::move(exchange.response);
    auto chunks = std::exchange(exchange.chunks, {});
    lock.unlock();
    exchange.close();
    if (refusal) return request.client->respond(std::move(*refusal));
    if (!request.is_streaming) {
      auto held = account_->hold_response(*request.ticket, response.body.size());
      request.client->respond(std::move(response), is_stream, std::move(held));
    }
    if (is_stream) request.client->write(std::move(chunks), /*is_last=*/true);
  }

  const http_server::handler on_request_;
  const node_ptr node_;
  const std::shared_ptr<http_mailbox> mailbox_ = std::make_shared<http_mailbox>();
  std::atomic<std::uint64_t> last_id_{0};

  const std::shared_ptr<local_request_account> account_ =
      std::make_shared<local_request_account>(node_.get());
  std::mutex mutex_;  ///< Guards `is_stopping_`.
  bool is_stopping_ = false;
  std::once_flag is_joined_;

  // Only the loop's thread accesses these members.
  std::map<std::uint64_t, entry> entries_;
  std::vector<std::uint64_t> changed_;  ///< The entries that need update().
  std::set<std::pair<time_point, std::uint64_t>> fallbacks_;
  std::optional<time_point> ends_at_;
  memory_claim output_memory_{node_.get(), memory_use::frontend_buffers};
  log_limiter logged_;

  std::thread worker_;
  std::thread thread_;
};

local_http_server::local_http_server(http_server::handler on_request, node_ptr node)
    : loop_(std::make_unique<loop>(std::move(on_request), std::move(node))) {}

local_http_server::~local_http_server() = default;

void local_http_server::submit(http_request request, std::shared_ptr<local_exchange> client) {
  loop_->submit(std::move(request), std::move(client));
}

void local_http_server::drain() {
  loop_->drain();
}

void local_http_server::stop() {
  loop_->stop();
}

}  // namespace understudy
