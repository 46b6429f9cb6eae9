#pragma once
/// Calls and watches a cluster from a C++ program outside the cluster, through the HTTP API. Link
/// `understudy::client`. docs/reference/calls.md describes the retries and their limits.
///
/// @code
///   understudy::client cluster{"auction.toml"};
///   const understudy::ref<auction> lot{"lot-0"};
///   auto bid = cluster.call<Bid>(lot, [](auto request) { request.setAmount(7); }).wait();
///   if (!bid.done()) std::cerr << bid.error_message() << '\n';
/// @endcode

#include <understudy/caller.hpp>

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

namespace outside {
class client_thread;
struct cluster_access;
}  // namespace outside

/// The settings of a client.
struct client_options {
  /// The time within which each call completes, including all retries. At most one hour. The
  /// default is the request timeout of the configuration file, or 5 s without a file.
  std::optional<std::chrono::milliseconds> timeout = {};
  /// The time after which the client gives up on one node and tries the next node. At most one
  /// hour. The default is a third of `timeout`.
  std::optional<std::chrono::milliseconds> attempt_timeout = {};
  /// The user's secret. The default comes from UNDERSTUDY_SECRET or UNDERSTUDY_SECRET_FILE.
  std::string secret = {};
  /// A directory with the cluster's ca.crt, and for a login by certificate also with tls.crt and
  /// tls.key. The default is UNDERSTUDY_TLS, or else the ca.crt of a node in the configuration
  /// file.
  std::string tls_directory = {};
  /// Receives the errors that no other code sees: a failed call whose outcome was never checked, an
  /// exception from a callback, and the reason why a watch is refused. Runs on the client's thread.
  /// The default prints the error to stderr.
  shared_function<void(const std::string& error)> on_error = {};
};

/// A thread-safe `caller` that finds a live node by itself. The client owns one thread, which runs
/// all callbacks. A callback must not block, and call_result::wait() throws in a callback.
///
/// The client reaches public requests, public states, record-level handlers and plain actors. Any
/// other call is rejected. watch() does not wait for the cluster, so watch() throws only for an
/// invalid key (std::invalid_argument) or for more than 256 watches (std::length_error). A watch
/// that the cluster refuses reports the reason to client_options::on_error and stays stale. The
/// watch of a query ends instead.
class client final : public caller {
 public:
  /// Creates a client for the nodes in the configuration file of any program. Does not connect yet.
  /// @throws std::invalid_argument if the file, the options or the credentials are invalid.
  explicit client(const std::string& config_file, client_options options = {});
  /// Creates a client for the nodes with the given admin addresses, such as "10.0.0.1:8101". With
  /// TLS, the certificate of each node must contain the host of the node's address. Calls are
  /// spread over the nodes. Watches, and calls that must stay at one node, start at the first.
  /// @throws std::invalid_argument if an address, the options or the credentials are invalid.
  static client from_addresses(const std::vector<std::string>& addresses,
                               client_options options = {});

  /// Ends all watches, and completes each pending call as rejected or unknown without waiting for
  /// the cluster. May run in a callback; the pending calls then complete after that callback.
  ~client();
  client(const client&) = delete;
  client& operator=(const client&) = delete;

 private:
  explicit client(outside::cluster_access access);
  detail::call_transport& transport() override;

  std::shared_ptr<outside::client_thread> thread_;
};

}  // namespace understudy
