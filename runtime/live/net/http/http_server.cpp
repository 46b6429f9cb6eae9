// The classes, from one socket up to the whole server:
// - client_socket moves bytes, with or without TLS. It gives its owner a *turn* whenever input has
//   arrived, output has left or a timer has expired. It sends the output in *pieces*, each of which
//   the client must take within a deadline.
// - http_connection is the state machine of one client. In each turn, it advances through its
//   stages as far as it can: read a request, call the handler, send the response, and start over.
// - connection_dispatcher assigns each new connection to a socket thread.
// - http_loop is the event loop of one socket thread.
// - http_server starts and stops the threads.
//
// The limits are in http_connection_table.cpp, and an exchange_driver (http_exchange.cpp) takes a
// request from the handler's call to the end of the response. A request's *head* is its request
// line and headers. A *stage* is a state of http_connection, and a *phase* is its state in the
// table.

#include "runtime/live/net/http/http_server.hpp"

#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/transport/kj_support.hpp"
#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/live/net/http/http_connection_table.hpp"
#include "runtime/live/net/http/http_exchange.hpp"
#include "runtime/live/net/http/http_login.hpp"
#include "runtime/live/net/http/origin_check.hpp"
#include "runtime/live/net/http/request_parser.hpp"
#include "runtime/live/net/memory_trim.hpp"
#include "runtime/live/net/tls/tls_acceptor.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "runtime/node/settings/user_directory.hpp"

#include <fmt/format.h>
#include <kj/async-io.h>
#include <kj/async-unix.h>

#include <algorithm>
#include <array>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

namespace understudy {

namespace {

/// What the threads of a server share.
struct http_shared_state {
  std::vector<std::string> names;  ///< The names that the Host header of a request may have.
  std::uint16_t admin_port = 0;
  std::uint16_t application_port = 0;
  http_server::handler on_request;
  http_timeouts timeouts;
  std::atomic<bool> stopping{false};
  node_ptr node;  ///< May be null.
  std::optional<http_connection_table> table;
  std::optional<buffer_account> heads;  ///< The heads of the unfinished requests.
  std::optional<buffer_account> outputs;

  /// Returns the kind of the port of a listener, or of a client's connection.
  http_port port_of(const owned_socket& socket) const {
    const bool is_admin = admin_port != 0 && bound_port(socket) == admin_port;
    return is_admin ? http_port::admin : http_port::application;
  }
  bool has_users() const { return node && node->access.users->current(); }
  /// Checks that the Host header of `request` names this server.
  status check_name(const http_request& request) const {
    if (uses_tls() || is_open_to_all(request)) return done{};

    // Try the server's own names, and then those of the settings, which may change at run time.
    auto known = check_host(request.headers, names);
    const bool has_settings = node && node->access.settings;
    if (known || !has_settings) return known;
    return check_host(request.headers, node->access.settings->current()->parsed.http_hosts);
  }
  bool uses_tls() const { return node && node->access.uses_tls(); }
  /// Names the calling thread for the metrics, and for tools such as top.
  void name_this_thread(const std::string& name) const {
    (void)::pthread_setname_np(::pthread_self(), name.c_str());
    if (node) node->ports.threads->add_this_thread(name);
  }
};

/// The KJ event loop that the sockets of one thread share.
struct socket_events {
  kj::AsyncIoContext io = start_kj_event_loop();
  std::uint64_t arrivals = 0;  ///< How often a socket has become readable.
};

/// One client's socket on KJ's event loop, with its buffers and its TLS.
///
/// Each event starts a turn, which sends and receives one bounded piece and then calls the owner,
/// so that no client can hold up the others. A request costs few promises, and usually no timer.
class client_socket final : private kj::TaskSet::ErrorHandler {
 public:
  /// The client has the time `progress` to accept each piece of output.
  client_socket(socket_events& events, tls_connection& client, duration progress,
                std::function<void()> on_turn)
      : input(std::move(client.plaintext)),
        has_input_ended(client.channel && client.channel->state() == tls_state::closed),
        socket_(std::move(client.socket)),
        tls_(std::move(client.channel)),
        observer_(events.io.unixEventPort, socket_.get(), observer::OBSERVE_READ_WRITE),
        timer_(events.io.provider->getTimer()),
        progress_(progress),
        on_turn_(std::move(on_turn)) {
    tasks_.add(watch_input(events));
    tasks_.add(observer_.whenWriteDisconnected().then([this] {
      // After shut_down(), the input must be read to its end.
      if (is_shut_down_)
        wake();
      else
        close();
    }));

    // The TLS handshake may have left input behind, for which no event will come.
    wake();
  }

