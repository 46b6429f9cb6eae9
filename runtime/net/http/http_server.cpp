#include "runtime/net/http/http_server.hpp"

#include "runtime/cluster/node_settings.hpp"
#include "runtime/net/descriptor_budget.hpp"
#include "runtime/net/http/http_connection_table.hpp"
#include "runtime/net/http/http_exchange.hpp"
#include "runtime/net/http/kj_support.hpp"
#include "runtime/net/http/origin_check.hpp"
#include "runtime/net/http/request_filter.hpp"
#include "runtime/net/http/tls_stream.hpp"
#include "runtime/net/tls/tls_acceptor.hpp"
#include "runtime/node/context.hpp"
#include "runtime/posix/thread_clocks.hpp"

#include <kj/async-unix.h>
#include <kj/compat/http.h>

#include <algorithm>
#include <array>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

namespace understudy {

namespace {

/// The settings of a server, which outlive the server's threads.
struct http_settings {
  std::vector<std::string> names;
  http_server::handler on_request;
  http_timeouts timeouts;
  std::atomic<bool> stopping{false};
  node_ptr node;  ///< May be null.

  const user_directory* users() const {
    return node && node->current_users() ? node->users.get() : nullptr;
  }
  /// Returns the reason for rejecting a request that another web site may have sent, or "".
  std::string check_site(const http_request& request, bool has_allowed_origin) const {
    if (auto reason = check_origin(request.headers, uses_tls());
        !reason.empty() && !has_allowed_origin)
      return reason;
    if (uses_tls() || is_open_to_all(request) || check_host(request.headers, names).empty())
      return {};
    return check_host(request.headers, node && node->settings
                                           ? node->settings->current()->parsed.http_hosts
                                           : names);
  }
  http_headers cors_headers_for(const http_request& request) const {
    if (!node || !node->settings || !request.headers.contains("Origin")) return {};
    return cors_headers(request, node->settings->current()->parsed.http_origins);
  }
  bool uses_tls() const { return node && node->certificates; }
  /// Names the calling thread for the metrics, and for tools such as top.
  void name_this_thread(const std::string& name) const {
    (void)::pthread_setname_np(::pthread_self(), name.c_str());
    if (node && node->threads) node->threads->add_this_thread(name);
  }
};

kj::Duration to_kj_duration(std::chrono::milliseconds time) {
  return time.count() * kj::MILLISECONDS;
}

/// The byte stream between a client's socket and KJ's server. The channel passes the input through
/// a request_filter and enforces the deadlines for slow clients.
class http_channel final : public kj::AsyncIoStream {
 public:
  /// `on_input` receives the size of each piece of a request.
  http_channel(kj::Own<kj::AsyncIoStream> socket, kj::Timer& timer, const http_timeouts& timeouts,
               std::function<void(std::size_t)> on_input)
      : socket_(kj::mv(socket)),
        timer_(timer),
        timeouts_(timeouts),
        on_input_(std::move(on_input)) {}

  const request_filter& filter() const { return filter_; }
  /// Makes the current request the last request of the connection.
  void end_after_request() { is_ending_ = true; }
  bool is_ending() const { return is_ending_ || !filter_.allows_keep_alive(); }
  /// Holds back the next write until the write after that. KJ writes the headers and the body
  /// separately, which would double the system calls and the packets of a small response.
  void cork() { is_corked_ = true; }

  /// Blocks KJ's further output, and returns an exception that ends KJ's server without a response.
  /// close() then sends `last_response`.
  kj::Exception fail(std::optional<http_response> last_response = {}) {
    if (!std::exchange(has_failed_, true)) last_response_ = std::move(last_response);
    return {kj::Exception::Type::DISCONNECTED, __FILE__, __LINE__};
  }

  /// Reads and discards input until the client closes the connection.
  kj::Promise<void> discard_input() {
    return read_socket().then([this](std::size_t count) {
      return count == 0 ? kj::Promise<void>{kj::READY_NOW} : discard_input();
    });
  }

  /// Resolves if the client ends its input before it sends another request. Call between the end of
  /// a request and the response. Dropping the promise loses no input.
  kj::Promise<void> when_input_ends() {
    if (!read_ahead_) read_ahead_ = read_socket().fork();
    return read_ahead_->addBranch().then([](std::size_t count) {
      return count == 0 ? kj::Promise<void>{kj::READY_NOW} : kj::Promise<void>{kj::NEVER_DONE};
    });
  }

  /// Ends the output and waits for the client to close. Closing a socket with unread input would
  /// cause a TCP reset, which could make the client lose the response.
  kj::Promise<void> close() {
    output_ = last_response_ ? serialize_http(*last_response_) : "";
    return flush(0).then([this] {
      shutdownWrite();
      return discard_input().exclusiveJoin(timer_.afterDelay(to_kj_duration(timeouts_.progress)));
    });
  }

