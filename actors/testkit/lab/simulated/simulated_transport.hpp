#pragma once
/// Carries the client requests of `lab compare` to the nodes of a simulated cluster.
///
/// Each client is placed next to one node, round-robin, and can reach the same nodes as that node.
/// A network partition therefore has clients on both sides. A request and a reply each take 0.1 ms
/// between client and node.
///
/// If a node's process is dead, connections are refused immediately. A paused process queues
/// requests and executes the requests after resuming. A machine without power sends no response.

#include <understudy/simulated_cluster.hpp>

#include "actors/testkit/lab/clients/client_transport.hpp"
#include "actors/testkit/lab/combinations.hpp"
#include "runtime/simulation/machine/sim_vip_manager.hpp"

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace understudy::compare {

class simulated_transport final : public client_transport {
 public:
  /// Creates the transport. All reference arguments must outlive this object. If `track_writes` is
  /// true, each request is wrapped in a TrackedRequest, so that each write stores an ID by which
  /// the lab detects lost writes.
  simulated_transport(simulated_cluster& cluster, const combination& combo,
                      const vip_tracker& addresses, std::string service, bool track_writes)
      : cluster_(cluster),
        combo_(combo),
        addresses_(addresses),
        service_(std::move(service)),
        track_writes_(track_writes),
        initial_nodes_(cluster.nodes().size()) {}

  duration now() const override { return cluster_.now(); }
  void after(duration delay, std::function<void()> f) override {
    cluster_.world().after(delay, std::move(f));
  }
  bool run_until(const std::function<bool()>& done, duration limit) override {
    return cluster_.advance_until(done, limit);
  }
  std::size_t node_count() const override { return cluster_.nodes().size(); }
  std::optional<std::size_t> vip_holder(std::uint32_t client) const override;
  void send(std::uint32_t client, std::size_t node, std::shared_ptr<const tracked_request> request,
            std::function<void(const node_reply&)> callback) override;

 private:
  using call = call_result<capnp::AnyPointer>;
  using reply_callback = std::function<void(const node_reply&)>;

  /// Handles the arrival of `request` at `node`.
  void submit(std::uint32_t client, std::size_t node,
              std::shared_ptr<const tracked_request> request, reply_callback callback);

  /// Defers `request` until the process of `node` resumes.
  void queue_while_paused(std::size_t node, std::function<void()> request);
  void wait_for_resume(std::size_t node);

  bool is_listening(std::size_t node) const;
  /// Returns true if messages from node `from` currently reach node `to`.
  bool is_reachable(std::size_t from, std::size_t to) const;
  std::size_t home_node(std::uint32_t client) const { return client % initial_nodes_; }
  simulated_client& connection(std::size_t node, std::uint32_t client);
  call call_actor(std::size_t node, const tracked_request& request);
  node_reply to_reply(const call& completed) const;

  simulated_cluster& cluster_;
  const combination& combo_;
  const vip_tracker& addresses_;
  std::string service_;
  bool track_writes_;
  std::size_t initial_nodes_;  ///< Clients stay next to their nodes when further nodes join.
  std::map<std::pair<std::size_t, std::uint32_t>, std::unique_ptr<simulated_client>> connections_;
  /// The requests that wait for each paused node.
  std::map<std::size_t, std::vector<std::function<void()>>> socket_backlog_;
};

}  // namespace understudy::compare
