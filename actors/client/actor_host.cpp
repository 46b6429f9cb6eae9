#include "actors/client/actor_host.hpp"

#include <understudy/service.hpp>

#include "runtime/node/memory_limit.hpp"
#include "runtime/service/execute.hpp"

#include <utility>

namespace understudy::detail {

actor_host::actor_host(caf::actor_config& config, node_ptr context, receiver_info receiver,
                       std::shared_ptr<understudy::actor> object, const singleton_context& start,
                       call_transport* transport)
    : node_actor(config, std::move(context)),
      receiver_(std::move(receiver)),
      object_(std::move(object)) {
  object_->self_ = this;
  object_->scope_ = &scope_;
  object_->transport_ = transport != nullptr ? transport : &transport_.emplace(*this);
  object_->start_context_ = start;
  // Labels the callbacks of timers, calls and watches, as well as the handlers of requests.
  set_interceptor([this](auto handle_message) {
    const handler_scope scope{*node().ports.busy_heartbeat, label_};
    if (may_run()) handle_message();
  });
  set_exit_handler([this](caf::exit_msg& exit) {
    if (exit.reason != caf::exit_reason::user_shutdown) return default_exit_handler(this, exit);
    if (std::exchange(is_object_stopped_, true)) return;
    object_->stop();
    on_object_stopped();
  });
}

void actor_host::on_exit() {
  node_actor::on_exit();
  scope_.close();
  object_.reset();
  transport_.reset();
}

void actor_host::start_object() {
  const handler_scope scope{*node().ports.busy_heartbeat, label_};
  object_->start();
}

void actor_host::run_handler(std::uint64_t type, capnp::AnyPointer::Reader body,
                             const std::function<void(call_outcome)>& respond) {
  const auto* handler = receiver_.find(type);
  if (handler == nullptr)
    return respond({outcome_kind::rejected, message::Reason::UNKNOWN_TYPE,
                    receiver_.name + " on " + node().name + " has no handler for the request"});
  const auto complete = [respond](bool is_done, std::string content, std::string code) {
    if (is_done) return respond({.kind = outcome_kind::done, .reply = std::move(content)});
    respond(call_outcome::rejected(message::Reason::FAILED, cut_rejection_text(content),
                                   std::move(code)));
  };
  small_message_builder reply;
  invocation run{
      .key = {}, .body = body, .reply = reply, .actor = object_.get(), .complete = complete};
  request_limits limits;
  if (node().memory) limits.bytes_max = node().memory->request_bytes(limits.bytes_max);
  request_budget budget{limits, &reply};
  try {
    require_known_fields(handler->request, body);
    budget.run([&] { handler->run(run); });
    if (run.complete) complete(true, to_bytes(reply), {});
  } catch (...) {
    const auto cause = rejection_from_handler(node(), handler->name() + " to " + receiver_.name,
                                              handler->request, body);
    const bool is_bug = cause.reason == message::Reason::INTERNAL_ERROR;
    // Unlike an entity, the object keeps what a stopped handler has changed.
    respond(is_bug || budget.has_stopped()
                ? call_outcome{outcome_kind::unknown, cause.reason, cause.text}
                : call_outcome::rejected(cause.reason, cause.text, cause.code));
    if (is_bug) throw;  // The object may be half changed, so a new object replaces it.
  }
}

// The transport sends its calls from a deferred task, which is already in the mailbox.
void actor_host::quit_after_sending_calls() {
  defer([this] { quit(caf::exit_reason::user_shutdown); });
}

}  // namespace understudy::detail
