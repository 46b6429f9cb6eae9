#include "runtime/entity/flows/step_runner.hpp"

#include <understudy/steps.hpp>

#include "runtime/core/records/key_hash.hpp"
#include "runtime/entity/work/stored_work.hpp"
#include "runtime/entity/work/work_spans.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace understudy::entities {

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
      error_code_(stored.getErrorCode()),
      failed_step_(stored.getFailedStep()),
      due_(stored.getDue()),
      due_number_(stored.getDueNumber()),
      id_(stored.getId()),
      first_partition_(stored.getFirstPartition()),
      since_ms_(stored.getSinceMillis()),
      request_(stored.getRequest()),
      is_cancelled_(stored.getIsCancelled()),
      is_interrupted_(stored.getIsInterrupted()),
      trace_(trace_context::decode(text_of(stored.getTrace()))) {
  for (const auto each : stored.getSteps())
    steps_.push_back({each.getName(), each.getStatus(), each.getNumber(), each.getSent(),
                      each.getIsWaiting(), each.getIsLeaving(), each.getMayHaveActed(),
                      each.getDeadTimers(), each.getCancelledThrough(), each.getHasUndo(),
                      each.getIsFinal(), each.getIsGivenUp(), each.getHasAbandonedChild(),
                      period{each.getStartMillis(), each.getEndMillis()},
                      period{each.getUndoStartMillis(), each.getUndoEndMillis()}});
  for (const auto each : stored.getUpcoming()) upcoming_.emplace_back(each);
}

void step_runner::write(message::Flow::Builder out) const {
  out.setPhase(phase_);
  if (!failed_step_.empty()) {
    out.setReason(reason_);
    if (!error_code_.empty()) out.setErrorCode(error_code_);
    out.setFailedStep(failed_step_);
  }
  out.setDue(due_);
  out.setDueNumber(due_number_);
  out.setId(id_);
  out.setFirstPartition(first_partition_);
  out.setSinceMillis(since_ms_);
  out.setRequest(request_);
  out.setIsCancelled(is_cancelled_);
  out.setIsInterrupted(is_interrupted_);
  if (trace_ && records_.environment().tracer() != nullptr) out.setTrace(data_of(trace_.encode()));
  auto upcoming = out.initUpcoming(static_cast<unsigned>(upcoming_.size()));
  for (unsigned i = 0; i < upcoming.size(); ++i) upcoming.set(i, upcoming_[i]);
  for (auto each = steps_.begin();
       auto listed : out.initSteps(static_cast<unsigned>(steps_.size()))) {
    listed.setName(each->name);
    listed.setStatus(each->state);
    listed.setNumber(each->number);
    listed.setSent(each->sent);
    listed.setIsWaiting(each->is_waiting);
    listed.setIsLeaving(each->is_leaving);
    listed.setMayHaveActed(each->may_have_acted);
    listed.setDeadTimers(each->dead_timers);
    listed.setCancelledThrough(each->cancelled_through);
    listed.setHasUndo(each->has_undo);
    listed.setIsFinal(each->is_final);
    listed.setIsGivenUp(each->is_given_up);
    listed.setHasAbandonedChild(each->has_abandoned_child);
    listed.setStartMillis(each->run.start_ms);
    listed.setEndMillis(each->run.end_ms);
    listed.setUndoStartMillis(each->undo.start_ms);
    listed.setUndoEndMillis(each->undo.end_ms);
    ++each;
  }
}

step_runner::started_step* step_runner::owner() {
  const auto found = std::ranges::find(steps_, owner_, &started_step::number);
  return found == steps_.end() || found->is_settled() || !is_unfinished() ? nullptr : &*found;
}

step_runner::started_step& step_runner::last_unsettled() {
  return *std::find_if(steps_.rbegin(), steps_.rend(),
                       [](const auto& each) { return !each.is_settled(); });
}

const step_runner::started_step* step_runner::final_step() const {
  for (const auto& each : steps_)
    if (each.is_final && each.state != status::UNDONE) return &each;
  return nullptr;
}

bool step_runner::is_unknown(const started_step& step) const {
  return !step.is_settled() && !step.is_given_up &&
         lacks_step(entity_, step.name, step.has_undo && phase_ == phase::UNDOING);
}

