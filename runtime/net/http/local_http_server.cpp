#include "runtime/net/http/local_http_server.hpp"

#include "runtime/cluster/node_settings.hpp"
#include "runtime/net/connection_limits.hpp"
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

/// Returns the bytes that a body adds to memory_use::http_bodies. A small body always has room.
std::size_t counted_body_bytes(const http_request& request) {
  return request.body.size() > local_request_bytes ? request.body.size() : 0;
}

http_response local_limit_response(const std::string& what) {
  return http_failure(
      503, "rejected", "overloaded",
      "this node has reached its limit of " + what + "; retry later, or raise memory_max");
}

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
    stop();
    thread_.join();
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
    std::unique_lock lock{mutex_};
    if (auto refusal = admit(counted_body_bytes(request))) {
      lock.unlock();
      return client->respond(std::move(*refusal));
    }
    mailbox_->post(
        [this, id, client, admitted = std::make_shared<http_request>(std::move(request))] {
          start(id, std::move(*admitted), client);
        });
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
    std::size_t body_bytes = 0;
    std::shared_ptr<http_exchange> exchange = std::make_shared<http_exchange>();
    std::optional<time_point> fallback_at = {};
    bool is_long_lived = false;  ///< True for a stream or a long poll.
    bool is_streaming = false;   ///< True once the client has the head of a stream.
    std::size_t output_bytes = 0;
  };

  time_point now() const { return node_->ports.clock->now(); }

  // -- The limits. The first two functions need `mutex_`.

  /// Returns the limit on waiting requests, which is also the limit on long-lived requests.
  std::size_t count_max() const {
    return std::min(request_memory_.bound() / local_request_bytes,
                    user_connections_max(request_memory_.account(), local_request_bytes)) /
           2;
  }

  /// Counts a new request, or returns the refusal. One body of any size always fits.
  std::optional<http_response> admit(std::size_t body_bytes) {
    if (is_stopping_) return not_serving_response();
    if (const auto limit = count_max(); waiting_count_ >= limit)
      return local_limit_response(std::to_string(limit) + " pending requests");
    if (body_bytes > 0 && body_memory_.bytes() > 0 &&
        body_memory_.bytes() + body_bytes > body_memory_.limit())
      return local_limit_response(mebibytes_text(body_memory_.limit()) + " for request bodies");
    ++waiting_count_;
    request_memory_.add(local_request_bytes);
    body_memory_.add(body_bytes);
    return std::nullopt;
  }

  /// Counts `request` as a stream or a long poll from now on. Returns false if there is no room.
  bool make_long_lived(entry& request) {
    const std::lock_guard lock{mutex_};
    if (request.is_long_lived) return true;
    if (long_lived_count_ >= count_max()) return false;
    --waiting_count_;
    ++long_lived_count_;
    body_memory_.remove(std::exchange(request.body_bytes, 0));
    return request.is_long_lived = true;
  }

  void evict_largest_streams() {
    const auto limit = output_memory_.limit();
    std::vector<std::uint64_t> ids;
    std::vector<memory_holder> holders;
    for (const auto& [id, each] : entries_) {
      if (each.output_bytes == 0) continue;
      ids.push_back(id);
      holders.push_back({{}, each.output_bytes});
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
      if (output_memory_.is_exceeded() && output_memory_.bytes() > 0) evict_largest_streams();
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

  void start(std::uint64_t id, http_request request, std::shared_ptr<local_exchange> client) {
    const auto& added =
        entries_.emplace(id, entry{std::move(client), counted_body_bytes(request)}).first->second;
    if (added.client->is_cancelled()) return finish(id);
    // The handler's own call causes the change, so the entry must not be erased at once.
    added.exchange->on_change = [this, id] { changed_.push_back(id); };
    const http_reply reply{mailbox_, added.exchange};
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
    if (!make_long_lived(request))
      return finish(id, local_limit_response("watches and long polls"));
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
    const auto bytes =
        std::min(held_back + request.client->unread_bytes(), output_memory_.limit() / 4 * 3);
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
    std::unique_lock counting{mutex_};
    --(request.is_long_lived ? long_lived_count_ : waiting_count_);
    request_memory_.remove(local_request_bytes);
    body_memory_.remove(request.body_bytes);
    counting.unlock();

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
    if (!request.is_streaming) request.client->respond(std::move(response), is_stream);
    if (is_stream) request.client->write(std::move(chunks), /*is_last=*/true);
  }

  const http_server::handler on_request_;
  const node_ptr node_;
  const std::shared_ptr<http_mailbox> mailbox_ = std::make_shared<http_mailbox>();
  std::atomic<std::uint64_t> last_id_{0};

  std::mutex mutex_;  ///< Guards the next five members.
  bool is_stopping_ = false;
  std::size_t waiting_count_ = 0;
  std::size_t long_lived_count_ = 0;
  memory_claim request_memory_{node_.get(), memory_use::connections};
  memory_claim body_memory_{node_.get(), memory_use::http_bodies};

  // Only the loop's thread accesses these members.
  std::map<std::uint64_t, entry> entries_;
  std::vector<std::uint64_t> changed_;  ///< The entries that need update().
  std::set<std::pair<time_point, std::uint64_t>> fallbacks_;
  std::optional<time_point> ends_at_;
  memory_claim output_memory_{node_.get(), memory_use::http_responses};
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

void local_http_server::stop() {
  loop_->stop();
}

}  // namespace understudy
