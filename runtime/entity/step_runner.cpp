#include "runtime/entity/step_runner.hpp"

#include "runtime/mutants.hpp"

#include <algorithm>

namespace understudy::entities {

std::string find_unknown_step(const detail::receiver_info& entity, message::Flow::Reader flow) {
  using phase = message::Flow::Phase;
  if (flow.getPhase() != phase::RUNNING && flow.getPhase() != phase::UNDOING) return {};
  for (const auto started : flow.getSteps())
    if (const std::string name = started.getName();
        std::ranges::count(entity.steps, name, &detail::step_info::name) == 0)
      return "has started the step \"" + name +
             "\", which this version of the program lacks; finish the upgrade, or restore the step";
  return {};
}

void count_dead_timer(outbox& records, message::StoredMessage::Reader timer) {
  const auto entity = timer.getReceiver();
  const auto owner = owner_name(entity.getName().cStr(), text_of(entity.getKey()));
  const stored_record<message::EntitySummary> summary{records.get(section::summary, owner)};
  if (!summary->hasFlow()) return;
  small_message_builder copy;
  copy.setRoot(*summary);
  for (auto each : copy.getRoot<message::EntitySummary>().getFlow().getSteps())
    if (each.getNumber() == timer.getStep()) each.setDeadTimers(each.getDeadTimers() + 1);
  records.put(section::summary, owner, to_bytes(copy));
}

step_runner::step_runner(const detail::receiver_info& entity, message::Flow::Reader stored,
                         outbox& records, step_work& work)
    : entity_(entity),
      records_(records),
      work_(work),
      phase_(stored.getPhase()),
      reason_(stored.getReason()),
      failed_step_(stored.getFailedStep()) {
  for (const auto each : stored.getSteps())
    steps_.push_back({each.getName(), each.getStatus(), each.getNumber(), each.getAwaited(),
                      each.getIsWaiting(), each.getHasSent(), each.getMayHaveActed(),
                      each.getDeadTimers()});
}

void step_runner::write(message::Flow::Builder out) const {
  out.setPhase(phase_);
  if (!failed_step_.empty()) {
    out.setReason(reason_);
    out.setFailedStep(failed_step_);
  }
  for (auto each = steps_.begin();
       auto listed : out.initSteps(static_cast<unsigned>(steps_.size()))) {
    listed.setName(each->name);
    listed.setStatus(each->state);
    listed.setNumber(each->number);
    listed.setAwaited(each->awaited);
    listed.setIsWaiting(each->is_waiting);
    listed.setHasSent(each->has_sent);
    listed.setMayHaveActed(each->may_have_acted);
    listed.setDeadTimers(each->dead_timers);
    ++each;
  }
}

// -- The handler's calls

void step_runner::start() {
  if (is_unfinished())
    throw rejected{"the steps of this " + entity_.name + " have already started"};
  phase_ = phase::RUNNING;
  steps_.clear();
  reason_.clear();
  failed_step_.clear();
  owner_ = 0;
  verdict_ = verdict::automatic;
  has_changes_ = true;
}

std::string step_runner::current() const {
  return phase_ == phase::RUNNING && !steps_.empty() ? steps_.back().name : std::string{};
}

void step_runner::require(std::string_view name) {
  if (current() != name)
    throw rejected{"this " + entity_.name + " is not at the step \"" + std::string{name} + '"'};
  if (!name.empty()) owner_ = steps_.back().number;
}

bool step_runner::controls_running_step() {
  if (owner_ != 0) return !current().empty() && owner_ == steps_.back().number;
  if (current().empty()) throw rejected{"no step of this " + entity_.name + " is running"};
  return true;
}

void step_runner::end_step(std::optional<std::string> failure) {
  if (!controls_running_step()) return;
  verdict_ = failure ? verdict::failure : verdict::success;
  failure_ = std::move(failure);
}

void step_runner::wait() {
  if (!controls_running_step()) return;
  steps_.back().is_waiting = has_changes_ = true;
  if (verdict_ == verdict::automatic) failure_.reset();
}

// -- Messages and timers

step_runner::started_step* step_runner::owner() {
  const auto found = std::ranges::find(steps_, owner_, &started_step::number);
  return found == steps_.end() || !is_unfinished() ? nullptr : &*found;
}

void step_runner::on_input(std::uint64_t step, const detail::answer_input* answer) {
  owner_ = step;
  auto* sender = owner();
  if (sender == nullptr || answer == nullptr) return;
  has_changes_ = true;
  sender->awaited -= std::min(sender->awaited, 1u);
  sender->may_have_acted |= answer->is_done || answer->is_abandoned;
  if (!answer->is_done && sender->state == status::RUNNING) failure_ = answer->rejection;
}

void step_runner::on_dead_timer_resolved() {
  auto* step = owner();
  if (step == nullptr || step->dead_timers == 0) return;
  --step->dead_timers;
  has_changes_ = true;
}

step_runner::tag step_runner::on_outgoing(bool is_timer) {
  auto* sender = owner();
  if (sender == nullptr) return {};
  if (verdict_ == verdict::automatic) failure_.reset();
  if (is_timer) return {sender->state == status::RUNNING ? sender->number : 0};
  ++sender->awaited;
  sender->has_sent = has_changes_ = true;
  return {sender->number, sender->state == status::UNDOING};
}

// -- Advancing

void step_runner::advance(detail::invocation& run) {
  // finished() may start the steps again.
  constexpr unsigned transitions_max = 10'000;
  for (unsigned count = 0; is_unfinished(); ++count) {
    if (count == transitions_max)
      throw std::logic_error{"the steps of " + entity_.name + " repeat without waiting"};
    if (!(phase_ == phase::RUNNING ? advance_running(run) : advance_undoing(run))) return;
    has_changes_ = true;
  }
}

std::vector<detail::step_info>::const_iterator step_runner::find_in_plan(
    const std::string& name) const {
  return std::ranges::find(entity_.steps, name, &detail::step_info::name);
}

bool step_runner::advance_running(detail::invocation& run) {
  auto following = entity_.steps.begin();
  if (!steps_.empty()) {
    auto& running = steps_.back();
    if (verdict_ == verdict::automatic && !failure_ &&
        (owner_ != running.number || running.awaited > 0 || running.is_waiting ||
         (running.dead_timers > 0 && !mutant(bug::dead_timer_ends_step)) ||
         work_.has_timer(running.number)))
      return false;
    work_.cancel_step(running.number);
    verdict_ = verdict::automatic;
    running.state = failure_ ? status::FAILED : status::DONE;
    if (failure_) {
      phase_ = phase::UNDOING;
      failed_step_ = running.name;
      reason_ = *std::exchange(failure_, std::nullopt);
      return true;
    }
    following = std::next(find_in_plan(running.name));
  }
  if (following == entity_.steps.end()) {
    finish(run, phase::SUCCEEDED);
    return true;
  }
  owner_ = records_.next_serial();
  steps_.push_back({.name = following->name, .number = owner_});
  following->run(run);
  return true;
}

bool step_runner::advance_undoing(detail::invocation& run) {
  const auto last = std::find_if(steps_.rbegin(), steps_.rend(),
                                 [](const auto& each) { return each.state != status::UNDONE; });
  if (last == steps_.rend()) {
    finish(run, phase::FAILED);
    return true;
  }
  if (last->awaited > 0 && !mutant(bug::undo_overtakes_step)) return false;
  const auto& undo = find_in_plan(last->name)->undo;
  const bool had_no_effect =
      last->state == status::FAILED &&
      ((last->has_sent && !last->may_have_acted) || mutant(bug::failed_step_not_undone));
  if (last->state == status::UNDOING || !undo || had_no_effect) {
    last->state = status::UNDONE;
    return true;
  }
  last->state = status::UNDOING;
  owner_ = last->number = records_.next_serial();
  undo(run);
  return true;
}

void step_runner::finish(detail::invocation& run, phase outcome) {
  phase_ = outcome;
  owner_ = 0;
  entity_.finish_steps(run, std::string{failed_step_}, std::string{reason_});
}

}  // namespace understudy::entities
