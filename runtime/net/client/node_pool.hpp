#pragma once
/// The client's connections to the nodes, the choice of the node, and the cached service directory.
/// Only the client's thread uses a pool.
///
/// All calls go to the current node until an attempt fails there. The pool never resends a
/// request by itself, not even on a keep-alive connection that the node has just closed, because
/// the node may have executed the request (RFC 9110, 9.2.2).
///
/// The configured nodes are seeds. The directory also lists the nodes of the cluster view, and is
/// fetched again by the first call after 5 s. The pool uses the listed nodes only once a seed's
/// address has appeared among them, because a client behind a load balancer cannot reach them.

#include "runtime/net/client/cluster_access.hpp"
#include "runtime/net/client/responses.hpp"
#include "runtime/net/client/service_directory.hpp"

#include <kj/compat/http.h>

#include <random>
#include <variant>

namespace understudy::outside {

class node_pool {
 public:
  struct connection {
    kj::Own<kj::AsyncIoStream> stream;
    kj::Own<kj::HttpClient> http;
    kj::TimePoint idle_since;
  };

  /// One request at one node. Must outlive the promises of the functions that take the attempt.
  struct attempt {
    node_ref node = {};
    bool is_sent = false;  ///< True once the node may have received the request.
    kj::Own<connection> link = {};
    kj::Own<kj::AsyncInputStream> body = {};  ///< The body of the response. Reads from `link`.

    /// Closes the connection, if there is one.
    void close() {
      body = nullptr;
      link = nullptr;
    }
  };

  node_pool(const cluster_access& access, kj::AsyncIoProvider& io);

  kj::Timer& timer() const { return io_.getTimer(); }
  /// Resolves after the event loop has polled the sockets and has updated the timer.
  kj::Promise<void> after_poll() const { return timer().afterDelay(0 * kj::SECONDS); }
  const node_ref& current_node() const { return current_; }
  /// Returns the node that follows `node` in round-robin order.
  node_ref node_after(const node_ref& node) const;
  /// Closes the idle connections and moves to the next node, if `node` is the current node.
  void report_failure(const node_ref& node);
  /// Returns the delay before the next attempt: exponential backoff with jitter, at most 500 ms.
  kj::Duration backoff(unsigned failures);

  /// Returns the request for `call`, or the reason why there is none. Asks the node of `at` for the
  /// service directory unless the cached directory is recent and has the receiver. `call` must
  /// outlive the promise.
  kj::Promise<std::variant<routed_call, attempt_result>> route(attempt& at,
                                                               const encoded_call& call);
  /// Sends `request`, and resolves to the response without the body, which is in `at.body`.
  kj::Promise<http_response> send(attempt& at, http_request request);
  /// Reads the body into `head`, and returns the connection to the pool.
  kj::Promise<http_response> read_body(attempt& at, http_response head);
  /// Returns one line about `error`, which has ended an attempt at `node`.
  std::string describe(const node_ref& node, const kj::Exception& error) const;

 private:
  void learn_nodes(const std::vector<node_address>& listed);
  kj::Promise<kj::Own<connection>> connect(const node_address& node);
  kj::Promise<http_response> write_request(attempt& at, http_request& request);

  const cluster_access& access_;
  kj::AsyncIoProvider& io_;
  std::minstd_rand random_{std::random_device{}()};
  std::vector<node_ref> nodes_;  ///< The seeds, followed by the other nodes of the cluster view.
  node_ref current_;
  bool uses_cluster_addresses_ = false;
  std::vector<kj::Own<connection>> idle_;  ///< Connections to the current node, oldest first.
  service_directory directory_;
  kj::TimePoint directory_expires_at_ = kj::origin<kj::TimePoint>();
};

}  // namespace understudy::outside