  // KJ's server never asks for a minimum of more than one byte.
  kj::Promise<std::size_t> tryRead(void* into, std::size_t, std::size_t size) override {
    if (const auto count = filter_.take({static_cast<char*>(into), size})) return count;
    if (filter_.rejection()) return fail(filter_.rejection());
    if (filter_.is_complete()) {
      if (is_ending()) return std::size_t{0};
      filter_.start_next_request();
      header_deadline_.reset();
      return tryRead(into, 1, size);
    }
    return receive().then([this, into, size](std::size_t count) -> kj::Promise<std::size_t> {
      if (count == 0) return count;
      on_input_(count);
      filter_.feed({buffer_.begin(), count});
      return tryRead(into, 1, size);
    });
  }

  kj::Promise<void> write(const void* data, std::size_t size) override {
    const kj::ArrayPtr<const kj::byte> piece{static_cast<const kj::byte*>(data), size};
    return write(kj::arrayPtr(&piece, 1));
  }

  kj::Promise<void> write(kj::ArrayPtr<const kj::ArrayPtr<const kj::byte>> pieces) override {
    if (has_failed_) return fail();
    for (const auto& piece : pieces) output_.append(piece.asChars().begin(), piece.size());
    if (std::exchange(is_corked_, false)) return kj::READY_NOW;
    return flush(send_without_waiting());
  }

  kj::Promise<void> whenWriteDisconnected() override { return socket_->whenWriteDisconnected(); }
  void shutdownWrite() override { socket_->shutdownWrite(); }

 private:
  static constexpr std::size_t write_bytes_max = 64u << 10;

  /// Reads from the socket into `buffer_`, or continues the read of when_input_ends().
  kj::Promise<std::size_t> read_socket() {
    if (read_ahead_) return std::exchange(read_ahead_, std::nullopt)->addBranch();
    return socket_->tryRead(buffer_.begin(), 1, buffer_.size());
  }

  /// Reads with the deadlines of a request. KJ's server applies the timeout between requests.
  kj::Promise<std::size_t> receive() {
    auto received = read_socket();
    if (!filter_.has_started()) return received;
    if (!header_deadline_) header_deadline_ = timer_.now() + to_kj_duration(timeouts_.header);
    const auto deadline = filter_.is_in_body() ? timer_.now() + to_kj_duration(timeouts_.progress)
                                               : *header_deadline_;
    return received.exclusiveJoin(
        timer_.atTime(deadline).then([this]() -> kj::Promise<std::size_t> {
          return fail(http_error(408, "timed out waiting for the request"));
        }));
  }

  /// Returns the number of bytes of `output_` that the socket has accepted immediately. Most
  /// responses fit, and then need neither promises nor a timer. An encrypting stream has no
  /// descriptor.
  std::size_t send_without_waiting() {
    const auto descriptor = socket_->getFd().orDefault(-1);
    if (descriptor < 0) return 0;
    const auto count = ::send(descriptor, output_.data(), output_.size(), MSG_NOSIGNAL);
    return static_cast<std::size_t>(std::max<ssize_t>(count, 0));
  }

  /// Sends `output_` from the offset `sent`, and then frees `output_`.
  kj::Promise<void> flush(std::size_t sent) {
    const auto size = std::min(output_.size() - sent, write_bytes_max);
    if (size == 0) {
      std::string{}.swap(output_);
      return kj::READY_NOW;
    }
    auto expired = timer_.afterDelay(to_kj_duration(timeouts_.progress)).then([this] {
      return kj::Promise<void>{fail()};
    });
    return socket_->write(output_.data() + sent, size)
        .exclusiveJoin(kj::mv(expired))
        .then([this, sent, size] { return flush(sent + size); });
  }

