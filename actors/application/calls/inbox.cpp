#include "actors/application/calls/inbox.hpp"

#include <utility>

namespace understudy {

void actor_inbox::run_after_entries(task next) {
  if (queue_ == nullptr) return next();
  entries_->emplace_back(std::move(next));
}

void actor_inbox::close() {
  owner_ = nullptr;
  if (queue_ != nullptr) queue_->delist(*this);
  // A dropped request goes back to its caller, and the calls of one actor must do that in order.
  while (entries_ && !entries_->empty()) entries_->pop_front();
  entries_.reset();
}

void actor_inbox::run(const entry& next) const {
  if (const auto* request = std::get_if<std::shared_ptr<actor_request>>(&next))
    on_request_(*request);
  else
    std::get<task>(next)();
}

void turn_queue::push(actor_inbox& to, actor_inbox::entry&& added) {
  if (to.owner_ == nullptr) return;
  if (!to.entries_) to.entries_.emplace();
  to.entries_->push_back(std::move(added));
  if (to.queue_ == nullptr) enlist(to);
  if (phase_ == phase::idle) schedule();
}

void turn_queue::hand_over() {
  while (!waiting_.empty()) {
    auto& inbox = waiting_.front();
    delist(inbox);
    // The requests are dropped, because nobody could pass their outcomes on.
    for (auto& each : std::exchange(*inbox.entries_, {}))
      if (auto* step = std::get_if<task>(&each)) post(inbox.owner_->handle(), std::move(*step));
  }
}

void turn_queue::enlist(actor_inbox& inbox) {
  inbox.queue_ = this;
  waiting_.add(inbox);
}

void turn_queue::delist(actor_inbox& inbox) {
  inbox.queue_ = nullptr;
  waiting_.remove(inbox);
}

void turn_queue::schedule() {
  phase_ = phase::scheduled;
  runner_.defer([this] { run_turns(); });
}

void turn_queue::run_turns() {
  phase_ = phase::running;
  const auto end = runner_.now() + loop_actor::slice_length;
  while (!waiting_.empty()) {
    run_turn(waiting_.front());
    // Any handler may be slow, so the time is checked after each turn.
    if (!loop_actor::has_slice_to_itself() || runner_.now() >= end) break;
  }
  phase_ = phase::idle;
  on_pause_();
  if (!waiting_.empty() && phase_ == phase::idle) schedule();
}

void turn_queue::run_turn(actor_inbox& inbox) {
  delist(inbox);
  // The entries of an actor that is about to end wait for close(). Their destructors may run the
  // application's code.
  auto& owner = *inbox.owner_;
  if (owner.will_end()) return;

  const auto next = std::move(inbox.entries_->front());
  inbox.entries_->pop_front();
  if (!inbox.entries_->empty()) enlist(inbox);
  owner.run_as_message([&] { inbox.run(next); });
}

}  // namespace understudy
