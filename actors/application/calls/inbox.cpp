#include "actors/application/calls/inbox.hpp"

#include "actors/application/calls/actor_request.hpp"

#include <utility>

namespace understudy {

std::shared_ptr<inbox_task> inbox_task::of(task step) {
  struct wrapper final : inbox_task {
    explicit wrapper(task taken) : run(std::move(taken)) {}
    void operator()() override { run(); }

    task run;
  };
  return std::make_shared<wrapper>(std::move(step));
}

void actor_inbox::run_after_entries(task next) {
  if (queue_ == nullptr) return next();
  append(inbox_task::of(std::move(next)));
}

void actor_inbox::close() {
  owner_ = nullptr;
  if (queue_ != nullptr) queue_->delist(*this);
  // A dropped request goes back to its caller, and the calls of one actor must do that in order.
  while (first_) take_first();
}

void actor_inbox::append(std::shared_ptr<inbox_entry>&& added) {
  auto& place = first_ ? last_->next_ : first_;
  last_ = added.get();
  place = std::move(added);
}

std::shared_ptr<inbox_entry> actor_inbox::take_first() {
  auto taken = std::move(first_);
  first_ = std::move(taken->next_);
  return taken;
}

void actor_inbox::run(std::shared_ptr<inbox_entry>& next, time_point now) const {
  if (next->is_request_)
    on_request_(std::static_pointer_cast<actor_request>(std::move(next)), now);
  else
    static_cast<inbox_task*>(next.get())->operator()();
}

void turn_queue::push(actor_inbox& to, std::shared_ptr<actor_request>&& added) {
  added->is_request_ = true;
  add(to, std::move(added));
}

void turn_queue::add(actor_inbox& to, std::shared_ptr<inbox_entry>&& added) {
  if (to.owner_ == nullptr) return;
  to.append(std::move(added));
  if (to.queue_ == nullptr) enlist(to);
  if (phase_ == phase::idle) schedule();
}

void turn_queue::hand_over() {
  while (!waiting_.empty()) {
    auto& inbox = waiting_.front();
    delist(inbox);
    // The requests are dropped, because nobody could pass their outcomes on.
    while (inbox.first_)
      if (const auto next = inbox.take_first(); !next->is_request_)
        post(inbox.owner_->handle(), task{std::static_pointer_cast<inbox_task>(next)});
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
  now_ = runner_.now();
  has_read_clock_ = false;
  slice_end_ = now_ + loop_actor::slice_length;
  while (!waiting_.empty()) {
    run_turn(waiting_.front());
    end_entry();
    if (!has_time_left()) break;
  }
  phase_ = phase::idle;
  on_pause_();
  if (waiting_.empty() || phase_ != phase::idle) return;

  // The rest goes behind the runner's own messages. If no actor waits, that needs no message.
  phase_ = phase::scheduled;
  const auto go_on = [this] {
    if (!runner_.will_end()) runner_.run_as_message([this] { run_turns(); });
  };
  if (loop_actor::has_slice_to_itself())
    runner_.continue_in_slice(go_on);
  else
    schedule();
}

/// Any handler may be slow, so the time is checked after each entry.
void turn_queue::end_entry() {
  now_ = runner_.now();
  has_read_clock_ = false;
  on_entry_end_(now_);
}

/// Returns true if the next entry of `inbox` may follow in the same turn.
bool turn_queue::goes_on(const actor_inbox& inbox) {
  if (!loop_actor::has_slice_to_itself() || !inbox.first_) return false;
  // A request needs the current time for its deadline.
  if (!std::exchange(has_read_clock_, false) || inbox.first_->is_request_) end_entry();
  return now_ < slice_end_;
}

void turn_queue::run_turn(actor_inbox& inbox) {
  delist(inbox);
  // The entries of an actor that is about to end wait for close(). Their destructors may run the
  // application's code.
  auto& owner = *inbox.owner_;
  if (owner.will_end()) return;

  auto next = inbox.take_first();
  if (inbox.first_) enlist(inbox);
  const bool may_go_on = inbox.first_ && !inbox.are_entries_separate_;
  owner.run_as_message([&] {
    inbox.run(next, now_);
    while (may_go_on && !owner.will_end() && goes_on(inbox)) {
      next = inbox.take_first();
      if (!inbox.first_) delist(inbox);
      inbox.run(next, now_);
    }
  });
}

}  // namespace understudy
