#pragma once
/// Calls a plain actor in a simulation as the HTTP server does for a client outside the cluster.

#include <understudy/caller.hpp>

#include "actors/client/gateway.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/simulation/sim_node.hpp"

namespace understudy::test {

/// One connection of the user `user` to the node `entry`.
struct outside_call {
  sim::node& entry;
  std::string actor;
  std::string host;  ///< The node of an actor that runs on each node.
  std::string user;
  std::uint64_t id;         ///< Unique among the connections to `entry`, and not 0.
  bool is_counted = false;  ///< If true, the gateway counts and traces the call.
  std::optional<std::string> end_user = {};  ///< Whose share the call takes. See share_holder.

  template <class Request, class Reply, class Fill>
  call_result<Reply> send(Fill fill, const submit_options& options = {}) const {
    const auto state = std::make_shared<detail::call_state>();
    // The node may end before its actor proxy has taken the call.
    const std::shared_ptr<detail::call_state> open{
        state.get(), [state](auto*) { state->complete({outcome_kind::unknown}); }};
    execute_request request{.type = capnp::typeId<Request>(),
                            .body = std::make_shared<capnp::MallocMessageBuilder>(16),
                            .callback = [open](call_outcome ended) { open->complete(ended); },
                            .options = options,
                            .flow = {.holder = share_holder{user, end_user}.id({}),
                                     .caller = id,
                                     .sender = sender_id_of(user, {})},
                            .node = host};
    if (is_counted) request.counted_as = request.type;
    fill(request.body->initRoot<Request>());
    post_to_gateway(execute_batch{{std::move(request)}, actor});
    return call_result<Reply>{state};
  }
  void disconnect() const { post_to_gateway(cancel_call{id}); }

  template <class Message>
  void post_to_gateway(Message message) const {
    sim::queue_event(entry, [&node = entry, key = gateway_key(actor), message] {
      if (node.running()) node.call([&] { post(node.context()->registry->find(key), message); });
    });
  }
};

}  // namespace understudy::test
