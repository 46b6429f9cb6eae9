// The CAF actor that runs the object of one plain actor.

#include <understudy/plain_actor.hpp>
#include <understudy/service.hpp>

#include "actors/client/actor_transport.hpp"
#include "actors/entity/actor_proxy.hpp"
#include "runtime/service/execute.hpp"

#include <caf/actor_system.hpp>

#include "messages/entity.capnp.h"

namespace understudy::detail {

class actor_host final : public node_actor {
 public:
  actor_host(caf::actor_config& config, node_ptr context, receiver_info receiver,
             std::shared_ptr<understudy::actor> object, call_transport* transport)
      : node_actor(config, std::move(context)),
        receiver_(std::move(receiver)),
        object_(std::move(object)) {
    object_->self_ = this;
    object_->transport_ = transport != nullptr ? transport : &transport_.emplace(*this);
  }

  const char* name() const override { return receiver_.name.c_str(); }

  caf::behavior make_behavior() override {
    register_as(entities::plain_actor_key(receiver_.name));
    const handler_scope scope{*node().ports.busy_heartbeat, label_};
    object_->start();
    return serve(
        {}, {[this](const entities::actor_delivery& delivery) { run_handler(delivery.request); }});
  }

  /// Labels the callbacks of timers, calls and watches, as well as the handlers of requests.
  caf::invoke_message_result consume(caf::mailbox_element& element) override {
    const handler_scope scope{*node().ports.busy_heartbeat, label_};
    return node_actor::consume(element);
  }

  void on_exit() override {
    node_actor::on_exit();
    object_.reset();
    transport_.reset();
  }

 private:
  void run_handler(const frame& f) {
    using entities::actor_reply_kind;
    opened_frame opened{f};
    const auto request = opened.body<message::ActorRequest>();
    const auto* handler = receiver_.find(request.getType());
    if (handler == nullptr)
      return reply_to_actor_request(
          node(), f, actor_reply_kind::undelivered,
          receiver_.name + " on " + node().name + " has no handler for the request");
    const deferred_reply complete = [context = shared_node(), f](bool is_done,
                                                                 const std::string& content) {
      reply_to_actor_request(
          *context, f, is_done ? actor_reply_kind::reply : actor_reply_kind::rejection, content);
    };
    small_message_builder reply;
    invocation run{.key = {},
                   .body = request.getBody(),
                   .reply = reply,
                   .actor = object_.get(),
                   .complete = complete};
    try {
      require_known_fields(handler->request, request.getBody());
      handler->run(run);
      if (run.complete) complete(true, to_bytes(reply));
    } catch (...) {
      const auto cause = rejection_from_handler(node(), handler->name() + " to " + receiver_.name,
                                                handler->request, request.getBody());
      if (cause.reason != message::Reason::INTERNAL_ERROR) return complete(false, cause.text);
      reply_to_actor_request(node(), f, actor_reply_kind::internal_error, cause.text);
      throw;  // The object may be half changed, so the supervisor replaces it.
    }
  }

  receiver_info receiver_;
  const char* label_ = intern_handler_label("actor " + receiver_.name);
  std::optional<actor_transport> transport_;
  std::shared_ptr<understudy::actor> object_;
};

caf::actor spawn_plain_actor(caf::actor_system& system, const node_ptr& node,
                             const receiver_info& receiver, std::shared_ptr<actor> object,
                             call_transport* transport) {
  return system.spawn<actor_host>(node, receiver, std::move(object), transport);
}

}  // namespace understudy::detail