  /// Resolves after close(). The owner then destroys the socket.
  kj::Promise<void> when_closed() { return kj::mv(closed_->promise); }
  void close() { closed_->fulfiller->fulfill(); }
  /// Returns a function with which any thread can call close(). Only the socket's own thread may
  /// touch a KJ promise, and the socket may be gone by the time that this thread runs.
  std::function<void()> make_closer(std::shared_ptr<http_mailbox> own) const {
    return [mailbox = std::move(own), closed = std::weak_ptr{closed_}] {
      const auto close = [closed] {
        if (const auto alive = closed.lock()) alive->fulfiller->fulfill();
      };
      if (mailbox->is_socket_thread())
        close();
      else
        mailbox->post(close);
    };
  }

  /// Returns the time of the thread's last poll. The timers of all threads read the same clock.
  time_point now() const {
    return time_point{duration{(timer_.now() - kj::origin<kj::TimePoint>()) / kj::NANOSECONDS}};
  }
  /// Starts another turn, after the events that are queued now.
  void wake() {
    if (std::exchange(is_woken_, true)) return;
    tasks_.add(kj::evalLater([this] {
      is_woken_ = false;
      turn();
    }));
  }
  /// Starts a turn at `time` or earlier, after which the owner must call this function again.
  ///
  /// Each request postpones the connection's deadline. An earlier timer is therefore left running,
  /// which saves setting a new one for each request.
  void wake_by(time_point time) {
    if (time >= alarm_at_) return;
    alarm_at_ = time;
    auto delay = timer_.afterDelay((time - now()).count() * kj::NANOSECONDS);
    alarm_ = delay.then([this] { ring(); }).eagerlyEvaluate(nullptr);
  }

  /// Queues `bytes` for the client, and sends as much as one piece at once. If `shared` is not
  /// null, it follows without being copied as a whole, and nothing more may be queued until it has
  /// been sent.
  void send(std::string bytes, std::shared_ptr<const std::string> shared = nullptr) {
    output_ = output_.empty() ? std::move(bytes) : std::move(output_) + bytes;
    shared_output_ = std::move(shared);
    flush();
  }
  /// Returns the size of the buffers for output, which are freed once everything is sent.
  std::size_t unsent_bytes() const { return output_.size() + piece_.size(); }
  bool has_unsent_output() const { return unsent_bytes() > 0 || shared_output_; }
  /// Ends the output, which must have been sent. TLS's last record leaves only if there is room.
  void shut_down() {
    if (tls_) {
      tls_->close(piece_);
      (void)::send(socket_.get(), piece_.data(), piece_.size(), MSG_NOSIGNAL);
    }
    piece_.clear();
    (void)::shutdown(socket_.get(), SHUT_WR);
    is_shut_down_ = true;
  }

  std::string input;  ///< The owner removes what it has used. Reading pauses while much is left.
  /// The end of the socket counts even without TLS's close_notify, because HTTP detects a truncated
  /// request by its length.
  bool has_input_ended;

 private:
  using observer = kj::UnixEventPort::FdObserver;
  static constexpr std::size_t read_bytes_max = 16u << 10;
  static constexpr std::size_t piece_bytes_max = 64u << 10;

  void taskFailed(kj::Exception&&) override { close(); }
  bool is_open() const { return closed_->fulfiller->isWaiting(); }
  bool can_receive() const {
    return is_readable_ && !has_input_ended && input.size() < read_bytes_max / 2;
  }

  /// Reads from the socket whenever it becomes readable, and then queues a turn.
  ///
  /// The thread thus reads all ready sockets before it runs the first turn. That keeps first the
  /// kernel's code and then the handler's code in the processor's caches (cohort scheduling).
  kj::Promise<void> watch_input(socket_events& events) {
    return observer_.whenBecomesReadable().then([this, &events] {
      ++events.arrivals;
      is_readable_ = true;
      if (can_receive()) receive();
      wake();
      return watch_input(events);
    });
  }

  void ring() {
    alarm_at_ = time_point::max();
    wake();
  }

  void turn() {
    // Each of these steps may close the socket.
    if (can_receive()) receive();
    if (is_open()) flush();
    if (is_open()) on_turn_();
    if (!is_open()) return;

    // An idle connection holds no buffer.
    if (input.empty()) std::string{}.swap(input);

    // The events are edge-triggered, so none comes for the work that this turn has left.
    const bool can_send = is_writable_ && has_unsent_output();
    if (can_receive() || can_send) wake();

    // Drop a client that does not take the current piece in time.
    if (!piece_due_at_) return;
    if (now() < *piece_due_at_)
      wake_by(*piece_due_at_);
    else
      close();
  }

