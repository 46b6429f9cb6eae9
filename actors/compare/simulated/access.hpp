#pragma once
/// How clients reach the nodes of a simulated cluster.
///
/// Each client lies beside one of the nodes, in turn: a cut between that node and another one cuts
/// off its clients too, so that a split network has clients on both sides. Where a process has
/// died, connections are refused at once; a process that stands still takes them and answers when
/// it goes on, and a machine without power says nothing either. Between client and node a request
/// takes 0.1 ms, and so does its answer.

#include "actors/compare/clients/access.hpp"
#include "actors/compare/combinations.hpp"
#include "actors/simulation/simulated_cluster.hpp"
#include "runtime/simulation/ports/sim_vip_manager.hpp"

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace us::compare {

class simulated_access final : public access {
 public:
  /// All of them outlive this. `marks`: the service leaves them; else requests are sent as they
  /// are.
  simulated_access(simulated_cluster& cluster, const combination& under,
                   const vip_tracker& addresses, std::string service, bool marks)
      : cluster_(cluster),
        under_(under),
        addresses_(addresses),
        service_(std::move(service)),
        marks_(marks) {}

  duration now() const override { return cluster_.now(); }
  void after(duration delay, std::function<void()> f) override {
    cluster_.world().after(delay, std::move(f));
  }
  bool run_until(const std::function<bool()>& done, duration limit) override {
    return cluster_.advance_until(done, limit);
  }
  std::size_t nodes() const override { return cluster_.nodes().size(); }
  std::optional<std::size_t> holder(std::uint32_t client) const override;
  void ask(std::uint32_t client, std::size_t node, std::shared_ptr<const marked_request> what,
           std::function<void(const node_reply&)> then) override;

 private:
  using call = simulated_call<capnp::AnyPointer>;
  using taker = std::function<void(const node_reply&)>;

  /// The request has come to the node.
  void submit(std::uint32_t client, std::size_t node, std::shared_ptr<const marked_request> what,
              taker then);

  /// Until the node's process does not stand still any more.
  void hold(std::size_t node, std::function<void()> request);
  void wait_for(std::size_t node);

  bool listens(std::size_t node) const;
  /// Whether what one of the two sends arrives at the other.
  bool connected(std::size_t from, std::size_t to) const;
  std::size_t beside(std::uint32_t client) const { return client % nodes(); }
  simulated_client& connection(std::size_t node, std::uint32_t client);
  node_reply to_reply(const call& ended) const;

  simulated_cluster& cluster_;
  const combination& under_;
  const vip_tracker& addresses_;
  std::string service_;
  bool marks_;
  std::map<std::pair<std::size_t, std::uint32_t>, std::unique_ptr<simulated_client>> connections_;
  std::map<std::size_t, std::vector<std::function<void()>>> in_socket_;  ///< by node
};

}  // namespace us::compare
