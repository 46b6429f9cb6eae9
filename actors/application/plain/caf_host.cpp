#include "actors/application/plain/caf_host.hpp"

#include <understudy/caf.hpp>

#include "actors/application/plain/actor_scope.hpp"
#include "actors/application/plain/request_gate.hpp"
#include "runtime/node/crashes/work_scope.hpp"
#include "runtime/service/execute.hpp"

#include <caf/send.hpp>

namespace understudy::detail {

namespace {

/// Sends `request` to `child`, and runs `f` on the thread that responds. The sender owns `f`. If
/// the CAF actor drops its promise, that destroys the request's responder.
void ask_caf_actor(caf::actor_system& system, const caf::actor_addr& child, caf::message request,
                   caf_host::on_response f) {
  const auto sender = make_callback_actor(system, [f](caf_mail mail) {
    // The CAF actor may also send other messages to this sender, which are not for `f`.
    if (mail.id.is_response()) f(mail.content);
  });
  send_mail(caf::actor_cast<caf::strong_actor_ptr>(child),
            {caf::actor_cast<caf::strong_actor_ptr>(sender), caf::make_message_id(1), request});
}

}  // namespace

caf_call::~caf_call() {
  fail({is_started_ ? outcome_kind::unknown : outcome_kind::rejected, message::Reason::NONE,
        "the owner of the handle has ended, or has lost its lease"});
}

void caf_call::reply(caf::message content) {
  const auto sender = std::exchange(mail_.sender, nullptr);
  // A message that was not sent as a request gets a reply only if there is one, and no empty
  // message.
  if (mail_.id.is_request() || !content.empty())
    send_mail(sender, {mail_.receiver, mail_.id.response_id(), std::move(content)});
}

// An error that nobody has requested would end its receiver.
void caf_call::fail(const call_outcome& outcome) {
  if (!mail_.id.is_request()) mail_.sender = nullptr;
  if (mail_.sender) reply(caf::make_message(error_of_outcome(outcome)));
}

// If the host has ended or has lost its lease, it drops the task, and so rejects the call.
caf::actor caf_link::make_handle(starter start) const {
  return make_callback_actor(*system, [link = *this, start](caf_mail mail) {
    if (mail.id.is_response()) return;
    post(caf::actor_cast<caf::actor>(link.host),
         task{[&object = *link.object, start, call = std::make_shared<caf_call>(std::move(mail))] {
           if (!start(object, call))
             call->fail({outcome_kind::rejected, message::Reason::MALFORMED,
                         "the message is not one caf_message<T> that the receiver lists"});
         }});
  });
}

void caf_host::start() {
  auto& host = scope("start()").host();
  link_ = {&host.system(), host.address(), this};
  const auto child = spawn_({node().name, start_context(), link_});
  if (!child) throw std::invalid_argument{"the function has spawned no CAF actor"};
  child_ = child.address();
  // The CAF actor ends with its host.
  // CAF 0.17 sets a kill aside during await(), and a response brings back only its own priority.
  host.attach_functor([child] {
    kill_now(child);
    caf::anon_send_exit(child, caf::exit_reason::kill);
  });

  // The host fails with its CAF actor, so that the supervisor replaces both. An actor without
  // requests may simply finish.
  child->attach_functor([link = link_, may_quit = !takes_requests_](const caf::error& reason) {
    const bool has_quit = !reason || reason == caf::exit_reason::normal;
    if (has_quit && may_quit) return;
    const auto text = has_quit ? "the CAF actor has quit" : exit_reason_text(*link.system, reason);
    post(caf::actor_cast<caf::actor>(link.host), task{[text] { throw std::runtime_error{text}; }});
  });

  // Requests wait until the actor has initialized itself, which its response to a ping shows.
  ask_caf_actor(*link_.system, child_, make_ping(), hold_requests());
}

void caf_host::forward(caf::message request, on_response on_reply) {
  // A response ends the request: as a reply, or with the outcome that its error stands for.
  const auto open = request_scope::current();
  const auto on_result = in_host([this, on_reply, open](const caf::message& response) {
    if (!response.match_elements<caf::error>() || !response.get_as<caf::error>(0))
      return on_reply(response);
    auto ended = outcome_of_error(*link_.system, response.get_as<caf::error>(0));
    ended.text = cut_rejection_text(ended.text);
    ended.code = checked_error_code(std::move(ended.code));
    open->finish(std::move(ended));
  });

  // The ping behind the request tells when the handler has returned. That ends the blame, and
  // admits the next request.
  const auto work =
      std::make_shared<unscoped_work>(context_of(node()).ports.crash_recorder, current_work());
  const auto on_idle = [work, release = hold_requests()](const caf::message& response) {
    work->end();
    release(response);
  };
  // The actor is running while it responds, so it takes the request next, on the same thread.
  const auto on_running = [work, request, on_result, on_idle, system = link_.system,
                           child = child_](const caf::message& response) {
    if (!response.match_elements<caf::error>()) work->begin();
    ask_caf_actor(*system, child, request, on_result);
    ask_caf_actor(*system, child, make_ping(), on_idle);
  };
  ask_caf_actor(*link_.system, child_, make_ping(), on_running);
}

// An error means that the CAF actor has ended. The requests then wait for the next instance.
caf_host::on_response caf_host::hold_requests() {
  return in_host([release = gate_->hold(message::Reason::OVERLOADED, "its CAF actor")](
                     const caf::message& response) {
    if (!response.match_elements<caf::error>()) release();
  });
}

caf_host::on_response caf_host::in_host(on_response f) const {
  return [host = link_.host, f](const caf::message& response) {
    post(caf::actor_cast<caf::actor>(host), task{[f, response] { f(response); }});
  };
}

}  // namespace understudy::detail
