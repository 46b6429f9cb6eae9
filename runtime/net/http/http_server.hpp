#pragma once
/// Answers HTTP/1.1: a server for the admin interface, of any number of clients of any speed.
///
/// One thread has all the sockets and never waits for one of them, for a handler or for an answer;
/// a second one does what takes long (http_reply::work). A request that waits for the cluster is an
/// entry in a table, and holds no thread.
///
/// Bounds: what request_reader takes; 1,024 connections and 128 MiB in all, beyond which the oldest
/// that does not wait for its answer is closed; 512 requests that wait, beyond which POST is
/// refused with 503; 10 s for a head, 5 s without progress for bodies and answers. One request per
/// connection.
///
/// Refused with 403: what a page of another site may have sent from an operator's browser. That is
/// a request whose Origin is not the Host, or whose Host is none of this server's names: a name
/// that leads here may belong to anybody (DNS rebinding). IP addresses and names without a dot are
/// always its own. Balancers and monitors, which use names of their own, may ask for /healthz,
/// /readyz and /metrics under any name.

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

/// The answer to one request, to be given from any thread, now or later. Copies share it; the first
/// that is given counts.
class http_reply {
 public:
  void send(http_response response) const;
  /// Sets the response that is sent if send() is not called within `timeout`, or if the last copy
  /// of this reply is destroyed. The latest fallback applies. The default is status 500.
  void set_fallback(std::chrono::milliseconds timeout, http_response fallback) const;
  /// Has the server's working thread run `job`, after those that came before. What it throws
  /// becomes status 500.
  void run_on_worker(std::function<void()> job) const;

 private:
  friend struct http_mailbox;
  struct state;
  explicit http_reply(std::shared_ptr<state> s) : state_(std::move(s)) {}

  std::shared_ptr<state> state_;
};

class http_server {
 public:
  /// Called on the thread that has the sockets: it must not wait, and computes little.
  using handler = std::function<void(http_request, const http_reply&)>;

  /// Takes the port; connections wait until serve(). `names`: what clients may call this server,
  /// beside `where` and this machine's own name. Errors are as listen_on() has them.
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
