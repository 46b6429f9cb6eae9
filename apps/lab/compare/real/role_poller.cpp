#include "apps/lab/compare/real/role_poller.hpp"

#include <utility>

namespace understudy::compare {

using namespace std::chrono_literals;

role_poller::role_poller(node_processes& nodes, socket_transport& transport,
                         const understudy_system& system)
    : nodes_(nodes),
      transport_(transport),
      system_(system),
      roles_(nodes.size()),
      started_at_(transport.now()) {
  poll_nodes();
}

void role_poller::start() {
  roles_ = role_log{nodes_.size()};
  started_at_ = transport_.now();
}

void role_poller::poll_nodes() {
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    const bool is_running = nodes_.running(i);
    if (is_running && !nodes_.paused(i)) {
      transport_.query_node(
          i, "/api/v1/status",
          [this, i](const tcp_client::tcp_response& response) { on_status(i, response); });
      continue;
    }
    record_role(i, is_running ? "hung" : nodes_.dying(i) ? dying_role : "down");
    transport_.leaders().mark_unreachable(i);
  }
  transport_.after(50ms, [this] { poll_nodes(); });
}

void role_poller::on_status(std::size_t node, const tcp_client::tcp_response& response) {
  // The node may have been killed or paused after the status request was sent.
  if (!response || !nodes_.running(node) || nodes_.paused(node)) return;
  const auto report = system_.decode_status(*response);
  if (!report) return;
  record_role(node, report->role);
  transport_.leaders().update(node, *report);
}

void role_poller::record_role(std::size_t node, std::string role) {
  if (nodes_.is_partitioned(node) && role != "down") role += ", partitioned";
  roles_.record(node, role, transport_.now() - started_at_);
}

}  // namespace understudy::compare