  /// Reads once from the socket, and appends the plaintext to `input`.
  void receive() {
    std::array<char, read_bytes_max> buffer;
    const auto size = buffer.size() - input.size();
    const auto count = ::recv(socket_.get(), buffer.data(), size, 0);
    if (count < 0) {
      if (errno == EAGAIN)
        is_readable_ = false;
      else
        close();
      return;
    }

    const std::string_view bytes{buffer.data(), static_cast<std::size_t>(count)};
    // After a short read, the socket is empty, so skip the next read, which would fail with EAGAIN.
    // The exception is a client that has closed its side: the next read must find that end.
    is_readable_ = bytes.size() == size || observer_.atEndHint().orDefault(true);
    has_input_ended = bytes.empty();

    // TLS may reply by itself, for example with an alert, which goes out with the current piece.
    if (!tls_)
      input += bytes;
    else if (tls_->receive(bytes, input, piece_) == tls_state::closed)
      has_input_ended = true;
  }

  /// Moves the next piece of the output to `piece_`, and frees a buffer after its last piece.
  void take_next_piece() {
    const bool is_shared = output_.empty();
    const std::string_view source = is_shared ? *shared_output_ : output_;
    const auto next = source.substr(output_taken_, piece_bytes_max);
    if (tls_)
      tls_->seal(next, piece_);
    else
      piece_ = next;
    output_taken_ += next.size();
    if (output_taken_ < source.size()) return;

    output_taken_ = 0;
    if (is_shared)
      shared_output_.reset();
    else
      std::string{}.swap(output_);
  }

  /// Sends the next piece of the output, as far as the socket accepts it.
  void flush() {
    if (piece_.empty() && has_unsent_output()) take_next_piece();

    // After a TLS error, send only what the piece holds, such as the alert.
    if (tls_ && tls_->state() == tls_state::failed) {
      shut_down();
      close();
      return;
    }

    if (piece_.empty() || !is_writable_) return;
    const auto count = ::send(socket_.get(), piece_.data(), piece_.size(), MSG_NOSIGNAL);
    if (count < 0 && errno != EAGAIN) {
      close();
      return;
    }
    if (std::cmp_equal(count, piece_.size())) {
      std::string{}.swap(piece_);
      piece_due_at_.reset();
      return;
    }

    // The deadline is for the whole piece, so a client cannot extend it by taking single bytes.
    if (!piece_due_at_) piece_due_at_ = now() + progress_;
    if (count >= 0) {
      piece_.erase(0, static_cast<std::size_t>(count));
      return;
    }

    // The socket is full, so go on once it has room again.
    is_writable_ = false;
    tasks_.add(observer_.whenBecomesWritable().then([this] {
      is_writable_ = true;
      turn();
    }));
  }

  const owned_socket socket_;
  const std::unique_ptr<tls_channel> tls_;  ///< Null without TLS.
  observer observer_;
  kj::Timer& timer_;
  const duration progress_;
  const std::function<void()> on_turn_;
  const std::shared_ptr<kj::PromiseFulfillerPair<void>> closed_ =
      std::make_shared<kj::PromiseFulfillerPair<void>>(kj::newPromiseAndFulfiller<void>());
  std::string output_;
  std::shared_ptr<const std::string> shared_output_;  ///< Follows `output_`.
  std::size_t output_taken_ = 0;  ///< The bytes of the current buffer that have gone to `piece_`.
  std::string piece_;             ///< The next bytes for the socket, encrypted if TLS is used.
  std::optional<time_point> piece_due_at_;  ///< Set while the client has yet to take `piece_`.
  bool is_readable_ = true;                 ///< False while a read would find nothing.
  bool is_writable_ = true;                 ///< False while the kernel's send buffer is full.
  bool is_woken_ = false;                   ///< True while a turn is queued.
  bool is_shut_down_ = false;
  time_point alarm_at_ = time_point::max();  ///< When `alarm_` starts a turn.
  kj::Promise<void> alarm_ = nullptr;
  kj::TaskSet tasks_{*this};
};

/// Returns true if the new connection `socket` has spent `grace` in the kernel's backlog, and still
/// has not sent the head of a request.
bool has_stalled_in_backlog(int socket, duration grace) {
  // The server has sent nothing since the handshake, so this time is the age of the connection.
  tcp_info about{};
  socklen_t size = sizeof about;
  (void)::getsockopt(socket, IPPROTO_TCP, TCP_INFO, &about, &size);
  if (std::chrono::milliseconds{about.tcpi_last_data_sent} < grace) return false;

  std::array<char, 16u << 10> input;
  const auto received = ::recv(socket, input.data(), input.size(), MSG_PEEK | MSG_DONTWAIT);
  const std::string_view head{input.data(), received > 0 ? static_cast<std::size_t>(received) : 0};
  return head.find("\r\n\r\n") == std::string_view::npos;
}

/// What a request says about the form of its response.
struct response_form {
  http_headers cors;
  bool is_head = false;
  bool is_watch = false;
  bool is_http_1_0 = false;
  bool is_public = false;  ///< See is_from_public().
};

/// Serves the requests of one client, one at a time: reads and admits a request, and then is the
/// transport of its exchange_driver.
class http_connection final : private exchange_transport {
 public:
  http_connection(socket_events& events, tls_connection& client, http_shared_state& server,
                  std::shared_ptr<http_mailbox> mailbox, bool has_used_grace)
      : server_(server),
        table_(*server.table),
        mailbox_(std::move(mailbox)),
        peer_(peer_address_text(client.socket.get())),
        port_(server.port_of(client.socket)),
        certificate_(client.client),
        socket_(events, client, server.timeouts.progress, [this] { take_turn(); }),
        deadline_(socket_.now() + 2 * server.timeouts.header),
        output_{socket_.make_closer(mailbox_)},
        entry_(table_.add(output_.evict, has_used_grace)) {}
  ~http_connection() {
    driver_.reset();
    count_head(0);
    table_.remove(entry_);
  }

