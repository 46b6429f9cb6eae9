#include "actors/application/calls/actor_request.hpp"

#include "runtime/caf/post.hpp"

#include <exception>
#include <utility>

#include "messages/entity.capnp.h"

namespace understudy {

actor_request::actor_request(caf::actor proxy, const attempt_id& attempt, time_point now,
                             time_point deadline, std::uint64_t type,
                             std::shared_ptr<capnp::MessageBuilder> body, std::uint32_t user,
                             sender_id sender)
    : proxy_(std::move(proxy)),
      attempt_(attempt),
      deadline_(deadline),
      type_(type),
      user_(user),
      sender_(sender),
      body_{body->getRoot<capnp::AnyPointer>().asReader(), std::move(body)},
      arrived_at_(now) {}

actor_request::actor_request(caf::actor proxy, const attempt_id& attempt, time_point now,
                             time_point deadline, frame received)
    : proxy_(std::move(proxy)),
      attempt_(attempt),
      deadline_(deadline),
      frame_bytes_(received.size()),
      arrived_at_(now) {
  auto opened = std::make_shared<opened_frame>(std::move(received));
  const auto request = opened->body<message::ActorRequest>();
  type_ = request.getType();
  user_ = request.getUser();
  sender_ = sender_id{request.getSender()};
  body_ = {request.getBody(), std::move(opened)};
}

actor_request::~actor_request() {
  if (phase_ == phase::unread) {
    // No handler has seen the request, so it may go to the next instance.
    finish(std::nullopt);
  } else if (phase_ == phase::started) {
    // The handler may have acted, and nobody is left who could reply.
    const auto* text =
        std::uncaught_exceptions() > 0
            ? "the actor has failed before replying; the log of its node has the cause"
            : "the actor has dropped the request without replying";
    finish(call_outcome{outcome_kind::unknown, message::Reason::NONE, text});
  }
}

request_body actor_request::start(std::function<void()> on_end) {
  on_end_ = std::move(on_end);
  has_started_ = true;
  phase_.store(phase::started, std::memory_order_relaxed);
  return std::move(body_);
}

bool actor_request::mark_ended(const attempt_outcome& outcome) {
  const auto last = outcome && outcome->kind == outcome_kind::done ? phase::done : phase::failed;
  // A responder on another thread may race with the end of the instance. Only one of them wins.
  auto seen = phase_.load();
  return seen <= phase::started && phase_.compare_exchange_strong(seen, last);
}

void actor_request::finish(attempt_outcome&& outcome) {
  if (!mark_ended(outcome)) return;
  // This may be any thread, or the inside of a handler, so the proxy learns the outcome by a task.
  const auto proxy = std::move(proxy_);
  post(proxy, task{[proxy, attempt = attempt_, ended = std::move(outcome),
                    has_started = has_started_]() mutable {
         end_actor_request(proxy, attempt, std::move(ended), has_started);
       }});
  if (on_end_) on_end_();
}

void actor_request::finish_on_loop(attempt_outcome&& outcome) {
  if (!mark_ended(outcome)) return;
  end_actor_request(proxy_, attempt_, std::move(outcome), has_started_);
  if (on_end_) on_end_();
}

}  // namespace understudy
