#pragma once
/// How clients reach the nodes of a simulated cluster.
///
/// Each client lies beside one of the nodes, in turn: a cut between that node and another one cuts
/// off its clients too, so that a split network has clients on both sides. Where a process has
/// died, connections are refused at once; a process that stands still takes them and answers when
/// it goes on, and a machine without power says nothing either. Between client and node a request
/// takes 0.1 ms, and so does its answer.

#include <understudy/simulated_cluster.hpp>

#include "apps/lab/compare/clients/client_transport.hpp"
#include "apps/lab/compare/combinations.hpp"
#include "runtime/simulation/ports/sim_vip_manager.hpp"

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace understudy::compare {

class simulated_transport final : public client_transport {
 public:
  /// All of them outlive this. `marks`: the service leaves them; else requests are sent as they
  /// are.
  simulated_transport(simulated_cluster& cluster, const combination& combo,
                      const vip_tracker& addresses, std::string service, bool track_writes)
      : cluster_(cluster),
        combo_(combo),
        addresses_(addresses),
        service_(std::move(service)),
        track_writes_(track_writes) {}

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
  using call = simulated_call<capnp::AnyPointer>;
  using reply_callback = std::function<void(const node_reply&)>;

  /// The request has come to the node.
  void submit(std::uint32_t client, std::size_t node,
              std::shared_ptr<const tracked_request> request, reply_callback callback);

  /// Until the node's process does not stand still any more.
  void queue_while_paused(std::size_t node, std::function<void()> request);
  void wait_for_resume(std::size_t node);

  bool is_listening(std::size_t node) const;
  /// Whether what one of the two sends arrives at the other.
  bool is_reachable(std::size_t from, std::size_t to) const;
  std::size_t home_node(std::uint32_t client) const { return client % node_count(); }
  simulated_client& connection(std::size_t node, std::uint32_t client);
  node_reply to_reply(const call& completed) const;

  simulated_cluster& cluster_;
  const combination& combo_;
  const vip_tracker& addresses_;
  std::string service_;
  bool track_writes_;
  std::map<std::pair<std::size_t, std::uint32_t>, std::unique_ptr<simulated_client>> connections_;
  std::map<std::size_t, std::vector<std::function<void()>>> socket_backlog_;  ///< by node
};

}  // namespace understudy::compare