  kj::Promise<void> when_closed() { return socket_.when_closed(); }

 private:
  enum class stage {
    fresh,       ///< The client has sent nothing yet.
    idle,        ///< Between two requests.
    reading,     ///< `parser_` has the beginning of a request.
    responding,  ///< The driver is at work, or the socket has yet to send the response.
    /// The output has ended, and the client has yet to close. Closing a socket with unread input
    /// would cause a TCP reset, which could make the client lose the response.
    lingering
  };

  /// Advances through as many stages as the input and the output allow.
  void take_turn() {
    const bool was_idle = stage_ == stage::idle;
    if (stage_ == stage::fresh || stage_ == stage::idle) await_request();
    if (stage_ == stage::reading) read_request();
    // A head that has begun to arrive gets a new grace period, but only one.
    if (was_idle && stage_ == stage::reading && !parser_->has_head) table_.end_request(entry_);
    if (stage_ == stage::responding) respond();
    if (stage_ == stage::lingering && has_waited_enough()) socket_.close();

    // The last request has no successor, so discard what the client still sends.
    const bool has_read_request = stage_ == stage::responding || stage_ == stage::lingering;
    if (has_read_request && is_last_) socket_.input.clear();
    socket_.wake_by(deadline_);
  }

  bool has_waited_enough() const { return socket_.has_input_ended || socket_.now() >= deadline_; }

  // -- Reading a request

  void await_request() {
    if (socket_.input.empty()) {
      if (has_waited_enough()) shut_down();
      return;
    }

    // The first byte starts the timeout of the head. It cannot extend the deadline of a new
    // connection, so that a client without a request holds its place only briefly.
    const auto head_due_at = socket_.now() + server_.timeouts.header;
    deadline_ = stage_ == stage::fresh ? std::min(deadline_, head_due_at) : head_due_at;
    parser_ = request_parser::create();
    form_.reset();
    stage_ = stage::reading;
  }

  void read_request() {
    std::string_view rest = socket_.input;
    auto& parsed = *parser_;
    const bool has_input = !rest.empty();

    // Check the client as soon as the head is complete, so that a stranger can upload nothing.
    if (!parsed.has_head) {
      const bool is_admissible = parsed.parse_head(rest);
      // The table counts enough for a complete head of the usual size.
      constexpr std::size_t usual_head_bytes = 1u << 10;
      const auto bytes = head_bytes_ + socket_.input.size() - rest.size();
      count_head(is_admissible && bytes <= usual_head_bytes ? 0 : bytes);
      if (auto refusal = is_admissible ? admit_head(parsed) : std::nullopt) {
        refuse(std::move(*refusal));
        return;
      }
    }

    // Input beyond the end of this request stays in the socket's buffer (pipelining).
    const bool is_complete = parsed.parse_body(rest);
    socket_.input.erase(0, socket_.input.size() - rest.size());
    if (parsed.rejection) {
      refuse(std::move(*parsed.rejection));
      return;
    }

    // Each part of the body needs room, and extends the deadline.
    if (has_input && parsed.has_head) {
      count_body(parsed);
      if (is_complete) {
        call_handler();
        return;
      }
      if (parsed.awaits_continue) {
        parsed.awaits_continue = false;
        socket_.send("HTTP/1.1 100 Continue\r\n\r\n");
      }
      deadline_ = socket_.now() + server_.timeouts.progress;
    }

    // The request is incomplete. Give up if the rest cannot come any more, or takes too long.
    if (socket_.has_input_ended) {
      socket_.close();
      return;
    }
    if (socket_.now() >= deadline_) refuse(http_error(408, "timed out waiting for the request"));
  }

