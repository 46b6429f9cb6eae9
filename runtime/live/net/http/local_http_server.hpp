#pragma once
/// An HTTP server without sockets, for the requests that a program passes to its embedded node. It
/// gives the handler the same http_request and http_reply as an http_server does, so the handler
/// has one implementation. One thread takes the part of the socket thread, and one is the worker.
///
/// The limits follow the node's memory account:
/// - The requests that wait for a response may use half of the bound of memory_use::connections.
///   Streams and long polls share the other half, so that they cannot lock out the other requests.
///   Each end user has a share of both halves (user_shares).
/// - A request counts until the handler has dropped it, and the program has taken the response.
/// - Bodies, untaken responses and unread events count as memory_use::frontend_buffers, so that
///   they take nothing from the node's port. Beyond the limit on events, the server ends the
///   streams that hold the most.
///
/// A request beyond a limit gets status 503. The program has authenticated its client, so the
/// server checks no login and no Host header. It does check the Origin header, because the
/// program's login is often a cookie, which a browser adds to the requests of any page.

#include "runtime/live/net/http/http_server.hpp"
#include "runtime/live/net/http/local_exchange.hpp"

#include <memory>

namespace understudy {

class local_http_server {
 public:
  /// Starts the threads, which block all signals.
  local_http_server(http_server::handler on_request, std::shared_ptr<const node_context> node);
  /// Calls drain().
  ~local_http_server();

  /// Passes `request` to the handler, and the response to `client`. Thread-safe. Does not block.
  void submit(http_request request, std::shared_ptr<local_exchange> client);
  /// Ends the streams, and refuses further requests. A request that has no response after a second
  /// gets its fallback. Thread-safe. Does not block.
  void stop();
  /// Calls stop(), and waits until every exchange has ended. Thread-safe.
  void drain();

 private:
  struct loop;
  std::unique_ptr<loop> loop_;
};

/// Returns the response to a request that arrives while the node does not run.
http_response not_serving_response();

}  // namespace understudy
