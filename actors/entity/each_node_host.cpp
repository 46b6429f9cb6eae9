// The CAF actor that runs the object of a plain actor on each node.

#include "actors/client/actor_host.hpp"
#include "actors/entity/actor_proxy.hpp"

#include <caf/actor_system.hpp>

#include "messages/entity.capnp.h"

namespace understudy::detail {

namespace {

/// Runs an actor of on_each_node(), whose requests come from the node's actor proxy.
class each_node_host final : public actor_host {
 public:
  using actor_host::actor_host;

  caf::behavior make_behavior() override {
    register_as(entities::plain_actor_key(name()));
    start_object();
    return serve({}, {[this](const entities::actor_delivery& delivery) {
                   handle_delivery(delivery.request);
                 }});
  }

 private:
  using reply_kind = entities::actor_reply_kind;

  void on_object_stopped() override { quit_after_sending_calls(); }

  void handle_delivery(const frame& f) {
    if (is_object_stopped())
      return reply_to_actor_request(node(), f, reply_kind::undelivered,
                                    std::string{name()} + " on " + node().name + " is stopping");
    opened_frame opened{f};
    const auto request = opened.body<message::ActorRequest>();
    run_handler(request.getType(), request.getBody(),
                [context = shared_node(), f](const call_outcome& result) {
                  reply_to_actor_request(
                      *context, f, reply_kind_of(result),
                      result.kind == outcome_kind::done ? result.reply : result.text, result.code);
                });
  }

  static reply_kind reply_kind_of(const call_outcome& result) {
    if (result.kind == outcome_kind::done) return reply_kind::reply;
    if (result.kind == outcome_kind::unknown) return reply_kind::internal_error;
    if (result.reason == message::Reason::FORBIDDEN) return reply_kind::forbidden;
    return result.reason == message::Reason::UNKNOWN_TYPE ? reply_kind::undelivered
                                                          : reply_kind::rejection;
  }
};

}  // namespace

caf::actor spawn_plain_actor(caf::actor_system& system, const node_ptr& node,
                             const receiver_info& receiver, std::shared_ptr<actor> object,
                             call_transport* transport, const singleton_context& start) {
  return system.spawn<each_node_host>(node, receiver, std::move(object), start, transport);
}

}  // namespace understudy::detail
