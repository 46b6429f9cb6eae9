#pragma once
/// The client's connections to the nodes, the choice of the node, and the cached service directory.
/// Only the client's thread uses a pool.
///
/// A node that answers from its own replica shows a client its own writes only if the client stays
/// there. Such calls, and all watches, go to the *home node* until an attempt fails there. The
/// other calls go to the node with the fewest running calls (least connections). Beside a home
/// node that has never failed, only a node that has answered GET /readyz takes part, so no call has
/// to find out whether a dead machine is back.
///
/// The pool never resends a request by itself, not even on a keep-alive connection that the node
/// has just closed, because the node may have executed the request (RFC 9110, 9.2.2).
///
/// The configured nodes are seeds. The directory also lists the nodes of the cluster view, and is
/// fetched again by the first call after 5 s. The pool uses the listed nodes only once a seed's
/// address has appeared among them, because a client behind a load balancer cannot reach them.
/// Calls are spread only over the hosts of the seeds, because another node may be far away.

#include "runtime/client/cluster_access.hpp"
#include "runtime/client/responses.hpp"
#include "runtime/client/service_directory.hpp"

#include <kj/compat/http.h>

#include <map>
#include <random>
#include <variant>

namespace understudy::outside {

class node_pool {
 public:
  struct connection {
    kj::Own<kj::AsyncIoStream> stream;
    kj::Own<kj::HttpClient> http;
    kj::TimePoint idle_since;
    node_ref node;
  };

  /// One request at one node. Must outlive the promises of the functions that take the attempt.
  struct attempt {
    node_ref node = {};
    bool is_sent = false;  ///< True once the node may have received the request.
    kj::Own<connection> link = {};
    kj::Own<kj::AsyncInputStream> body = {};  ///< The body of the response. Reads from `link`.
    std::shared_ptr<const void> load = {};    ///< Counts the attempt as running at `node`.
    node_ref overloaded = {};  ///< The node that has last rejected the request as overloaded.

    /// Closes the connection, if there is one.
    void close() {
      body = nullptr;
      link = nullptr;
      load = nullptr;
    }
  };

  node_pool(const cluster_access& access, kj::AsyncIoProvider& io);

  kj::Timer& timer() const { return io_.getTimer(); }
  /// Resolves after the event loop has polled the sockets and has updated the timer.
  kj::Promise<void> after_poll() const { return timer().afterDelay(0 * kj::SECONDS); }
  const node_ref& home_node() const { return home_; }
  /// Selects the node of `at` for a request that suits any node. Equally busy nodes take turns.
  void move_to_least_busy_node(attempt& at);
  /// Returns the node that follows `node` in round-robin order.
  node_ref node_after(const node_ref& node) const;
  /// Closes the idle connections to `node`, and avoids it until a probe succeeds. If `node` is the
  /// home node, calls move_home_from().
  void report_failure(const node_ref& node);
  /// If `node` is the home node, replaces it by the next ready node, or else by the next node.
  void move_home_from(const node_ref& node);
  /// Returns the delay before the next attempt: exponential backoff with jitter, at most 500 ms.
  kj::Duration retry_delay(unsigned failures);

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
  /// A node over which the pool spreads calls.
  struct candidate {
    /// A node is `ready` from a successful probe until a failure.
    enum { untested, ready, failed } health = untested;
    kj::TimePoint probe_due_at = kj::origin<kj::TimePoint>();
    /// Each running attempt holds a copy, which use_count() thus counts.
    std::shared_ptr<const void> load = std::make_shared<char>();
    kj::Promise<void> probe = nullptr;
  };

  void learn_nodes(const std::vector<node_address>& listed);
  void add_node(const node_address& address);
  /// Asks in the background whether `node` is ready.
  void probe(const node_ref& node, candidate& state);
  /// Returns the newest idle connection to `node`, or null.
  kj::Own<connection> take_idle(const node_ref& node);
  kj::Promise<kj::Own<connection>> connect(const node_ref& node);
  kj::Promise<http_response> write_request(attempt& at, http_request& request);

  const cluster_access& access_;
  kj::AsyncIoProvider& io_;
  std::minstd_rand random_{std::random_device{}()};
  std::vector<node_ref> nodes_;  ///< The seeds, followed by the other nodes of the cluster view.
  node_ref home_;
  std::map<node_ref, candidate> candidates_;  ///< The elements of `nodes_` on the seeds' hosts.
  std::size_t turn_ = 0;  ///< The position in `nodes_` of the node that wins the next tie.
  bool uses_cluster_addresses_ = false;
  std::vector<kj::Own<connection>> idle_;  ///< Oldest first.
  service_directory directory_;
  kj::TimePoint directory_expires_at_ = kj::origin<kj::TimePoint>();
};

}  // namespace understudy::outside