  /// Accounts for the `bytes` of the head of an unfinished request.
  void count_head(std::size_t bytes) {
    if (bytes == head_bytes_) return;
    head_bytes_ = bytes;
    if (!head_.evict) head_.evict = output_.evict;
    // The parser holds the lines in a buffer that doubles, and then in a map.
    constexpr std::size_t parser_bytes = 1u << 10;
    server_.heads->set(head_, bytes == 0 ? 0 : parser_bytes + 4 * bytes);
  }

  /// Checks the client before the body is read. Returns the response if the request ends here.
  std::optional<http_response> admit_head(request_parser& parsed) {
    auto& request = parsed.request;
    auto origin = check_origin(request, server_.node.get(), server_.uses_tls());
    form_ = {std::move(origin.cors), parsed.is_head, parsed.is_watch, parsed.is_http_1_0,
             port_ == http_port::application};
    // OPTIONS is a browser's CORS preflight. It carries no login, so it gets its response here,
    // which also ends the connection.
    if (request.method == "OPTIONS") return origin.response;

    // Identify the client. The handler gets the login, but never the secret.
    request.peer = peer_;
    request.port = port_;
    request.client = certificate_;
    if (origin.is_foreign && !form_->cors.empty()) drop_ambient_login(request);
    if (server_.node)
      if (auto refusal = identify_client(*server_.node, request)) return refusal;
    request.headers.erase("Authorization");
    form_->is_public = is_from_public(request);

    // A probe is served without a share, but then keeps no connection. A stranger's probes get none
    // from a node with users, because they would reduce the shares of the users.
    is_last_ = !parsed.allows_keep_alive;
    if (!is_open_to_all(request)) {
      if (auto refusal = claim_share(request)) return refusal;
    } else if (!has_share_ && (server_.has_users() || claim_share(request))) {
      is_last_ = true;
    }

    // These refusals wait for the end of the body, so that the connection stays usable.
    refusal_ = std::move(origin.response);
    if (const auto known = server_.check_name(request); !refusal_ && !known)
      refusal_ = http_error(403, known.error().text);
    return std::nullopt;
  }

  /// Counts the connection against the share of the client of `request`. The connection keeps that
  /// share until another client sends a request on it, as behind a proxy.
  std::optional<http_response> claim_share(const http_request& request) {
    auto share = share_of(server_.node.get(), request);
    if (has_share_ && output_.user == share.name) return std::nullopt;
    auto refusal = table_.claim_share(entry_, share.name, share.role);
    has_share_ = !refusal;
    output_.user = std::move(share.name);
    return refusal;
  }

  /// Accounts for the body so far. If it finds no room, the rest is read and discarded, and the
  /// request is refused at its end.
  void count_body(request_parser& parsed) {
    auto refusal = table_.admit_body(entry_, parsed.request, server_.timeouts.progress);
    if (!refusal) return;
    if (!refusal_) refusal_ = std::move(refusal);
    parsed.discards_body = true;
    std::string{}.swap(parsed.request.body);
  }

  /// Sends `response` to a request that has not been read to its end, and ends the connection.
  void refuse(http_response response) {
    // The headers of an invalid head may still tell which page has sent it.
    if (!form_)
      form_ = {check_origin(parser_->request, server_.node.get(), server_.uses_tls()).cors,
               parser_->is_head};
    is_last_ = true;
    stage_ = stage::responding;
    parser_.reset();
    count_head(0);
    table_.end_request(entry_);
    send_response(std::move(response));
  }

  void call_handler() {
    stage_ = stage::responding;
    const auto parsed = std::move(parser_);
    count_head(0);

    // A refusal of the head or the body has waited until now, and precedes the limit on requests.
    if (!refusal_) refusal_ = table_.admit_request(entry_, parsed->request);
    if (refusal_) {
      send_response(*std::exchange(refusal_, std::nullopt));
      return;
    }

    driver_.emplace(static_cast<exchange_transport&>(*this), *server_.outputs, output_);
    driver_->start(server_.on_request, std::move(parsed->request), mailbox_);
  }

  // -- Sending the response

  void respond() {
    // A client that has pipelined another request still waits, even if its input has ended.
    const bool has_next_request = !is_last_ && !socket_.input.empty();
    if (driver_) driver_->advance(socket_.now(), socket_.has_input_ended && !has_next_request);
    deadline_ = driver_ ? driver_->due_at() : time_point::max();
    const bool is_driver_at_work = driver_ && !driver_->has_ended();
    if (is_driver_at_work || socket_.has_unsent_output()) return;

    // The whole response has left, so end the connection or wait for the next request.
    driver_.reset();
    table_.end_request(entry_);
    if (is_last_) {
      shut_down();
      return;
    }
    stage_ = stage::idle;
    deadline_ = socket_.now() + server_.timeouts.idle;

    // No event will come for input that has arrived while the response was in progress.
    if (!socket_.input.empty() || socket_.has_input_ended) socket_.wake();
  }

