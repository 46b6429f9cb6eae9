#pragma once
/// The HTTP/1.1 server for the admin interface. Slow clients do not delay other clients.
///
/// One thread serves all sockets and never blocks. A second thread runs long jobs (see
/// http_reply::run_on_worker()). A request that waits for the cluster occupies no thread.
///
/// Limits, in addition to the size limits in request_reader.hpp:
/// - Each connection carries one request.
/// - Beyond 1,024 connections or 128 MiB of buffers in total, the server closes the oldest
///   connection that is not waiting for a response.
/// - While 512 requests are waiting for a response, further POST requests get status 503.
/// - The request line and headers must arrive within 10 s. A request body or a response may make no
///   progress for at most 5 s.
///
/// To block requests that another web site sends through an operator's browser, the server responds
/// with status 403 in two cases. In the first, the Origin header differs from the Host header. In
/// the second, the Host header is not one of this server's names (DNS rebinding). IP addresses and
/// names without a dot always count as this server's names. /healthz, /readyz and /metrics are
/// served under any name, because load balancers and monitors use their own names.

#include <understudy/config.hpp>
#include <understudy/error.hpp>

#include "runtime/net/http/message.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace understudy {

struct http_mailbox;

/// A handle for responding to one HTTP request, from any thread and at any time. Copies refer to
/// the same request, and only the first response is sent.
class http_reply {
 public:
  void send(http_response response) const;
  /// Sets the response that is sent if send() is not called within `timeout`, or if the last copy
  /// of this reply is destroyed. The latest fallback applies. The default is status 500.
  void set_fallback(std::chrono::milliseconds timeout, http_response fallback) const;
  /// Queues `job` for the server's worker thread, which runs jobs in order. If `job` throws, the
  /// response has status 500.
  void run_on_worker(std::function<void()> job) const;

 private:
  friend struct http_mailbox;
  struct state;
  explicit http_reply(std::shared_ptr<state> s) : state_(std::move(s)) {}

  std::shared_ptr<state> state_;
};

class http_server {
 public:
  /// The callback for each HTTP request. Runs on the socket thread, so it must return quickly and
  /// must not block.
  using handler = std::function<void(http_request, const http_reply&)>;

  /// Listens on `address`. Connections wait until serve() is called. `names` lists the accepted
  /// host names in addition to the host of `address` and this machine's name. Returns the errors of
  /// listen_on().
  static result<std::unique_ptr<http_server>> bind(const endpoint& address,
                                                   std::vector<std::string> names = {});
  ~http_server();

  void serve(handler on_request);
  std::uint16_t port() const;

 private:
  struct impl;
  explicit http_server(std::unique_ptr<impl> state);
  std::unique_ptr<impl> impl_;
};

}  // namespace understudy
