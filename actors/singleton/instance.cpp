#include "actors/singleton/instance.hpp"

#include <understudy/service.hpp>

#include "runtime/service/execute.hpp"

#include <algorithm>
#include <stdexcept>

namespace understudy {

std::string to_string(start_reason reason) {
  switch (reason) {
    case start_reason::first: return "first";
    case start_reason::failover: return "failover";
    case start_reason::takeover: return "takeover";
    case start_reason::restart: return "restart";
  }
  return "unknown";
}

singleton_instance::singleton_instance(caf::actor_config& config, singleton_context context)
    : node_actor(config, context.node), context_(std::move(context)) {}

void singleton_instance::on_exit() {
  node_actor::on_exit();
  handlers_.clear();
  transport_.reset();
}

caf::invoke_message_result singleton_instance::consume(caf::mailbox_element& element) {
  const handler_scope scope{*node().ports.busy_heartbeat, label_};
  return node_actor::consume(element);
}

caf::behavior singleton_instance::serve_requests(std::vector<request_handler> handlers,
                                                 const caf::message_handler& extra_handlers) {
  handlers_ = std::move(handlers);
  for (const auto& each : handlers_)
    if (find_handler(each.request.getProto().getId()) != &each)
      throw std::invalid_argument{"singleton " + context_.name + " has two handlers for " +
                                  each.request.getShortDisplayName().cStr() + ": remove one"};
  caf::message_handler builtin{
      local_handlers{[this](const pending_request& request) { handle_request(request); }},
      [this](const task& work) {
        if (has_lease()) work();
      }};
  return builtin.or_else(extra_handlers);
}

const request_handler* singleton_instance::find_handler(std::uint64_t type) const {
  const auto it = std::ranges::find_if(
      handlers_, [type](const auto& each) { return each.request.getProto().getId() == type; });
  return it == handlers_.end() ? nullptr : &*it;
}

// If a request is dropped unread here, the destructor of the request reports to the manager that
// the request was not accepted.
void singleton_instance::handle_request(const pending_request& request) {
  if (!has_lease()) return;
  const auto* handler = find_handler(request.type());
  if (handler == nullptr)
    return request.reject(message::Reason::UNKNOWN_TYPE,
                          "singleton " + context_.name + " has no such request");
  capnp::AnyPointer::Reader body;
  try {
    body = request.read<capnp::AnyPointer>();
    require_known_fields(handler->request, body);
    handler->run(request);
  } catch (...) {
    const std::string type = handler->request.getShortDisplayName().cStr();
    auto cause =
        rejection_from_handler(node(), type + " of " + context_.name, handler->request, body);
    if (cause.reason != message::Reason::INTERNAL_ERROR)
      return request.reject(cause.reason, std::move(cause.text));
    request.finish({message::SingletonOutcome::UNKNOWN, cause.reason, std::move(cause.text), {}});
    throw;  // The state may be half changed, so the manager replaces the instance.
  }
}

}  // namespace understudy