  void shut_down() {
    socket_.shut_down();
    is_last_ = true;
    stage_ = stage::lingering;
    deadline_ = socket_.now() + server_.timeouts.progress;
  }

  void wake() override { socket_.wake(); }
  std::size_t unsent_bytes() const override { return socket_.unsent_bytes(); }

  std::optional<http_response> admit_long_lived() override { return table_.admit_stream(entry_); }

  void send_response(http_response response) override {
    if (form_->is_public) response = without_cluster_details(std::move(response));
    response = for_browser(std::move(response), form_->cors, form_->is_watch);

    // A node that is about to stop makes its clients connect anew, so that they find another node.
    const bool is_departing = server_.node && server_.node->departure->has_begun();
    if (server_.stopping || is_departing) is_last_ = true;

    // The response to HEAD has the headers of the full response, but no body.
    const auto length = (response.shared_body ? *response.shared_body : response.body).size();
    auto head = serialize_http_head(
        response,
        fmt::format("{}Content-Length: {}\r\n", is_last_ ? "Connection: close\r\n" : "", length));
    if (form_->is_head)
      socket_.send(std::move(head));
    else
      socket_.send(std::move(head) + response.body, std::move(response.shared_body));
  }

  /// An HTTP/1.0 client knows no chunks, so its stream ends with the connection (RFC 9112, 6.3).
  bool start_stream(http_response head) override {
    const std::string coding = form_->is_http_1_0 ? "" : "Transfer-Encoding: chunked\r\n";
    head = for_browser(std::move(head), form_->cors, form_->is_watch);
    is_last_ = true;
    socket_.send(serialize_http_head(head, "Connection: close\r\n" + coding));
    return !form_->is_head;
  }

  /// Only a finished stream gets the last, empty chunk. Without it, the client sees that the stream
  /// is truncated.
  void send_chunks(std::string chunks, http_exchange::phase state) override {
    if (form_->is_http_1_0) {
      socket_.send(std::move(chunks));
      return;
    }
    if (!chunks.empty()) chunks.insert(0, fmt::format("{:x}\r\n", chunks.size())).append("\r\n");
    if (state == http_exchange::phase::finished) chunks += "0\r\n\r\n";
    socket_.send(std::move(chunks));
  }

  http_shared_state& server_;
  http_connection_table& table_;
  const std::shared_ptr<http_mailbox> mailbox_;  ///< The mailbox of the connection's thread.
  const std::string peer_;
  const http_port port_;
  const login certificate_;  ///< The login from the client's certificate, if any.
  client_socket socket_;
  stage stage_ = stage::fresh;
  time_point deadline_;         ///< The end of the current wait.
  std::size_t head_bytes_ = 0;  ///< See count_head().
  buffer_account::holder head_;
  buffer_account::holder output_;  ///< Also names the share that the connection uses.
  bool has_share_ = false;
  bool is_last_ = false;  ///< True if the connection ends after the current request.
  std::unique_ptr<request_parser> parser_;
  std::optional<http_response> refusal_;  ///< The response that waits for the end of the body.
  std::optional<response_form> form_;     ///< Known from the end of the request's head on.
  std::optional<exchange_driver> driver_;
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
  connection_dispatcher(std::vector<socket_thread>& threads, http_connection_table& table)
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
    if (target.mailbox->is_socket_thread())
      adopt();
    else
      target.mailbox->post(adopt);
  }

  /// Returns false if the new connections of `port` must wait in the kernel's backlog.
  bool make_room(http_port port) {
    // The table's limits do not count the sockets that a thread has yet to adopt or to close. If
    // that thread gets no CPU time during a flood, these sockets could take all descriptors.
    const auto uncounted = in_transit_ + table_.count(table_.closed);
    return uncounted < http_pending_sockets_max * threads_.size() && table_.make_room(port);
  }

 private:
  std::vector<socket_thread>& threads_;
  http_connection_table& table_;
  std::size_t dispatched_ = 0;
  std::atomic<std::size_t> in_transit_{0};  ///< The sockets that their threads have yet to adopt.
};

/// The event loop of one socket thread. The loop serves its connections and runs the posted work
/// items.
class http_loop final : private kj::TaskSet::ErrorHandler {
 public:
  http_loop(http_shared_state& server, connection_dispatcher& dispatcher, socket_thread& own)
      : server_(server), table_(*server.table), dispatcher_(dispatcher), mailbox_(own.mailbox) {
    own.adopt = [this](tls_connection& client) { serve(client); };
    // Poll the sockets and the timers even if one fast client always has more input. A new
    // connection needs several polls, and an event of an upload decrypts and copies kilobytes.
    io_.waitScope.setBusyPollInterval(32);
  }

