#pragma once
/// The HTTP/1.1 server for the ports `admin` and `http`. Connections stay alive between requests,
/// and responses can stream. Slow clients do not delay other clients.
///
/// One or more socket threads take the new connections in turn, and never block. A connection stays
/// on its thread, so "the socket thread" of a request is the thread of the request's connection.
/// One further thread, the worker, runs the long work items of all connections. A request that
/// waits for the cluster occupies no thread.
///
/// Limits for all threads and both ports together, in addition to http_timeouts and to the parser's
/// limits:
/// - The server keeps as many connections as fit into memory_use::connections, and into its part
///   of descriptor_budget.hpp. Each user and each end user has a share of them (user_shares), and
///   so have all visitors together, and all operators.
/// - At a share, and once three quarters of all places are taken, the connection that has been idle
///   longest makes room. See http_connection_table.hpp.
/// - Streams and long polls have shares of their own too. Beyond those, they get status 503.
/// - Unfinished heads share memory_use::http_logins. Beyond its limit, the server closes the
///   largest holders.
/// - Unsent responses and streams share memory_use::http_responses. Beyond its limit, the
///   server closes the largest holders.
/// - Bodies above 4 KiB share the limit of memory_use::http_bodies, from their first byte
///   until the response. The server discards a body that does not fit, and responds with status
///   503.
///
/// If the node has certificates, the port speaks only TLS (tls_acceptor.hpp). The server identifies
/// the client of each request before reading the body (http_login.hpp), and responds with status
/// 401 if the client has no rights at all. The handler authorizes the request.
///
/// Requests that another web site sends through an operator's browser get status 403
/// (origin_check.hpp). A probe is served under any Host, because load balancers use their own
/// names.

#include <understudy/config.hpp>
#include <understudy/error.hpp>

#include "runtime/core/transport/message.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace understudy {

class http_mailbox;
struct http_exchange;
struct node_context;

enum class http_stream_state {
  open,   ///< The stream accepts chunks.
  full,   ///< The stream's buffer is full, because the client reads slowly.
  closed  ///< The stream has ended, for example because the client has disconnected.
};

/// A handle for responding to one HTTP request, from any thread and at any time. Copies refer to
/// the same request, and only the first response is sent. No method blocks.
class http_reply {
 public:
  /// Runs on the socket thread, so the callback must not block or throw.
  using stream_callback = std::function<void(http_stream_state)>;
  /// The number of buffered bytes at which a stream is full.
  static constexpr std::size_t stream_buffer_bytes = 256u << 10;

  http_reply(std::shared_ptr<http_mailbox> mailbox, std::shared_ptr<http_exchange> exchange);

  void send(http_response response) const;
  /// Sets the response that is sent if no response starts within `timeout`, or if the last copy of
  /// this reply is destroyed. The latest fallback applies. The default is status 500.
  void set_fallback(std::chrono::milliseconds timeout, http_response fallback) const;
  /// Like the above, but builds the response only if it is needed. `make_fallback` runs at most
  /// once, on the socket thread, and must not own a copy of this reply.
  void set_fallback(std::chrono::milliseconds timeout,
                    std::function<http_response()> make_fallback) const;
  /// Like set_fallback(), for a request that only waits for an event, perhaps for minutes (long
  /// polling). Such a request counts as a stream, so that other requests find room. Without room
  /// for a stream, `fallback` is sent at once.
  void start_long_poll(std::chrono::milliseconds timeout, http_response fallback) const;
  /// Sets a function that the socket thread calls once if the client closes the connection, or its
  /// sending side, while the request waits. Call in the handler, and set a fallback. The
  /// function must not block, and must not own a copy of this reply.
  void on_disconnect(std::function<void()> callback) const;
  /// Sets a function that receives the status of each send(), even if the client is gone. Call
  /// in the handler. The function is destroyed with the last copy of this reply.
  void on_send(std::function<void(int status)> callback) const;
  /// Sets a function that may replace the response of each send(), after on_send() has seen the
  /// status. Call in the handler.
  void set_filter(std::function<void(http_response&)> filter) const;