bool step_runner::is_blocked() const {
  return is_unfinished() && due_ != function::FINISHED &&
         std::ranges::any_of(steps_, [this](const auto& each) { return is_unknown(each); });
}

flow_outcome step_runner::outcome() const {
  if (ended_) return *ended_;
  return {request_,
          failed_step_.empty() ? std::nullopt : std::optional{reason_},
          phase_ == phase::FAILED,
          final_step() != nullptr,
          phase_ == phase::UNDOING,
          false,
          failed_step_.empty() ? "" : error_code_};
}

/// Flows that start in the same millisecond in the partitions 0 and 1 have the same id. A restore
/// may move the first flow into the new partition 1, so the current partition would not tell them
/// apart.
std::string step_runner::id_of_send(const step_tag& tag, std::uint64_t type,
                                    std::string_view send_name) const {
  const auto& name = std::ranges::find(steps_, tag.step, &started_step::number)->name;
  return fmt::format("{}-{:x}-{:x}-{}", first_partition_, id_,
                     key_hash(fmt::format("{}/{}/{}/{}", name, tag.is_undo, type, send_name)),
                     tag.position);
}

// -- The program's calls

void step_runner::start() {
  if (is_unfinished())
    throw rejected{"the steps of this " + entity_.name + " have already started"};
  phase_ = phase::RUNNING;
  id_ = records_.next_serial();
  first_partition_ = records_.records().partition().index;
  has_just_started_ = true;
  steps_.clear();
  reason_.clear();
  error_code_.clear();
  failed_step_.clear();
  owner_ = 0;
  is_cancelled_ = is_interrupted_ = is_late_ = false;
}

std::string step_runner::current() const {
  if (phase_ != phase::RUNNING || steps_.empty() || due_ != function::NONE) return {};
  return shown_step_name(entity_, steps_.back().name);
}

void step_runner::require(std::string_view name) {
  if (current() != name ||
      (!name.empty() && steps_.back().is_leaving && owner_ != steps_.back().number))
    throw rejected{"this " + entity_.name + " is not at the step \"" + std::string{name} + '"'};
  if (!name.empty() && std::exchange(owner_, steps_.back().number) != steps_.back().number)
    is_late_ = false;
}

void step_runner::refuse(const std::string& text) const {
  if (cause_ == cause::request) throw rejected{text};
}

step_runner::started_step* step_runner::join_step() {
  if (owner_ == 0 && !current().empty() && cause_ != cause::request)
    throw std::logic_error{entity_.name +
                           " calls next() or wait() for an answer or a timer that belongs to no "
                           "step; call require_step() first"};
  if (owner_ == 0 && !current().empty() && !steps_.back().is_leaving) owner_ = steps_.back().number;
  if (owner_ == 0) refuse("no step of this " + entity_.name + " is running");
  return is_late_ ? nullptr : owner();
}

void step_runner::next() {
  if (join_step() == nullptr) return;
  verdict_ = verdict::next;
  failure_.reset();
}

void step_runner::retry() {
  if (owner_ == 0) return;
  verdict_ = verdict::retry;
  failure_.reset();
}

void step_runner::wait() {
  auto* step = join_step();
  if (is_late_ && owner() != nullptr) is_interrupted_ = false;
  if (step == nullptr) return;
  if (step->state == status::UNDOING)
    throw std::logic_error{entity_.name + " calls wait() in an undo, which no request can end"};
  step->is_waiting = true;
  step->is_leaving = false;
  if (verdict_ == verdict::none) failure_.reset();
}

void step_runner::fail(std::string reason, std::string code) {
  if (is_late_) {
    if (owner() != nullptr) is_interrupted_ = false;
    return;
  }
  if (owner_ == 0) {
    if (phase_ != phase::RUNNING || steps_.empty() || due_ == function::FINISHED)
      return refuse("no step of this " + entity_.name + " is running");
    if (const auto* last = final_step(); last != nullptr)
      return refuse(
          fmt::format("this {} cannot be cancelled, because its final step \"{}\" has started",
                      entity_.name, shown_step_name(entity_, last->name)));
  }
  verdict_ = owner_ == 0 ? verdict::cancellation : verdict::failure;
  failure_ = {shortened(reason), std::move(code)};
}

// -- Answers and timers

