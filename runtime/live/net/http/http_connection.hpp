#pragma once
/// The state machine of one client of an http_server. In each turn of its client_socket, it
/// advances as far as it can: read a request, call the handler, send the response, and start over.
/// Used only inside this folder.

#include "runtime/live/net/http/client_socket.hpp"
#include "runtime/live/net/http/http_connection_table.hpp"
#include "runtime/live/net/http/http_login.hpp"
#include "runtime/live/net/http/origin_check.hpp"
#include "runtime/live/net/http/request_parser.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "runtime/node/settings/user_directory.hpp"

#include <fmt/format.h>

namespace understudy {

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
  /// For `on_close`, see client_socket.
  http_connection(socket_events& events, tls_connection& client, http_shared_state& server,
                  std::shared_ptr<http_mailbox> mailbox, bool has_used_grace,
                  std::function<void()> on_close)
      : server_(server),
        table_(*server.table),
        mailbox_(std::move(mailbox)),
        peer_(peer_address_text(client.socket.get())),
        port_(server.port_of(client.socket)),
        certificate_(client.client),
        socket_(
            events, client, server.timeouts.progress, [this] { take_turn(); }, std::move(on_close)),
        deadline_(socket_.now() + 2 * server.timeouts.header),
        output_{socket_.make_closer(mailbox_)},
        entry_(table_.add(output_.evict, has_used_grace)) {}
  ~http_connection() {
    driver_.reset();
    count_head(0);
    table_.remove(entry_);
  }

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
      const auto bytes = head_bytes_ + socket_.input.size() - rest.size();
      count_head(is_admissible && bytes <= usual_request_head_bytes ? 0 : bytes);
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
    if (request.has_method("OPTIONS")) return origin.response;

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
    const auto share = share_of(server_.node.get(), request);
    auto name = share.holder.name();
    if (has_share_ && output_.user == name) return std::nullopt;
    auto refusal = table_.claim_share(entry_, share.holder, share.role);
    has_share_ = !refusal;
    output_.user = std::move(name);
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
    adapt_to_browser(response, form_->cors, form_->is_watch);

    // A node that is about to stop makes its clients connect anew, so that they find another node.
    const bool is_departing = server_.node && server_.node->departure->has_begun();
    if (server_.stopping || is_departing) is_last_ = true;

    // The response to HEAD has the headers of the full response, but no body.
    const auto length = (response.shared_body ? *response.shared_body : response.body).size();
    auto head = serialize_http_head(response, {.is_last = is_last_, .length = length});
    if (form_->is_head)
      socket_.send(std::move(head));
    else
      socket_.send(std::move(head) + response.body, std::move(response.shared_body));
  }

  /// An HTTP/1.0 client knows no chunks, so its stream ends with the connection (RFC 9112, 6.3).
  bool start_stream(http_response head) override {
    adapt_to_browser(head, form_->cors, form_->is_watch);
    is_last_ = true;
    socket_.send(serialize_http_head(head, {.is_last = true, .is_chunked = !form_->is_http_1_0}));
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

}  // namespace understudy