  /// Returns true if the server has noticed that the client is gone, or has sent the fallback.
  bool is_abandoned() const;

  /// Starts a response of unknown length, with `head.body` as the first chunk. Returns false if the
  /// request already has a response or the client has disconnected.
  ///
  /// `on_state` receives `open` whenever a full buffer has drained, and `closed` if the stream ends
  /// before finish(). If the last copy of this reply is destroyed before finish(), the client sees
  /// a truncated response. The connection closes after the stream. An HTTP/1.0 client, such as
  /// nginx by default, gets no chunked encoding, and therefore cannot detect a truncation.
  bool start_stream(http_response head, stream_callback on_state) const;
  /// Appends `chunk` to the stream and returns `open`. Any other result means that the chunk was
  /// not accepted. After `full`, repeat the call when the stream's callback receives `open`.
  [[nodiscard]] http_stream_state write(std::string_view chunk) const;
  /// Ends the stream after the accepted chunks.
  void finish() const;

  /// Runs `item` on the calling thread. If `item` throws, the response has status 500.
  void run(const std::function<void()>& item) const;
  /// Queues a call of run(item) for the worker thread, which runs its work items in order.
  void run_on_worker(std::function<void()> item) const;
  /// Like run_on_worker(), for an item that converts `bytes` of a client's data. Such conversions
  /// run after all other work items, and a small one overtakes large ones.
  void convert_on_worker(std::size_t bytes, std::function<void()> item) const;
  /// Queues a call of run(item) for the socket thread. The item must be short. It runs after the
  /// sockets that are ready now have been served, so a handler can collect a batch of requests.
  void run_on_socket_thread(std::function<void()> item) const;

 private:
  struct state;
  std::shared_ptr<state> state_;
};

/// The time that the server waits for a client before closing the connection.
struct http_timeouts {
  /// From the first byte of a request to the end of the headers.
  std::chrono::milliseconds header{10'000};
  /// Between two reads of a request body, and for sending each 64 KiB of a response.
  std::chrono::milliseconds progress{5000};
  /// Between two requests. Exceeds the 60 s for which common load balancers reuse a connection.
  std::chrono::milliseconds idle{75'000};
  /// The time to begin a request, during which a connection is never closed to make room. Covers
  /// the client's first retransmission.
  std::chrono::milliseconds grace{1000};
};

class http_server {
 public:
  /// The callback for each HTTP request. Runs on the socket thread, so it must return quickly and
  /// must not block. With several socket threads, the calls overlap.
  using handler = std::function<void(http_request&&, const http_reply&)>;

  /// Listens on `address`. Connections wait until serve() is called. `names` lists the accepted
  /// host names in addition to the host of `address` and this machine's name. Returns the errors of
  /// listen_on_all().
  static result<std::unique_ptr<http_server>> bind(const endpoint& address,
                                                   std::vector<std::string> names = {},
                                                   http_port kind = http_port::admin);
  /// Listens on `address` too, whose port number must differ from the first. Call before serve().
  status listen(const endpoint& address, http_port kind);
  /// Stops accepting requests, and waits up to one second for the responses in progress.
  ~http_server();

  /// Starts to serve, on `threads` socket threads. `node` provides the certificates and the users.
  /// Without a node, the server uses cleartext and all clients are anonymous.
  void serve(handler on_request, http_timeouts timeouts = {},
             std::shared_ptr<const node_context> node = nullptr, unsigned threads = 1);
  /// Closes the connections that wait for no response. Call after serve().
  void close_idle();
  /// Returns the number of a port, or 0 if the server does not listen on it.
  std::uint16_t port(http_port kind = http_port::admin) const;

 private:
  struct impl;
  explicit http_server(std::unique_ptr<impl> state);
  std::unique_ptr<impl> impl_;
};

}  // namespace understudy