void step_runner::on_input(message::StoredMessage::Reader input) {
  cause_ = !is_answer(input)       ? cause::timer
           : is_for_program(input) ? cause::answer
                                   : cause::end_of_fan_out;
  owner_ = input.getStep();
  auto* step = owner();
  is_late_ = owner_ != 0 &&
             (step == nullptr || step->state == status::DONE || step->state == status::FAILED);
  if (step == nullptr) return;
  if (cause_ != cause::timer) return on_answer(*step, input);
  if (is_replayed(input) && step->dead_timers > 0) --step->dead_timers;
}

void step_runner::on_answer(started_step& step, message::StoredMessage::Reader answer) {
  const bool is_done = answer.getAnswer().isReply();
  const auto child = answer.getChildFlow();
  is_late_ |= answer.getPosition() <= step.cancelled_through;
  if (!is_done && !is_late_) failure_ = {answer.getAnswer().getRejection(), answer.getErrorCode()};
  if (step.state == status::UNDOING) return;
  step.may_have_acted |=
      cause_ == cause::answer && (is_done || answer.getIsAbandoned()) && !child.getIsUndone();
  // An undo may take back a child flow past its final step only if that child has simply succeeded.
  step.is_final |=
      child.getIsFinal() && (!step.has_undo || !is_done || step.state == status::FAILED);
  step.has_abandoned_child |= answer.hasChildFlow() && !is_done && !child.getIsUndone();
  if (step.state != status::FAILED) return;
  is_interrupted_ &= is_done;
  if (!is_interrupted_ || !step.is_final || work_.awaits_answer(step.number, 0)) return;
  // All work has succeeded and cannot be taken back, so the cancellation counts as refused.
  phase_ = phase::RUNNING;
  step.state = status::RUNNING;
  is_late_ = is_cancelled_ = is_interrupted_ = false;
  failed_step_.clear();
  // The step has lost its timeout, and must not wait again.
  if (step.is_waiting) failure_ = {reason_, error_code_};
}

void step_runner::skip_handler(std::string reason, std::string code) {
  if (auto* step = owner(); step != nullptr && step->state == status::UNDOING) {
    step->is_given_up = true;
    failure_.reset();
  } else if (owner_ != 0) {
    fail(std::move(reason), std::move(code));
  }
}

// -- Due functions

void step_runner::run_due(detail::invocation& run) {
  cause_ = cause::due_function;
  const auto due = std::exchange(due_, function::NONE);
  if (due == function::FINISHED) {
    const auto end = end_flow(run);
    if (entity_.finish_steps) entity_.finish_steps(run, end);
    return;
  }
  auto& step = last_unsettled();
  const auto* planned = entity_.find_step(step.name);
  owner_ = step.number;
  if (due == function::UNDO) {
    step.is_given_up = planned == nullptr || !planned->undo;
    return step.is_given_up ? void() : planned->undo(run);
  }
  step.has_undo = planned->undo != nullptr;
  step.is_final = planned->is_final;
  planned->run(run);
}

void step_runner::skip_due(detail::invocation& run, std::string reason, std::string code) {
  cause_ = cause::due_function;
  if (std::exchange(due_, function::NONE) == function::FINISHED) return void(end_flow(run));
  owner_ = last_unsettled().number;
  skip_handler(std::move(reason), std::move(code));
}

ending step_runner::end_flow(detail::invocation& run) {
  ending end;
  if (phase_ == phase::UNDOING)
    end = {shown_step_name(entity_, failed_step_), reason_, is_cancelled_, {}, error_code_};
  for (const auto& each : steps_)
    if (each.state == status::NOT_UNDONE)
      end.not_undone.push_back(shown_step_name(entity_, each.name));
  phase_ = end.done() ? phase::SUCCEEDED : end.abandoned() ? phase::ABANDONED : phase::FAILED;
  if (end.abandoned())
    run.actions->log(
        fmt::format("{} {}: {}", abandoned_flow_text, fmt::join(end.not_undone, ", "), reason_));
  upcoming_.clear();
  ended_ = outcome();
  ended_->has_just_ended = true;
  has_changes_ = true;
  return end;
}

// -- The operator