  /// Serves until the server stops, and then finishes the responses in progress. Meanwhile accepts
  /// the cleartext connections of `listeners`, for all threads.
  void run(const std::vector<owned_socket>& listeners) {
    observer wakeup{io_.unixEventPort, mailbox_->wakeup_descriptor(), observer::OBSERVE_READ};

    // Each of these promises runs in the background until it is destroyed.
    kj::Vector<kj::Promise<void>> accepting;
    for (const auto& each : listeners) {
      auto backlog = kj::heap<observer>(io_.unixEventPort, each.get(), observer::OBSERVE_READ);
      auto forever = accept_forever(each.get(), server_.port_of(each), *backlog);
      accepting.add(forever.attach(kj::mv(backlog)).eagerlyEvaluate(nullptr));
    }
    const auto trimming = trim_forever().eagerlyEvaluate(nullptr);

    // Run the posted work items. The connections are served during each wait.
    while (!server_.stopping) {
      // Ask for the wake-up first, so that a work item that is posted from now on is not missed.
      auto woken = wakeup.whenBecomesReadable();
      mailbox_->run_posted();
      if (server_.stopping) break;
      woken.wait(io_.waitScope);
      serve_ready_sockets();
    }

    // Accept nothing more, and give the responses in progress one second to finish.
    accepting.clear();
    const auto deadline = timer_.now() + kj::SECONDS;
    do {
      table_.close_idle(SIZE_MAX);
      mailbox_->run_posted();
      timer_.afterDelay(kj::MILLISECONDS).wait(io_.waitScope);
    } while (table_.count(table_.busy) + table_.count(table_.streaming) > 0 &&
             timer_.now() < deadline);
  }

 private:
  using observer = kj::UnixEventPort::FdObserver;

  /// Serves the sockets for as long as further requests keep arriving, but for at most 1 ms.
  ///
  /// The posted work items wait meanwhile. One of them submits the requests collected so far as a
  /// batch, and a larger batch costs all threads and nodes less for each request.
  void serve_ready_sockets() {
    const auto deadline = timer_.now() + kj::MILLISECONDS;
    for (bool has_arrivals = true; has_arrivals && timer_.now() < deadline;) {
      const auto arrivals_before = events_.arrivals;
      io_.unixEventPort.poll();

      // Run all turns that the poll has queued.
      kj::evalLast([] {}).exclusiveJoin(timer_.atTime(deadline)).wait(io_.waitScope);
      has_arrivals = events_.arrivals != arrivals_before;
    }
  }

  kj::Promise<void> trim_forever() {
    return timer_.afterDelay(memory_trim_interval.count() * kj::MILLISECONDS).then([this] {
      mailbox_->trim_threads_if_due(server_.node.get());
      return trim_forever();
    });
  }

  kj::Promise<void> accept_forever(int listener, http_port port, observer& backlog) {
    return kj::evalLater(
               [this, listener, port, &backlog] { return accept(listener, port, backlog); })
        .then([this, listener, port, &backlog] { return accept_forever(listener, port, backlog); });
  }