  kj::Own<kj::AsyncIoStream> socket_;
  kj::Timer& timer_;
  const http_timeouts& timeouts_;
  std::function<void(std::size_t)> on_input_;
  kj::Array<char> buffer_ = kj::heapArray<char>(16u << 10);
  std::optional<kj::ForkedPromise<std::size_t>> read_ahead_;
  request_filter filter_;
  std::optional<kj::TimePoint> header_deadline_;
  std::string output_;
  std::optional<http_response> last_response_;
  bool is_ending_ = false;
  bool is_corked_ = false;
  bool has_failed_ = false;
};

/// Returns true if the header `name` is a comma-separated list that contains `token`.
bool has_header_token(const http_headers& headers, std::string_view name, std::string_view token) {
  const auto header = headers.find(name);
  for (auto rest = header == headers.end() ? "" : std::string_view{header->second};
       !rest.empty();) {
    const auto item = rest.substr(0, rest.find_first_of(", \t"));
    if (equals_ignoring_case(item, token)) return true;
    rest.remove_prefix(std::min(item.size() + 1, rest.size()));
  }
  return false;
}

/// The facts about a client that hold for the whole connection.
struct http_client_identity {
  std::string peer;
  login certificate = {};
};

/// Returns the login from the Authorization header, which takes precedence over a certificate.
/// Returns nullopt if the header is invalid.
std::optional<login> login_of(const user_table& table, const http_request& request) {
  const auto header = request.headers.find("Authorization");
  return header == request.headers.end() ? request.client : table.log_in_by_header(header->second);
}

/// A browser adds a cached password and a client certificate to the requests of any page, even
/// without a preflight. A page of another origin therefore counts only with its own bearer token.
void drop_ambient_login(http_request& request) {
  request.client = {};
  if (const auto header = request.headers.find("Authorization");
      header != request.headers.end() &&
      !equals_ignoring_case(header->second.substr(0, 7), "Bearer "))
    request.headers.erase(header);
}

/// Sets `request.client`. Returns the response if the credentials are invalid, or if the client
/// must log in.
std::optional<http_response> authenticate(const user_directory& users, http_request& request) {
  const auto table = users.current();
  const auto client = login_of(*table, request);
  const auto* rights = client ? table->find(*client) : nullptr;
  if (rights != nullptr && rights->role != user_role::none) {
    request.client = *client;
    return std::nullopt;
  }
  if (table->is_pending())
    return http_failure(503, "rejected", "stopping", std::string{users_pending_text},
                        users_pending_code);
  users.report(rights != nullptr ? denial::login_required : denial::login_failed, "http",
               request.peer);
  auto response = http_error(
      401, rights != nullptr ? "log in with a user's secret or certificate; for the command line, "
                               "set UNDERSTUDY_SECRET_FILE"
                             : "the user or the secret is unknown; check `users list`");
  response.headers = login_challenge();
  return response;
}

/// Serves one client. KJ's server parses the requests and calls request() for one request at a
/// time. The connection reads the body, calls the handler, and sends the handler's response.
class http_connection final : private kj::HttpService, private kj::HttpServerCallbacks {
 public:
  http_connection(kj::Own<kj::AsyncIoStream> socket, kj::Timer& timer,
                  const http_settings& settings, http_connection_table& table,
                  std::shared_ptr<http_mailbox> mailbox, http_client_identity identity)
      : settings_(settings),
        mailbox_(std::move(mailbox)),
        identity_(std::move(identity)),
        reading_(settings.users() != nullptr ? table.unauthenticated : table.reading),
        timer_(timer),
        table_(table),
        channel_(kj::mv(socket), timer, settings.timeouts,
                 [this](std::size_t bytes) {
                   if (!has_logged_in()) table_.count_input(entry_, bytes);
                 }),
        server_(timer, kj_header_table(), *this, server_settings()),
        entry_(table.add(make_closer(), reading_)) {}
  ~http_connection() { table_.remove(entry_); }

  kj::Promise<void> run() {
    auto served = server_.listenHttpCleanDrain(channel_).then([this](bool) {
      std::exchange(request_, {});
      table_.update(entry_, reading_, 0);
      return channel_.close();
    });
    return served.exclusiveJoin(kj::mv(evicted_->promise));
  }

 private:
  using phase = http_exchange::phase;

  /// Returns a function with which any thread can end run(). Only the connection's own thread may
  /// touch a KJ promise, and the connection may have ended by the time that this thread runs.
  std::function<void()> make_closer() const {
    return [mailbox = mailbox_, evicted = std::weak_ptr{evicted_}] {
      const auto close = [evicted] {
        if (const auto alive = evicted.lock()) alive->fulfiller->fulfill();
      };
      mailbox->is_socket_thread() ? close() : mailbox->post(close);
    };
  }

  kj::HttpServerSettings server_settings() {
    kj::HttpServerSettings settings;
    // The channel times out a request that has started. This limit is for a silent new client.
    settings.headerTimeout = 2 * to_kj_duration(settings_.timeouts.header);
    settings.pipelineTimeout = to_kj_duration(settings_.timeouts.idle);
    settings.callbacks = static_cast<kj::HttpServerCallbacks&>(*this);
    return settings;
  }

  bool shouldClose() override {
    if (settings_.stopping) channel_.end_after_request();
    return channel_.is_ending();
  }