void step_runner::fail_for_operator(std::string reason, bool abandons) {
  const auto require_abandon = [&](const started_step& step, const char* explanation) {
    if (!abandons)
      throw rejected{fmt::format("the step \"{}\" of this {} {}",
                                 shown_step_name(entity_, step.name), entity_.name, explanation)};
  };
  if (due_ == function::FINISHED)
    throw rejected{"this " + entity_.name +
                   " only waits for its finished(); replay or discard its dead letter"};
  has_changes_ = true;
  bool was_blocked = false;
  for (auto& each : steps_) {
    if (!is_unknown(each)) continue;
    if (each.has_undo)
      require_abandon(each,
                      "has an undo that this version of the program lacks; upgrade again, and the "
                      "flow continues; otherwise --abandon gives up every undo that this version "
                      "lacks, and if a final step has started, even in a child flow that has "
                      "succeeded, it can also give up that step and ALL earlier ones");
    each.is_given_up = was_blocked = true;
  }
  auto& step = last_unsettled();
  if (phase_ == phase::RUNNING) {
    if (final_step() != nullptr)
      require_abandon(*final_step(),
                      "is final, and has started; --abandon ends the flow without undoing that "
                      "step or any earlier one");
    failure_ = step_failure{shortened(reason)};
    is_cancelled_ = true;
    fail_step(step.sent);
  } else if (was_blocked) {
    // The flow can continue now.
  } else if (step.state == status::UNDOING) {
    require_abandon(step,
                    "is already being undone; --abandon ends the flow without undoing that step");
    cancel_work(step, step.sent);
    step.state = status::NOT_UNDONE;
    due_ = function::NONE;
  } else {
    cancel_work(step, step.sent);
    if (abandons) {  // The missing answer could come from a child flow in its final step.
      step.state = status::NOT_UNDONE;
      step.is_final = true;
    }
  }
  if (abandons || was_blocked) is_interrupted_ = false;
}

// -- Advancing

void step_runner::advance() {
  auto* step = owner();
  const auto earlier = step != nullptr ? step->sent : steps_.empty() ? 0 : steps_.back().sent;
  claim_work(step);
  has_changes_ |= step != nullptr;
  if (verdict_ == verdict::cancellation) {
    is_cancelled_ = true;
    fail_step(earlier);
  } else if (step != nullptr && !is_late_) {
    conclude(*step, earlier);
  } else if (step != nullptr && (step->sent > earlier || cause_ == cause::end_of_fan_out)) {
    work_.cancel_requests_of(step->number,
                             step->state == status::RUNNING ? step->cancelled_through : step->sent);
  }
  if (due_ != function::NONE || is_blocked()) return;
  if (phase_ == phase::UNDOING) choose_undo();
  if (phase_ == phase::RUNNING && (steps_.empty() || steps_.back().state == status::DONE))
    choose_step();
}

void step_runner::claim_work(started_step* step) {
  bool has_work = false;
  work_.claim([&](bool is_timer) -> std::optional<step_tag> {
    has_work = true;
    if (is_late_ && (is_timer || verdict_ == verdict::retry)) {
      is_interrupted_ &= step == nullptr;
      return std::nullopt;
    }
    if (step == nullptr) return step_tag{};
    return step_tag{step->number, is_timer ? 0 : ++step->sent, step->state == status::UNDOING};
  });
  if (verdict_ == verdict::retry && !has_work && !is_late_)
    throw std::logic_error{entity_.name +
                           " calls retry(), but neither sends again nor sets a timer"};
}

void step_runner::conclude(started_step& step, std::uint32_t earlier) {
  const bool is_undo = step.state == status::UNDOING;
  if (failure_ && is_undo)
    throw rejected{"the undo of a step has failed, and the flow waits: " + failure_->reason};
  if (failure_) return fail_step(earlier);
  // An undo cancels nothing, because any of its messages or timers could carry the refund.
  if (verdict_ == verdict::next && !is_undo) {
    cancel_work(step, earlier);
    step.is_waiting = false;
    step.is_leaving = true;
    step.dead_timers = 0;
  }
  if (step.is_waiting || step.dead_timers > 0 ||
      work_.awaits_answer(step.number, step.cancelled_through) || work_.has_timer(step.number))
    return;
  step.may_have_acted |= step.sent == 0;
  step.state = !is_undo ? status::DONE : step.is_given_up ? status::NOT_UNDONE : status::UNDONE;
}

