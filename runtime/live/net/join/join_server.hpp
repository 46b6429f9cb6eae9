#pragma once
/// Answers the JoinRequest that a new node sends in place of Hello. Every node runs the server.
///
/// The server authenticates the request, dials the new node's address back, and passes the join to
/// the controller. A request is authentic if it has a valid join token or a certificate for the
/// node's name. Without TLS, the cluster must be `insecure`, or else the request must come from
/// loopback to a cluster without logins.
///
/// Bounds: a request has at most 4 KiB, and at most 8 requests are in progress. Only an authentic
/// request learns the view or makes the server dial an address.

#include "runtime/live/net/links/dialer.hpp"
#include "runtime/live/net/links/link_connection.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/telemetry/log_limiter.hpp"

#include <caf/actor.hpp>

#include <atomic>
#include <memory>

namespace understudy {

/// Tells the link broker to send `reply` on `connection`.
struct join_answered {
  std::weak_ptr<link_connection> connection;
  frame reply;
};

/// Belongs to the link broker. Not thread-safe.
class join_server {
 public:
  /// `thread` runs the requests, and must outlive the server.
  join_server(node_ptr node, io_thread& thread, dial_options options)
      : node_(std::move(node)), thread_(thread), options_(std::move(options)) {}

  /// Handles the JoinRequest `request`, and later posts one join_answered to `broker`.
  void serve(const link_connection_ptr& connection, const frame& request, const caf::actor& broker);

 private:
  node_ptr node_;
  io_thread& thread_;
  dial_options options_;
  /// The number of requests in progress, which `thread_` decreases.
  std::shared_ptr<std::atomic<int>> running_ = std::make_shared<std::atomic<int>>(0);
  /// Limits the audit lines of failed joins. Only `thread_` uses the limiter.
  std::shared_ptr<log_limiter> audit_limit_ = std::make_shared<log_limiter>();
};

}  // namespace understudy
