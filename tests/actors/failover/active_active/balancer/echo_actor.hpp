#pragma once
/// A stateless actor for the tests of the balancer. The actor replies with the name of its node,
/// and counts the executions of each request.

#include <understudy/plain_actor.hpp>

#include "actors/application/calls/actor_proxy.hpp"
#include "runtime/core/calls/actor_options.hpp"

#include <map>
#include <memory>

#include "tests/actors/failover/active_active/balancer/echo.capnp.h"

namespace understudy::test {

using executions = std::map<std::uint64_t, int>;  ///< Execution counts by request number.

class echo_actor : public actor {
 public:
  using requests = list<Echo, Charge>;
  using idempotent = list<Echo>;

  explicit echo_actor(std::shared_ptr<executions> count = nullptr) : count_(std::move(count)) {}

  void on(Echo::Reader echo, Echoed::Builder reply) { answer(echo.getNumber(), reply); }
  void on(Charge::Reader charge, Echoed::Builder reply) { answer(charge.getNumber(), reply); }

 private:
  void answer(std::uint64_t number, Echoed::Builder reply) {
    if (count_) ++(*count_)[number];
    reply.setNumber(number);
    reply.setNode(node().name);
  }

  std::shared_ptr<executions> count_;
};

/// Spawns the actor proxy of a node that has only the parts which a call needs.
inline caf::actor spawn_echo_proxy(caf::actor_system& system, const node_ptr& node) {
  return spawn_actor_proxy(system, node,
                           {{.name = "echo", .idempotent_types = {capnp::typeId<Echo>()}}});
}

/// Sends a Charge or an Echo to any instance, and runs `on_outcome` in the actor `from`.
inline void call_any_echo(node_actor& from, bool is_charge, std::uint64_t number,
                          std::chrono::milliseconds timeout,
                          std::function<void(const call_outcome&)> on_outcome) {
  execute_request request{.type = is_charge ? capnp::typeId<Charge>() : capnp::typeId<Echo>(),
                          .body = std::make_shared<capnp::MallocMessageBuilder>(16),
                          .callback =
                              [to = from.address(), on_outcome](const call_outcome& ended) {
                                post(caf::actor_cast<caf::actor>(to),
                                     task{[on_outcome, ended] { on_outcome(ended); }});
                              },
                          .options = {.timeout = timeout},
                          .node = std::string{detail::any_node}};
  if (is_charge)
    request.body->initRoot<Charge>().setNumber(number);
  else
    request.body->initRoot<Echo>().setNumber(number);
  start_actor_call(from.node().registry->find(actor_proxy_key()), "echo", std::move(request));
}

/// Returns the number of instances that `node` would choose without reservation.
inline std::size_t healthy_echo_count(const node_context& node) {
  auto instances = node.observed->instances.snapshot()["echo"];
  std::erase_if(instances, [now = node.ports.clock->now()](const observed_instance& each) {
    return each.state != instance_state::running || now < each.ejected_until;
  });
  return instances.size();
}

}  // namespace understudy::test