  kj::Promise<void> request(kj::HttpMethod method, kj::StringPtr target,
                            const kj::HttpHeaders& headers, kj::AsyncInputStream& body,
                            Response& response) override {
    is_head_ = method == kj::HttpMethod::HEAD;
    request_ = {is_head_ ? "GET" : kj::str(method).cStr(), "", "", {}, copy_headers(headers)};
    if (!decode_target(target.cStr(), request_))
      return channel_.fail(http_error(400, "the URL is malformed"));
    cors_ = settings_.cors_headers_for(request_);
    is_watch_ = method == kj::HttpMethod::GET && is_service_request(request_) &&
                accepts_event_stream(request_);
    // A preflight has no login, and so must not keep its connection.
    if (method == kj::HttpMethod::OPTIONS) return channel_.fail(preflight_response(cors_));
    request_.peer = identity_.peer;
    request_.client = identity_.certificate;
    if (!cors_.empty() && !check_origin(request_.headers, settings_.uses_tls()).empty())
      drop_ambient_login(request_);
    if (const auto* users = settings_.users())
      if (auto refusal = log_in(*users)) return channel_.fail(for_client(std::move(*refusal)));
    if (!has_logged_in()) channel_.end_after_request();
    request_.headers.erase("Authorization");
    if (has_header_token(request_.headers, "Connection", "close")) channel_.end_after_request();
    exchange_ = std::make_shared<http_exchange>();
    table_.start_request(entry_, now());
    is_body_discarded_ = false;
    auto served =
        expects_continue()
            ? send_continue().then([this, &body, &response] { return read_body(body, response); })
            : read_body(body, response);
    return served.attach(kj::defer([this] {
      std::exchange(exchange_, nullptr)->close();
      std::string{}.swap(outgoing_);
      table_.update(entry_, reading_, 0);
    }));
  }

  /// Sets the client of `request_`, and counts the connection against the user's share. Returns the
  /// response if the request is refused. A probe is never refused, and counts against no share.
  std::optional<http_response> log_in(const user_directory& users) {
    if (is_open_to_all(request_)) {
      request_.client = login_of(*users.current(), request_).value_or(login{});
      return std::nullopt;
    }
    if (auto refusal = authenticate(users, request_)) return refusal;
    if (user_ != request_.client.user) {
      const auto table = users.current();
      const auto* rights = table->find(request_.client);
      const auto role = rights != nullptr ? rights->role : user_role::none;
      if (auto refusal = table_.claim_share(entry_, request_.client.user, role)) return refusal;
      user_ = request_.client.user;
    }
    reading_ = table_.reading;
    return std::nullopt;
  }

  /// Adds the CORS headers, and keeps a temporary failure from ending a watch.
  http_response for_client(http_response response) const {
    if (is_watch_ && response.status == 503) response = stale_stream_response(response.body);
    response.headers.insert(cors_.begin(), cors_.end());
    return response;
  }

  /// Returns false if the node has users and the client has sent only a probe so far.
  bool has_logged_in() const { return reading_ != table_.unauthenticated; }

  /// Returns the phase to record for `state`. A probe must not gain the protection of a login.
  http_connection_table::phase phase_for(http_connection_table::phase state) const {
    return has_logged_in() ? state : reading_;
  }

  /// Returns the time of the thread's last poll. The timers of all threads read the same clock.
  time_point now() const {
    return time_point{duration{(timer_.now() - kj::origin<kj::TimePoint>()) / kj::NANOSECONDS}};
  }

  /// Returns true if the client waits for "100 Continue" before sending the body.
  bool expects_continue() const {
    return channel_.filter().awaits_body() && !channel_.filter().is_http_1_0() &&
           has_header_token(request_.headers, "Expect", "100-continue");
  }

  kj::Promise<void> send_continue() {
    constexpr std::string_view text = "HTTP/1.1 100 Continue\r\n\r\n";
    return channel_.write(text.data(), text.size());
  }

  /// Reads the rest of the body, and then calls the handler and sends the response.
  kj::Promise<void> read_body(kj::AsyncInputStream& body, Response& out) {
    return body.tryRead(buffer_.begin(), 1, buffer_.size())
        .then([this, &body, &out](std::size_t count) -> kj::Promise<void> {
          // A GET may come without a login, so the handler learns only that it has a body.
          if (request_.method != "POST" && count > 0) request_.body = "...";
          if (request_.method == "POST" && !is_body_discarded_)
            request_.body.append(buffer_.begin(), count);
          if (!table_.update(entry_, reading_, request_.body.size())) return channel_.fail();
          if (count > 0) discard_body_if_too_large();
          if (count > 0 && body.tryGetLength().orDefault(1) > 0) return read_body(body, out);
          call_handler();
          return await_response(out);
        });
  }

