#include "actors/application/calls/actor_request.hpp"

#include "runtime/caf/post.hpp"

#include <exception>
#include <utility>

#include "messages/entity.capnp.h"

namespace understudy {

actor_request::actor_request(caf::actor proxy, const attempt_id& attempt, time_point deadline,
                             std::uint64_t type, std::shared_ptr<capnp::MessageBuilder> body)
    : proxy_(std::move(proxy)),
      attempt_(attempt),
      deadline_(deadline),
      type_(type),
      body_(body->getRoot<capnp::AnyPointer>().asReader()) {
  owner_ = std::move(body);
}

actor_request::actor_request(caf::actor proxy, const attempt_id& attempt, time_point deadline,
                             frame received)
    : proxy_(std::move(proxy)), attempt_(attempt), deadline_(deadline) {
  auto opened = std::make_shared<opened_frame>(std::move(received));
  const auto request = opened->body<message::ActorRequest>();
  type_ = request.getType();
  body_ = request.getBody();
  owner_ = std::move(opened);
}

actor_request::~actor_request() {
  if (phase_ == phase::unread) finish(std::nullopt);
  if (phase_ == phase::started)
    finish(
        call_outcome{outcome_kind::unknown, message::Reason::NONE,
                     std::uncaught_exceptions() > 0
                         ? "the actor has failed before replying; the log of its node has the cause"
                         : "the actor has dropped the request without replying"});
}

capnp::AnyPointer::Reader actor_request::start(std::function<void()> on_end) {
  on_end_ = std::move(on_end);
  phase_.store(phase::started, std::memory_order_relaxed);
  return body_;
}

void actor_request::finish(attempt_outcome&& outcome) {
  if (phase_.exchange(phase::ended) == phase::ended) return;
  const auto proxy = std::move(proxy_);
  post(proxy, task{[proxy, attempt = attempt_, ended = std::move(outcome)]() mutable {
         end_actor_request(proxy, attempt, std::move(ended));
       }});
  if (on_end_) on_end_();
}

void actor_request::finish_on_loop(attempt_outcome&& outcome) {
  if (phase_.exchange(phase::ended) == phase::ended) return;
  end_actor_request(proxy_, attempt_, std::move(outcome));
  if (on_end_) on_end_();
}

}  // namespace understudy