void step_runner::fail_step(std::uint32_t earlier) {
  auto& step = steps_.back();
  // Without a message, no answer tells that the step has done nothing.
  const bool has_run = std::exchange(due_, function::NONE) == function::NONE;
  step.may_have_acted |=
      earlier == 0 && has_run && (cause_ != cause::due_function || work_.has_changed_data());
  is_interrupted_ = is_cancelled_ || cause_ == cause::timer;
  step.is_waiting |= owner_ != 0 || step.dead_timers > 0 || work_.has_timer(step.number);
  step.state = status::FAILED;
  cancel_work(step, earlier);
  phase_ = phase::UNDOING;
  failed_step_ = step.name;
  error_code_ = failure_->code;
  reason_ = std::exchange(failure_, std::nullopt)->reason;
  since_ms_ = records_.records().now_ms();
  has_changes_ = true;
}

/// The messages of the running code still leave, but a failed step holds no request open.
void step_runner::cancel_work(started_step& step, std::uint32_t earlier) {
  step.cancelled_through = earlier;
  work_.cancel_timers_of(step.number);
  work_.cancel_effects_of(step.number, earlier);
  work_.cancel_requests_of(step.number, step.state == status::RUNNING ? earlier : step.sent);
}

/// A release may have changed the plan. A step that it has inserted before the flow's position is
/// skipped, whereas a step that it has moved there is still upcoming, and runs.
void step_runner::choose_step() {
  if (steps_.empty()) request_ = work_.served_request();
  const auto before = std::exchange(upcoming_, {});
  bool is_ahead = steps_.empty();
  for (const auto& each : entity_.steps) {
    if (std::ranges::count(steps_, each.stored_name, &started_step::name) == 0 &&
        (is_ahead || std::ranges::count(before, each.stored_name) > 0))
      upcoming_.push_back(each.stored_name);
    is_ahead = is_ahead || each.stored_name == steps_.back().name;
  }
  make_due(upcoming_.empty() ? function::FINISHED : function::STEP);
  if (upcoming_.empty()) return;
  steps_.push_back({.name = upcoming_.front(), .number = due_number_, .run = {since_ms_}});
  upcoming_.erase(upcoming_.begin());
}

void step_runner::choose_undo() {
  bool is_before_final = false;
  for (auto step = steps_.rbegin(); step != steps_.rend(); ++step) {
    if (step->state == status::UNDOING) return;
    if (!step->is_settled()) {
      const bool is_pending = work_.awaits_answer(step->number, 0);
      if (is_pending && !is_before_final) return;
      const auto* planned = entity_.find_step(step->name);
      const bool can_undo = planned != nullptr && planned->undo;
      const bool has_acted = step->may_have_acted || is_pending;
      has_changes_ = true;
      if (has_acted && can_undo && !step->is_final && !is_before_final) {
        make_due(function::UNDO);
        *step = {.name = step->name,
                 .state = status::UNDOING,
                 .number = due_number_,
                 .may_have_acted = true,
                 .has_undo = true,
                 .run = step->run,
                 .undo = {since_ms_}};
        return;
      }
      step->state =
          has_acted && (can_undo || step->has_undo || step->is_final || step->has_abandoned_child)
              ? status::NOT_UNDONE
              : status::UNDONE;
    }
    is_before_final |= step->is_final && step->state == status::NOT_UNDONE;
  }
  make_due(function::FINISHED);
}

/// A failed step has not ended while it awaits answers, because they can still make it succeed.
void step_runner::record_times(std::string_view key, const trace_context& starter) {
  if (has_just_started_) trace_ = starter;
  for (auto& step : steps_) {
    const auto end = [&](period& time, bool is_undo, bool is_done) {
      if (time.start_ms == 0 || time.end_ms != 0) return;
      time.end_ms = records_.records().now_ms();
      report_ended_work(records_,
                        {is_undo ? ended_work::kind::undo : ended_work::kind::step, entity_.name,
                         shown_step_name(entity_, step.name), is_done ? "done" : "failed",
                         time.start_ms, time.end_ms},
                        key, trace_of_step(trace_, id_, step.name, is_undo), trace_);
    };
    if (step.state != status::RUNNING && step.state != status::FAILED)
      end(step.run, /*is_undo=*/false, step.state == status::DONE);
    if (step.is_settled()) end(step.undo, /*is_undo=*/true, step.state == status::UNDONE);
  }
}

void step_runner::make_due(function next_function) {
  due_ = next_function;
  due_number_ = records_.next_serial();
  since_ms_ = records_.records().now_ms();
  has_changes_ = true;
}

}  // namespace understudy::entities