  void discard_body_if_too_large() {
    if (table_.make_room_for_body(entry_, request_, now() - settings_.timeouts.progress)) return;
    is_body_discarded_ = true;
    std::string{}.swap(request_.body);
  }

  void call_handler() {
    auto request = std::move(request_);
    const http_reply reply{mailbox_, exchange_};
    if (const auto reason = settings_.check_site(request, !cors_.empty()); !reason.empty())
      return reply.send(http_error(403, reason));
    if (is_body_discarded_)
      return reply.send(
          overloaded_response("the request bodies at this node have reached their limit of " +
                              std::to_string(table_.body_bytes_max(request) >> 20) +
                              " MiB; retry later, or raise memory_max"));
    if (auto refusal = table_.admit_request(entry_, request, phase_for(table_.waiting)))
      return reply.send(std::move(*refusal));
    reply.run([&] { settings_.on_request(std::move(request), reply); });
  }

  /// Resolves when the handler changes the exchange.
  kj::Promise<void> next_change() {
    auto change = kj::newPromiseAndFulfiller<void>();
    on_change_ = kj::mv(change.fulfiller);
    exchange_->on_change = [this] { on_exchange_changed(); };
    return kj::mv(change.promise);
  }

  void on_exchange_changed() {
    if (on_change_.get() != nullptr) on_change_->fulfill();
    if (is_stream_) count_stream_bytes();
  }

  /// Counts the chunks that wait, and the chunks that are being sent with the channel's copy.
  void count_stream_bytes() {
    std::unique_lock lock{exchange_->mutex};
    const auto waiting = exchange_->chunks.size();
    lock.unlock();
    table_.update(entry_, table_.streaming, waiting + 2 * outgoing_.size());
  }

  /// Makes the fallback the response, unless the handler has responded.
  void use_fallback() {
    const std::lock_guard lock{exchange_->mutex};
    if (exchange_->state == phase::waiting) exchange_->state = phase::responded;
  }

  /// Resolves after `timeout`, and meanwhile tells the handler if the client disconnects. The watch
  /// costs a system call, so it starts only when a request has waited unusually long.
  kj::Promise<void> watch_client_for(std::chrono::milliseconds timeout) {
    constexpr std::chrono::milliseconds unwatched{100};
    if (!exchange_->on_disconnect || timeout <= unwatched)
      return timer_.afterDelay(to_kj_duration(timeout));
    return timer_.afterDelay(to_kj_duration(unwatched)).then([this, rest = timeout - unwatched] {
      auto left = channel_.when_input_ends().then([this] {
        exchange_->abandon();  // The client may still read, so the response is sent in any case.
        return kj::Promise<void>{kj::NEVER_DONE};
      });
      return timer_.afterDelay(to_kj_duration(rest)).exclusiveJoin(kj::mv(left));
    });
  }

  /// Counts the connection as a stream until its end. Returns the response if there is no room.
  std::optional<http_response> become_stream() {
    if (auto refusal = table_.admit_stream(entry_)) return refusal;
    is_stream_ = true;
    channel_.end_after_request();
    return std::nullopt;
  }

  /// Counts a long poll as a stream if many requests wait. Returns false if there is no room.
  bool make_room_for_long_poll() {
    return !table_.is_crowding_out_requests(entry_) || !become_stream();
  }

  kj::Promise<void> await_response(Response& out) {
    std::unique_lock lock{exchange_->mutex};
    if (exchange_->state == phase::waiting && exchange_->is_long_poll && !make_room_for_long_poll())
      exchange_->state = phase::responded;
    if (exchange_->state == phase::waiting) {
      auto changed = next_change();
      if (const auto timeout = exchange_->fallback_timeout)
        changed =
            changed.exclusiveJoin(watch_client_for(*timeout).then([this] { use_fallback(); }));
      return changed.then([this, &out] { return await_response(out); });
    }
    const bool is_complete = exchange_->state == phase::responded;
    auto response = for_client(std::move(exchange_->response));
    lock.unlock();
    // The channel copies the body.
    table_.update(entry_, phase_for(is_stream_ ? table_.streaming : table_.responding),
                  2 * response.body.size());
    return is_complete ? send_response(std::move(response), out) : send_stream(response, out);
  }

  static kj::Own<kj::AsyncOutputStream> send_head(const http_response& response, Response& out,
                                                  kj::Maybe<std::uint64_t> body_size) {
    return out.send(static_cast<unsigned>(response.status), reason_phrase(response.status),
                    kj_headers_of(response), body_size);
  }

  kj::Promise<void> send_response(http_response response, Response& out) {
    auto body = send_head(response, out, response.body.size());
    if (is_head_ || response.body.empty()) return kj::READY_NOW;
    channel_.cork();
    outgoing_ = std::move(response.body);
    auto sent = body->write(outgoing_.data(), outgoing_.size());
    return sent.attach(kj::mv(body));
  }

