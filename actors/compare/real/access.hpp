#pragma once
/// How clients reach the nodes of a system under test: over the network, a connection for each
/// request.
///
/// With cables each client is in the rack of one of the nodes, in turn: it is cut off together with
/// that. Where clients ask only the node that leads, they ask the one of which the node beside them
/// says so.

#include "actors/compare/clients/access.hpp"
#include "actors/compare/real/exchange_loop.hpp"
#include "actors/compare/real/leadership.hpp"
#include "actors/compare/real/processes.hpp"
#include "actors/compare/real/system_under_test.hpp"

namespace us::compare {

class real_access final : public access {
 public:
  /// All of them outlive this. `patience`: after which a client has given up.
  real_access(processes& nodes, const system_under_test& what, bool one_address, duration timeout)
      : nodes_(nodes),
        what_(what),
        one_address_(one_address),
        timeout_(timeout),
        leaders_(nodes.size()) {}

  duration now() const override { return loop_.now(); }
  void after(duration delay, std::function<void()> f) override { loop_.after(delay, std::move(f)); }
  bool run_until(const std::function<bool()>& done, duration limit) override {
    return loop_.run_until(done, limit);
  }
  std::size_t nodes() const override { return nodes_.size(); }
  std::optional<std::size_t> holder(std::uint32_t client) const override {
    return leaders_.told_beside(client % nodes());
  }
  void ask(std::uint32_t client, std::size_t node, std::shared_ptr<const marked_request> what,
           std::function<void(const node_reply&)> then) override;

  /// Asks a node from its own host.
  void ask_node(std::size_t node, const question& what,
                std::function<void(const exchange_loop::tcp_response&)> then);
  leadership& leaders() { return leaders_; }

 private:
  processes& nodes_;
  const system_under_test& what_;
  bool one_address_;
  duration timeout_;
  exchange_loop loop_;
  leadership leaders_;
};

}  // namespace us::compare
