#include "actors/client/actor_transport.hpp"

#include "actors/client/gateway_client.hpp"
#include "actors/client/subscription.hpp"
#include "runtime/entity/builtin_requests.hpp"
#include "runtime/entity/invocation.hpp"

#include <stdexcept>

#include "messages/entity.capnp.h"

namespace understudy {

namespace {

/// Passes the states of an entity to an actor. The actor shares the hub's thread, so the actor's
/// mailbox cannot grow faster than the actor reads.
class actor_subscription final : public subscription {
 public:
  actor_subscription(caf::actor_addr host, std::shared_ptr<detail::watch_state> watch,
                     std::weak_ptr<const bool> lifetime)
      : host_(std::move(host)), watch_(std::move(watch)), lifetime_(std::move(lifetime)) {}

  bool offer(const std::shared_ptr<const watched_value>& value) override {
    post(caf::actor_cast<caf::actor>(host_),
         task{[watch = watch_, value] { watch->deliver(value->bytes, value->is_stale); }});
    return true;
  }
  bool is_closed() const override { return watch_->is_cancelled || lifetime_.expired(); }

 private:
  caf::actor_addr host_;
  std::shared_ptr<detail::watch_state> watch_;
  std::weak_ptr<const bool> lifetime_;
};

/// Returns the receiver of `to`. Throws `rejected` if the class is unknown or the key is invalid.
entities::located_receiver locate_receiver(const node_context& node,
                                           const detail::call_address& to) {
  if (!node.entity_host) throw rejected{"the node runs no program with entities or plain actors"};
  const auto found = node.entity_host->locate(to.receiver_class);
  const auto& info = *found.info;
  if (found.service != nullptr)
    detail::check_entity_key(to.key);
  else if (info.is_singleton && !to.key.empty())
    throw rejected{detail::singleton_address_error(info.name, info.class_id)};
  else if (!info.is_singleton && to.key.empty())
    throw rejected{info.name + " runs on each node: name the node, as in ref<" +
                   detail::class_name(info.class_id) + ">{\"" + node.name + "\"}"};
  return found;
}

/// Throws `rejected` if the name in a service_ref belongs to a singleton.
void check_service_name(const node_context& node, const std::string& name) {
  if (const auto* found = node.entity_host ? node.entity_host->find_singleton(name) : nullptr)
    throw rejected{detail::singleton_address_error(name, found->class_id)};
}

/// Posts `msg` to the node's actor `receiver`, which may still be starting.
template <class Message>
void post_when_running(node_actor& host, actor_key receiver, Message msg) {
  if (const auto found = host.node().registry->find(receiver)) return post(found, std::move(msg));
  host.after(std::chrono::milliseconds{10},
             [&host, receiver, msg] { post_when_running(host, receiver, msg); });
}

}  // namespace

actor_transport::actor_transport(node_actor& host, std::function<void(detail::call_state&)> waiter)
    : host_(host), waiter_(std::move(waiter)), gateways_(std::make_unique<gateway_client>(host)) {}

actor_transport::~actor_transport() = default;

std::shared_ptr<detail::call_state> actor_transport::start_call(detail::call_request request) {
  auto state = std::make_shared<detail::call_state>(waiter_);
  try {
    route(std::move(request), [state](call_outcome result) { state->complete(std::move(result)); });
  } catch (const rejected& e) {
    // Complete later, so that a callback never runs inside the function that made the call.
    host_.defer([state, text = std::string{e.what()}] {
      state->complete({outcome_kind::rejected, message::Reason::MALFORMED, text});
    });
  }
  return state;
}

void actor_transport::route(detail::call_request request,
                            std::function<void(call_outcome)> callback) {
  const auto type = request.body ? request.type.getProto().getId() : 0;
  if (request.to.receiver_class == nullptr) {
    check_service_name(host_.node(), request.to.key);
    return gateways_->submit(request.to.key,
                             {type, request.body, std::move(callback), request.options, type});
  }
  const auto to = locate_receiver(host_.node(), request.to);
  if (to.info->is_singleton)
    return gateways_->submit(to.info->name, {type, request.body, std::move(callback), {}, type});
  if (to.service == nullptr)
    return post_when_running(host_, actor_proxy_key(),
                             call_actor{request.to.key, to.info->name, type, request.body,
                                        deliver_in(host_, std::move(callback))});
  if (const auto* handler = to.info->find(type); handler != nullptr && handler->is_read_only)
    request.options.read_only = true;
  const auto body = request.body ? request.body->getRoot<capnp::AnyPointer>().asReader()
                                 : capnp::AnyPointer::Reader{};
  gateways_->submit(to.service->name(),
                    {capnp::typeId<message::Invoke>(),
                     entities::make_invoke(to.info->name, request.to.key, type, body),
                     std::move(callback), request.options, entity_call_type(to.info->name, type)});
}

void actor_transport::start_watch(std::shared_ptr<detail::watch_state> watch) try {
  const auto of = locate_receiver(host_.node(), watch->of);
  post_when_running(host_, watch_hub_key(),
                    understudy::start_watch{
                        of.service->name(), of.info->name, watch->of.key,
                        std::make_shared<actor_subscription>(host_.address(), watch, lifetime_)});
} catch (const rejected& e) {
  throw std::invalid_argument{e.what()};
}

}  // namespace understudy