  /// Accepts at most one connection, and resolves when the next attempt is due. KJ's own listener
  /// would tie the socket to this thread.
  kj::Promise<void> accept(int listener, http_port port, observer& backlog) {
    if (!dispatcher_.make_room(port)) return timer_.afterDelay(kj::MILLISECONDS);

    owned_socket socket{::accept4(listener, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC)};
    if (socket) {
      const int on = 1;
      (void)::setsockopt(socket.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
      dispatcher_.dispatch(
          std::make_shared<tls_connection>(tls_connection{std::move(socket), nullptr}));
      return kj::READY_NOW;
    }
    if (errno == EAGAIN) return backlog.whenBecomesReadable();

    // Most errors concern only the connection, for example because the client has left.
    const bool lacks_resources =
        errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM;
    if (!lacks_resources) return timer_.afterDelay(kj::MILLISECONDS);

    // The process has no descriptor left. Without a pause, retrying would occupy the thread.
    table_.close_idle(1);
    return timer_.afterDelay(100 * kj::MILLISECONDS);
  }

  /// Starts to serve a new connection.
  void serve(tls_connection& client) {
    // Otherwise, each silent connection in the backlog would delay a probe behind it once more.
    const bool has_used_grace =
        !client.channel && has_stalled_in_backlog(client.socket.get(), server_.timeouts.grace);
    auto connection = kj::heap<http_connection>(events_, client, server_, mailbox_, has_used_grace);
    auto served = connection->when_closed();
    connections_.add(served.attach(kj::mv(connection)));
  }

  /// Ignores an I/O error, which has closed the affected connection.
  void taskFailed(kj::Exception&&) override {}

  http_shared_state& server_;
  http_connection_table& table_;
  connection_dispatcher& dispatcher_;
  const std::shared_ptr<http_mailbox> mailbox_;
  socket_events events_;
  kj::AsyncIoContext& io_ = events_.io;
  kj::Timer& timer_ = io_.provider->getTimer();
  kj::TaskSet connections_{*this};
};

}  // namespace

struct http_server::impl : http_shared_state {
  std::vector<owned_socket> listeners;  ///< Move to `tls`, or to the first socket thread.
  std::vector<socket_thread> threads;   ///< The first mailbox also has the work items of `worker`.
  std::optional<connection_dispatcher> dispatcher;
  std::optional<tls_acceptor> tls;
  std::thread worker;
};

http_server::http_server(std::unique_ptr<impl> state) : impl_(std::move(state)) {}

result<std::unique_ptr<http_server>> http_server::bind(const endpoint& address,
                                                       std::vector<std::string> names,
                                                       http_port kind) {
  auto state = std::make_unique<impl>();
  state->names = std::move(names);
  std::array<char, 256> host_name{};
  if (::gethostname(host_name.data(), host_name.size() - 1) == 0)
    state->names.emplace_back(host_name.data());

  std::unique_ptr<http_server> server{new http_server{std::move(state)}};
  if (auto listening = server->listen(address, kind); !listening) return listening.error();
  return server;
}

status http_server::listen(const endpoint& address, http_port kind) {
  const bool is_admin = kind == http_port::admin;
  auto bound = listen_on_all(address, is_admin ? "admin" : http_key);
  if (!bound) return bound.error();
  auto& number = is_admin ? impl_->admin_port : impl_->application_port;
  number = bound_port(bound->front());
  std::ranges::move(*bound, std::back_inserter(impl_->listeners));
  impl_->names.push_back(address.host);
  return done{};
}

std::uint16_t http_server::port(http_port kind) const {
  return kind == http_port::admin ? impl_->admin_port : impl_->application_port;
}

void http_server::serve(handler on_request, http_timeouts timeouts, node_ptr node,
                        unsigned threads) {
  auto& server = *impl_;
  server.node = std::move(node);
  server.on_request = std::move(on_request);
  server.timeouts = timeouts;
  server.table.emplace(server.node.get(), timeouts.grace);
  server.heads.emplace(server.node.get(), memory_use::http_logins, &memory_claim::limit,
                       "the unfinished requests");
  server.outputs.emplace(server.node.get(), memory_use::http_responses, &memory_claim::limit,
                         "the unsent responses");

  // Each socket thread has a mailbox. The others pass their work items for the worker on to the
  // first.
  const auto first = std::make_shared<http_mailbox>();
  server.threads.push_back({first});
  while (server.threads.size() < threads)
    server.threads.push_back({std::make_shared<http_mailbox>(first)});
  server.dispatcher.emplace(server.threads, *server.table);

  // With TLS, the acceptor takes the listeners, and dispatches a connection after its handshake.
  if (server.uses_tls())
    server.tls.emplace(
        server.node, std::exchange(server.listeners, {}),
        tls_acceptor::options{
            "http",
            serialize_http(http_error(400,
                                      "this port uses TLS; use https://, or for a command, set tls "
                                      "in its file or UNDERSTUDY_TLS")),
            process_descriptor_budget().http_handshakes,
            std::bind_front(&connection_dispatcher::dispatch, &*server.dispatcher),
            [&server] { return !server.dispatcher->make_room(http_port::admin); }});

  // Start the threads. Without TLS, the first socket thread takes the listeners.
  server.worker = std::thread{[&server, first] {
    server.name_this_thread("http_worker");
    first->run_worker();
  }};
  for (std::size_t i = 0; i < server.threads.size(); ++i)
    server.threads[i].handle =
        std::thread{[&server, i, listeners = std::exchange(server.listeners, {})] {
          server.name_this_thread("http_" + std::to_string(i));
          http_loop{server, *server.dispatcher, server.threads[i]}.run(listeners);
        }};
}

void http_server::close_idle() {
  impl_->table->close_idle(SIZE_MAX);
}

http_server::~http_server() {
  // Stop the acceptor first, because it posts connections to the socket threads.
  impl_->tls.reset();

  // An empty work item wakes each socket thread, which then sees the flag.
  impl_->stopping = true;
  for (auto& each : impl_->threads) each.mailbox->post([] {});
  for (auto& each : impl_->threads)
    if (each.handle.joinable()) each.handle.join();

  // The worker ends last, because the responses in progress may have needed it.
  for (auto& each : impl_->threads) each.mailbox->close();
  if (impl_->worker.joinable()) impl_->worker.join();
}

}  // namespace understudy
