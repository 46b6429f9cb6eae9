#pragma once
/// Carries the client requests of `lab compare --real` to the node processes. Opens a new TCP
/// connection for each request.
///
/// If the network is emulated with namespaces (see netns.hpp), each node has its own rack. The
/// clients are assigned to the racks round-robin, so a network partition isolates a node together
/// with the clients in its rack. With active-passive failover, the node in a client's rack reports
/// the current leader, and the client sends to that leader.

#include "apps/lab/compare/clients/client_transport.hpp"
#include "apps/lab/compare/real/leader_tracker.hpp"
#include "apps/lab/compare/real/node_processes.hpp"
#include "apps/lab/compare/real/understudy_system.hpp"

namespace understudy::compare {

class socket_transport final : public client_transport {
 public:
  /// `nodes` and `system` must outlive this object. `timeout` is the clients' request timeout.
  socket_transport(node_processes& nodes, const understudy_system& system, bool uses_vip,
                   duration timeout)
      : nodes_(nodes),
        system_(system),
        uses_vip_(uses_vip),
        timeout_(timeout),
        leaders_(nodes.size()) {}

  duration now() const override { return loop_.now(); }
  void after(duration delay, std::function<void()> f) override { loop_.after(delay, std::move(f)); }
  bool run_until(const std::function<bool()>& done, duration limit) override {
    return loop_.run_until(done, limit);
  }
  std::size_t node_count() const override { return nodes_.size(); }
  std::optional<std::size_t> vip_holder(std::uint32_t client) const override {
    return leaders_.leader_known_to(client % node_count());
  }
  void send(std::uint32_t client, std::size_t node, std::shared_ptr<const tracked_request> request,
            std::function<void(const node_reply&)> callback) override;

  /// Sends `GET path` to `node` from the node's own host, so that the request also
  /// succeeds during a partition.
  void query_node(std::size_t node, const std::string& path,
                  std::function<void(const tcp_client::tcp_response&)> callback);
  leader_tracker& leaders() { return leaders_; }

 private:
  node_processes& nodes_;
  const understudy_system& system_;
  bool uses_vip_;
  duration timeout_;
  tcp_client loop_;
  leader_tracker leaders_;
};

}  // namespace understudy::compare