  kj::Promise<void> send_stream(const http_response& head, Response& out) {
    if (auto refusal = become_stream()) return channel_.fail(for_client(std::move(*refusal)));
    exchange_->on_change = [this] { on_exchange_changed(); };
    // Only a read detects that the client has left while the stream has nothing to send.
    const auto until_client_leaves = [this](kj::Promise<void> sent) {
      return sent.exclusiveJoin(
          channel_.discard_input().then([this] { return kj::Promise<void>{channel_.fail()}; }));
    };
    if (channel_.filter().is_http_1_0()) return until_client_leaves(send_without_chunks(head));
    auto body = send_head(head, out, nullptr);
    if (is_head_) return kj::READY_NOW;
    auto sent = until_client_leaves(send_chunks(*body));
    return sent.attach(kj::mv(body));
  }

  /// Sends a stream whose end is the end of the connection (RFC 9112, 6.3). The bytes bypass KJ's
  /// server, which knows only the chunked encoding.
  kj::Promise<void> send_without_chunks(const http_response& head) {
    auto headers = kj_headers_of(head);
    headers.set(kj::HttpHeaderId::CONNECTION, "close");
    const auto text =
        headers.serializeResponse(static_cast<unsigned>(head.status), reason_phrase(head.status));
    return channel_.write(text.begin(), text.size())
        .then(
            [this] { return is_head_ ? kj::Promise<void>{kj::READY_NOW} : send_chunks(channel_); })
        .then([this] { return kj::Promise<void>{channel_.fail()}; });
  }

  // Destroying `body` writes the last chunk, which marks the response as complete. The channel
  // blocks that write after a failure.
  kj::Promise<void> send_chunks(kj::AsyncOutputStream& body) {
    std::unique_lock lock{exchange_->mutex};
    auto chunks = std::exchange(exchange_->chunks, {});
    const auto state = exchange_->state;
    lock.unlock();
    // then() would keep a reference to a named lambda, so the lambda is moved.
    auto send_more = [this, &body] { return send_chunks(body); };
    outgoing_.swap(chunks);
    count_stream_bytes();
    if (outgoing_.empty() && state == phase::streaming)
      return next_change().then(kj::mv(send_more));
    if (outgoing_.empty())
      return state == phase::finished ? kj::Promise<void>{kj::READY_NOW} : channel_.fail();
    // The callback is set before the stream starts, and is reset only on this thread.
    if (state == phase::streaming && outgoing_.size() >= http_reply::stream_buffer_bytes &&
        exchange_->on_stream_state)
      exchange_->on_stream_state(http_stream_state::open);
    return body.write(outgoing_.data(), outgoing_.size()).then(kj::mv(send_more));
  }

  const http_settings& settings_;
  const std::shared_ptr<http_mailbox> mailbox_;  ///< The mailbox of the connection's thread.
  const http_client_identity identity_;
  /// The connection's phase between responses: `unauthenticated` until a login, then `reading`.
  http_connection_table::phase reading_;
  std::optional<std::string> user_;  ///< The user whose share the connection uses.
  kj::Timer& timer_;
  http_connection_table& table_;
  const std::shared_ptr<kj::PromiseFulfillerPair<void>> evicted_ =
      std::make_shared<kj::PromiseFulfillerPair<void>>(kj::newPromiseAndFulfiller<void>());
  http_channel channel_;
  kj::HttpServer server_;
  kj::Array<char> buffer_ = kj::heapArray<char>(4u << 10);
  http_request request_;
  http_headers cors_;  ///< The CORS headers for the response to the current request.
  bool is_head_ = false;
  bool is_watch_ = false;
  bool is_stream_ = false;          ///< True once the table counts the connection as a stream.
  bool is_body_discarded_ = false;  ///< True if the current request's body has found no room.
  std::string outgoing_;            ///< The part of the response body that is being written.
  std::shared_ptr<http_exchange> exchange_;
  kj::Own<kj::PromiseFulfiller<void>> on_change_;
  /// Declared last, so that an exception in the constructor leaves no entry behind.
  const http_connection_table::handle entry_;
};

/// What other threads know of one socket thread.
struct socket_thread {
  std::shared_ptr<http_mailbox> mailbox;
  /// Starts to serve a connection. Only the thread itself sets and calls this function.
  std::function<void(tls_connection&)> adopt = {};
  std::thread handle = {};
};

/// Gives the new connections to the socket threads in turn.
///
/// With SO_REUSEPORT, the kernel would choose the thread by a hash. That spreads the few
/// connections of a proxy unevenly, and lets a second node bind the same port by mistake.
class connection_dispatcher {
 public:
  connection_dispatcher(std::vector<socket_thread>& threads, const http_connection_table& table)
      : threads_(threads), table_(table) {}

