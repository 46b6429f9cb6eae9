#pragma once
/// Asks each node again and again what it is and who leads: for the drawing of a run, for clients
/// that ask only the leader, and for faults that strike it.

#include "apps/lab/compare/observations.hpp"
#include "apps/lab/compare/real/socket_transport.hpp"

#include <vector>

namespace understudy::compare {

class role_poller {
 public:
  /// All of them outlive this, and no timer of `through` fires after this has gone.
  role_poller(node_processes& nodes, socket_transport& transport, const system_under_test& system);

  /// Times are counted from now on.
  void start();
  std::vector<node_span> finish() { return roles_.finish(transport_.now() - started_at_); }

 private:
  void poll_nodes();
  void on_status(std::size_t node, const tcp_client::tcp_response& response);
  void record_role(std::size_t node, std::string role);

  node_processes& nodes_;
  socket_transport& transport_;
  const system_under_test& system_;
  role_log roles_;
  duration started_at_;
};

}  // namespace understudy::compare
