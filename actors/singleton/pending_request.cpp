#include "actors/singleton/pending_request.hpp"

#include "runtime/caf/post.hpp"

#include <utility>

namespace understudy::singletons {

struct pending_request::state {
  state(frame request, caf::actor manager_actor, std::uint64_t ticket_number)
      : opened(std::move(request)), manager(std::move(manager_actor)), ticket(ticket_number) {}
  ~state() {
    const auto previous = phase->exchange(request_phase::completed);
    if (previous == request_phase::delivered)
      notify_manager({.outcome = message::SingletonOutcome::NOT_ACCEPTED});
    else if (previous == request_phase::started)
      notify_manager({message::SingletonOutcome::UNKNOWN,
                      message::Reason::FAILED,
                      "the instance dropped the request without replying",
                      {}});
  }
  void notify_manager(request_result result) {
    post(manager, request_completed{ticket, std::move(result)});
  }

  opened_frame opened;
  caf::actor manager;
  std::uint64_t ticket;
  std::shared_ptr<std::atomic<request_phase>> phase =
      std::make_shared<std::atomic<request_phase>>(request_phase::delivered);
};

pending_request::pending_request(frame request, caf::actor manager, std::uint64_t ticket)
    : state_(std::make_shared<state>(std::move(request), std::move(manager), ticket)) {}

message::SingletonRequest::Reader pending_request::start() const {
  auto expected = request_phase::delivered;
  state_->phase->compare_exchange_strong(expected, request_phase::started);
  return state_->opened.body<message::SingletonRequest>();
}

std::shared_ptr<std::atomic<request_phase>> pending_request::phase() const {
  return state_->phase;
}

void pending_request::finish(request_result result) const {
  const auto previous = state_->phase->exchange(request_phase::completed);
  if (previous == request_phase::delivered || previous == request_phase::started)
    state_->notify_manager(std::move(result));
}

}  // namespace understudy::singletons