  /// Takes over `client`, whose channel is null without TLS. Only one thread may call.
  void dispatch(std::shared_ptr<tls_connection> client) {
    auto& target = threads_[dispatched_++ % threads_.size()];
    ++in_transit_;
    const auto adopt = [this, &target, client = std::move(client)] {
      // KJ throws if the kernel has no memory to watch another socket.
      (void)kj::runCatchingExceptions([&] { target.adopt(*client); });
      --in_transit_;
    };
    target.mailbox->is_socket_thread() ? adopt() : target.mailbox->post(adopt);
  }

  /// Returns true if new connections must wait. No limit of the table
  /// counts the sockets that a thread has yet to adopt or to close, so a flood could otherwise
  /// take all descriptors while one thread waits for a core.
  bool is_behind() const {
    // An adoption closes the displaced socket before it ends the transit. In the other order of
    // the two readings, that socket could be missing from both.
    const std::size_t in_transit = in_transit_;
    return in_transit + table_.count(table_.closed) >= http_pending_sockets_max * threads_.size();
  }

 private:
  std::vector<socket_thread>& threads_;
  const http_connection_table& table_;
  std::size_t dispatched_ = 0;
  std::atomic<std::size_t> in_transit_{0};
};

/// The event loop of one socket thread. The loop serves its connections and runs the posted jobs.
class http_loop final : private kj::TaskSet::ErrorHandler {
 public:
  http_loop(const http_settings& settings, http_connection_table& table,
            connection_dispatcher& dispatcher, socket_thread& own)
      : settings_(settings), table_(table), dispatcher_(dispatcher), mailbox_(own.mailbox) {
    own.adopt = [this](tls_connection& client) { serve(client); };
    // Poll the sockets and the timers even if one fast client always has more input. A new
    // connection needs several polls, and an event of an upload decrypts and copies kilobytes.
    io_.waitScope.setBusyPollInterval(32);
  }

  /// Serves until the server stops, and then finishes the responses in progress. Meanwhile accepts
  /// the cleartext connections of `listeners`, for all threads.
  void run(const std::vector<owned_socket>& listeners) {
    observer wakeup{io_.unixEventPort, mailbox_->wakeup_descriptor(), observer::OBSERVE_READ};
    kj::Vector<kj::Promise<void>> accepting;
    for (const auto& each : listeners) {
      auto backlog = kj::heap<observer>(io_.unixEventPort, each.get(), observer::OBSERVE_READ);
      auto forever = accept_forever(each.get(), *backlog);
      accepting.add(forever.attach(kj::mv(backlog)).eagerlyEvaluate(nullptr));
    }
    while (!settings_.stopping) {
      auto woken = wakeup.whenBecomesReadable();
      mailbox_->run_posted();
      if (settings_.stopping) break;
      woken.wait(io_.waitScope);
      // Serve the sockets that are ready before the jobs run, so that batches are large.
      kj::evalLast([] {}).exclusiveJoin(timer_.afterDelay(kj::MILLISECONDS)).wait(io_.waitScope);
    }
    accepting.clear();
    const auto deadline = timer_.now() + kj::SECONDS;
    do {
      table_.close_idle(SIZE_MAX);
      mailbox_->run_posted();
      timer_.afterDelay(kj::MILLISECONDS).wait(io_.waitScope);
    } while (table_.has_responses_in_progress() && timer_.now() < deadline);
  }

 private:
  using observer = kj::UnixEventPort::FdObserver;

  kj::Promise<void> accept_forever(int listener, observer& backlog) {
    return kj::evalLater([this, listener, &backlog] { return accept(listener, backlog); })
        .then([this, listener, &backlog] { return accept_forever(listener, backlog); });
  }

