#pragma once
/// Polls each node of a `lab compare --real` run for the node's role and the current leader, every
/// 50 ms. The results feed the report's timeline, route the clients that send only to the leader,
/// and select the target of faults aimed at the leader.

#include "apps/lab/compare/observations.hpp"
#include "apps/lab/compare/real/socket_transport.hpp"

#include <vector>

namespace understudy::compare {

class role_poller {
 public:
  /// All arguments must outlive this object. `transport` must not run any timer after this object
  /// is destroyed.
  role_poller(node_processes& nodes, socket_transport& transport, const understudy_system& system);

  /// Discards the node roles recorded so far, and makes the current time the zero point of the role
  /// timeline.
  void start();
  std::vector<node_span> finish() { return roles_.finish(transport_.now() - started_at_); }

 private:
  void poll_nodes();
  void on_status(std::size_t node, const tcp_client::tcp_response& response);
  void record_role(std::size_t node, std::string role);

  node_processes& nodes_;
  socket_transport& transport_;
  const understudy_system& system_;
  role_log roles_;
  duration started_at_;
};

}  // namespace understudy::compare
