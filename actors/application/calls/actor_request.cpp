#include "actors/application/calls/actor_request.hpp"

#include "actors/application/calls/actor_call.hpp"
#include "actors/entity/builtin_requests.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/service/execute.hpp"

#include <exception>
#include <utility>

#include "messages/entity.capnp.h"

namespace understudy {

namespace {

constexpr const char* failed_actor_text =
    "the actor has failed before replying; the log of its node has the cause";

detail::shared_origin share_origin(detail::request_origin origin) {
  return std::make_shared<const detail::request_origin>(std::move(origin));
}

/// Returns the unknown outcome that stands for `rejection` after a write. Only a handler's
/// rejection keeps its reason, which makes it final. Any other reason would promise that nothing
/// has run.
call_outcome after_write(call_outcome rejection) {
  rejection.kind = outcome_kind::unknown;
  if (is_rejection_after_write(rejection.kind, rejection.reason)) return rejection;
  return {outcome_kind::unknown, message::Reason::NONE, std::move(rejection.text)};
}

}  // namespace

actor_request::actor_request(node_actor& proxy, const attempt_id& attempt, time_point now,
                             time_point deadline, const actor_call& call,
                             capnp::AnyPointer::Reader body)
    : proxy_(proxy.ctrl()),
      attempt_(attempt),
      deadline_(deadline),
      type_(call.type),
      holder_(call.holder),
      sender_(call.sender),
      origin_(call.origin),
      instance_(call.instance),
      body_{body, call.body},
      is_filled_here_(call.is_filled_here),
      arrived_at_(now) {}

actor_request::actor_request(node_actor& proxy, const attempt_id& attempt, time_point now,
                             time_point deadline, frame received)
    : proxy_(proxy.ctrl()),
      attempt_(attempt),
      deadline_(deadline),
      frame_bytes_(received.size()),
      arrived_at_(now) {
  auto opened = std::make_shared<opened_frame>(std::move(received));
  const auto request = opened->body<message::ActorRequest>();
  type_ = request.getType();
  holder_ = share_id::of(request);
  sender_ = sender_id{request.getSender()};
  instance_ = request.getInstance();
  if (request.hasCaller() || request.hasSendId())
    origin_ =
        share_origin({entities::read_caller(request.getCaller()), request.getSendId(),
                      request.getSequenceNumber(), request.getWork(), request.getRunsAlone()});
  body_ = {request.getBody(), std::move(opened)};
}

actor_request::~actor_request() {
  if (phase_ == phase::unread) {
    // No handler has seen the request, so it may go to the next instance.
    finish(std::nullopt);
  } else if (phase_ == phase::started) {
    // The handler may have acted, and nobody is left who could reply.
    finish(call_outcome{outcome_kind::unknown, message::Reason::NONE,
                        std::uncaught_exceptions() > 0
                            ? failed_actor_text
                            : "the actor has dropped the request without replying"});
  }
}

bool actor_request::mark_ended(phase last) {
  // A responder on another thread may race with the end of the instance. Only one of them wins.
  auto seen = phase_.load();
  return seen <= phase::started && phase_.compare_exchange_strong(seen, last);
}

void actor_request::finish(attempt_outcome&& outcome, answer_source source) {
  const bool is_reply = outcome && outcome->kind == outcome_kind::done;
  if (is_reply && fails_instead()) return;
  if (!mark_ended(is_reply ? phase::done : phase::failed)) return;
  // This may be any thread, or the inside of a handler, so the proxy learns the outcome by a task.
  const auto proxy = caf::actor_cast<caf::actor>(std::exchange(proxy_, nullptr));
  post(proxy, task{[proxy, attempt = attempt_, ended = std::move(outcome), source]() mutable {
         end_actor_request(proxy, attempt, std::move(ended), source);
       }});
  if (on_end_) on_end_();
}

void actor_request::reply_on_loop(std::string&& reply) {
  if (fails_instead() || !mark_ended(phase::done)) return;
  const auto proxy = std::move(proxy_);
  reply_to_actor_request(*proxy->get(), attempt_, std::move(reply), source_);
  if (on_end_) on_end_();
}

// -- Failures. The table in docs/reference/actors.md has a row for each case.

bool actor_request::end_by_expected_failure() {
  try {
    throw;
  } catch (const call_failure& failed) {
    pass_on(failed.outcome());
  } catch (const unavailable& refusal) {
    refuse(
        {outcome_kind::rejected, message::Reason::UNAVAILABLE, cut_rejection_text(refusal.what())});
  } catch (const inner_rejection& of_job) {
    refuse({outcome_kind::rejected, of_job.reason, of_job.what()});
  } catch (const rejected& own) {
    const auto cause = rejection_from_exception();
    reject(call_outcome::rejected(cause.reason, cause.text, cause.code),
           /*is_undone=*/dynamic_cast<const undone*>(&own) != nullptr);
  } catch (...) {
    return false;
  }
  return true;
}

void actor_request::end_by_bug() {
  finish(call_outcome{outcome_kind::unknown, message::Reason::INTERNAL_ERROR, failed_actor_text});
}

void actor_request::reject(call_outcome cause, bool is_undone) {
  // The program vouches for its undoing, but not for a call whose outcome it has not seen.
  const bool may_have_written =
      is_undone ? has_open_write() || (knows_of_write() && find_unchecked_failure())
                : knows_of_write();
  finish(may_have_written ? after_write(std::move(cause)) : std::move(cause));
}

void actor_request::expect_check(std::shared_ptr<detail::failed_call> failed) {
  if (!is_open()) return;
  const std::lock_guard lock{failed_calls_mutex_};
  has_failed_calls_ = true;
  std::erase_if(failed_calls_, [](const auto& each) { return each->is_checked.load(); });
  // One failure is enough to end the request, so an endless loop need not keep them all.
  constexpr std::size_t failed_calls_max = 64;
  if (failed_calls_.size() < failed_calls_max) failed_calls_.push_back(std::move(failed));
}

std::shared_ptr<detail::failed_call> actor_request::find_unchecked_failure() {
  const std::lock_guard lock{failed_calls_mutex_};
  for (const auto& each : failed_calls_)
    if (!each->is_checked) return each;
  return nullptr;
}

bool actor_request::fails_instead() {
  if (!has_failed_calls_ || !is_open()) return false;
  // The failure stays unchecked. Another request may have awaited the same call, and the line in
  // the log tells the programmer why this one has failed.
  const auto failed = find_unchecked_failure();
  if (failed) pass_on(failed->outcome);
  return failed != nullptr;
}

void actor_request::pass_on(const call_outcome& failed) {
  // Most reasons would be false of this instance. STOPPING, for example, would make the caller's
  // node forget the instance, and repeat the call.
  constexpr int service_unavailable = 503;
  auto own = call_outcome::rejected(failed.reason, failed.text, failed.code);
  if (is_rejection_after_write(failed.kind, failed.reason))
    own.kind = outcome_kind::unknown;
  else if (failed.kind != outcome_kind::rejected)
    own = {outcome_kind::unknown,
           is_handler_bug(failed.reason) ? failed.reason : message::Reason::NONE, failed.text};
  else if (is_send() && has_refused_job_ && failed.reason == message::Reason::OVERLOADED)
    own.reason = failed.reason;  // All sends wait for that. A callee's overload concerns only one.
  else if (http_status_of(failed.kind, failed.reason) >= service_unavailable)
    own.reason = message::Reason::UNAVAILABLE;
  else if (failed.reason == message::Reason::PARKED)  // That would say that no handler has run.
    own.reason = message::Reason::INTERNAL_ERROR;
  finish(truthful(std::move(own)), answer_source::callee);
}

/// Suppose that a handler takes an item from the stock, and then the payment is rejected. Its
/// caller must not hear that nothing has happened, or it would try again, and take a second item.
call_outcome actor_request::truthful(call_outcome failure) const {
  if (failure.kind != outcome_kind::rejected || !may_have_effects()) return failure;
  return after_write(std::move(failure));
}

}  // namespace understudy