  /// Accepts at most one connection, and resolves when the next attempt is due. KJ's own listener
  /// would tie the socket to this thread.
  kj::Promise<void> accept(int listener, observer& backlog) {
    if (dispatcher_.is_behind()) return timer_.afterDelay(kj::MILLISECONDS);
    owned_socket socket{::accept4(listener, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC)};
    if (socket) {
      const int on = 1;
      (void)::setsockopt(socket.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
      dispatcher_.dispatch(
          std::make_shared<tls_connection>(tls_connection{std::move(socket), nullptr}));
      return kj::READY_NOW;
    }
    if (errno == EAGAIN) return backlog.whenBecomesReadable();
    // The other errors concern only the connection, for example because the client has left.
    if (errno != EMFILE && errno != ENFILE && errno != ENOBUFS && errno != ENOMEM)
      return timer_.afterDelay(kj::MILLISECONDS);
    // The process has no descriptor left. Without a pause, retrying would occupy the thread.
    table_.close_idle(1);
    return timer_.afterDelay(100 * kj::MILLISECONDS);
  }

  /// Starts to serve a new connection.
  void serve(tls_connection& client) {
    using provider = kj::LowLevelAsyncIoProvider;
    http_client_identity identity{peer_address_text(client.socket.get()), client.client};
    auto socket =
        io_.lowLevelProvider->wrapSocketFd(kj::AutoCloseFd{client.socket.release()},
                                           provider::ALREADY_NONBLOCK | provider::ALREADY_CLOEXEC);
    if (client.channel)
      socket = kj::heap<tls_stream>(kj::mv(socket), std::move(client.channel),
                                    std::move(client.plaintext));
    auto connection = kj::heap<http_connection>(kj::mv(socket), timer_, settings_, table_, mailbox_,
                                                std::move(identity));
    auto served = connection->run();
    connections_.add(served.attach(kj::mv(connection)));
  }

  /// Ignores an I/O error, which has closed the affected connection.
  void taskFailed(kj::Exception&&) override {}

  const http_settings& settings_;
  http_connection_table& table_;
  connection_dispatcher& dispatcher_;
  const std::shared_ptr<http_mailbox> mailbox_;
  kj::AsyncIoContext io_ = start_kj_event_loop();
  kj::Timer& timer_ = io_.provider->getTimer();
  kj::TaskSet connections_{*this};
};

}  // namespace

struct http_server::impl : http_settings {
  std::vector<owned_socket> listeners;  ///< Move to `tls`, or to the first socket thread.
  std::uint16_t port = 0;
  std::optional<http_connection_table> table;
  std::vector<socket_thread> threads;  ///< The first mailbox also has the jobs of `worker`.
  std::optional<connection_dispatcher> dispatcher;
  std::optional<tls_acceptor> tls;
  std::thread worker;
};

http_server::http_server(std::unique_ptr<impl> state) : impl_(std::move(state)) {}

result<std::unique_ptr<http_server>> http_server::bind(const endpoint& address,
                                                       std::vector<std::string> names) {
  auto bound = listen_on_all(address, "admin");
  if (!bound) return bound.error();
  auto state = std::make_unique<impl>();
  state->listeners = std::move(*bound);
  state->port = bound_port(state->listeners.front());
  state->names = std::move(names);
  state->names.push_back(address.host);
  std::array<char, 256> own{};
  if (::gethostname(own.data(), own.size() - 1) == 0) state->names.emplace_back(own.data());
  return std::unique_ptr<http_server>{new http_server{std::move(state)}};
}

std::uint16_t http_server::port() const {
  return impl_->port;
}

void http_server::serve(handler on_request, http_timeouts timeouts, node_ptr node,
                        unsigned threads) {
  auto& server = *impl_;
  server.node = std::move(node);
  server.on_request = std::move(on_request);
  server.timeouts = timeouts;
  server.table.emplace(server.node.get());
  const auto first = std::make_shared<http_mailbox>();
  server.threads.push_back({first});
  while (server.threads.size() < threads)
    server.threads.push_back({std::make_shared<http_mailbox>(first)});
  server.dispatcher.emplace(server.threads, *server.table);
  if (server.uses_tls())
    server.tls.emplace(
        server.node, std::exchange(server.listeners, {}),
        tls_acceptor::options{
            "http", serialize_http(http_error(400, "this port uses TLS; use https://")),
            server.table->connections_max(),
            std::bind_front(&connection_dispatcher::dispatch, &*server.dispatcher),
            std::bind_front(&connection_dispatcher::is_behind, &*server.dispatcher)});
  server.worker = std::thread{[&server, first] {
    server.name_this_thread("http_worker");
    first->run_worker();
  }};
  for (std::size_t i = 0; i < server.threads.size(); ++i)
    server.threads[i].handle =
        std::thread{[&server, i, listeners = std::exchange(server.listeners, {})] {
          server.name_this_thread("http_" + std::to_string(i));
          http_loop{server, *server.table, *server.dispatcher, server.threads[i]}.run(listeners);
        }};
}

http_server::~http_server() {
  impl_->tls.reset();
  impl_->stopping = true;
  for (auto& each : impl_->threads) each.mailbox->post([] {});
  for (auto& each : impl_->threads)
    if (each.handle.joinable()) each.handle.join();
  for (auto& each : impl_->threads) each.mailbox->close();
  if (impl_->worker.joinable()) impl_->worker.join();
}

}  // namespace understudy
