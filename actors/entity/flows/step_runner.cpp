// The runner lives for one transaction, in which one piece of the program, the *running code*,
// executes: a handler, a step's function, an undo, or finished(). on_input() or run_due() binds
// that code to its step. The code's calls of next(), retry() and fail() only record what it asks
// for, and advance() applies that afterwards.
//
// A step *may have acted* unless its answers prove that it has changed nothing. Only then does it
// need its undo. A *final* step cannot be undone, such as shipping. Once it has acted, the steps
// before it stay in effect too.
//
// Revival. Suppose that a timeout fails the final step "ship", and that its late answer reports
// that the parcel has left. Shipping cannot be undone, so the flow had better continue: it
// *revives* the step. The stored flag `is_interrupted_` means that the failed step may still be
// revived.
// - fail_step() sets it if the failure came from a cancellation or a timer, and not from an answer
//   or from the step's function.
// - forbid_revival() clears it at the first sign that the step has not succeeded: a rejected
//   answer, or late code that calls fail() or wait(), retries, or sets a timer. An operator who
//   gives up a step has the same effect.
// - revive() uses it up, and start() resets it for the next flow.
#include "actors/entity/flows/step_runner.hpp"

#include <understudy/steps.hpp>

#include "actors/entity/work/stored_work.hpp"
#include "actors/entity/work/work_spans.hpp"
#include "runtime/core/records/key_hash.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace understudy::entities {

namespace {

/// No step has this number.
constexpr std::uint64_t no_step = 0;
/// The position in the step_tag of a timer. Only sends are numbered.
constexpr std::uint32_t position_of_timer = 0;

}  // namespace

// -- Answers and timers

void step_runner::on_input(message::StoredMessage::Reader input) {
  if (is_time_limit(input))
    cause_ = cause::time_limit;
  else if (!is_answer(input))
    cause_ = cause::timer;
  else if (is_for_program(input))
    cause_ = cause::answer;
  else
    cause_ = cause::end_of_fan_out;

  // The input is late if its step has ended meanwhile. Its handler then cannot move the flow.
  bind_to(input.getStep());
  auto* step = owner();
  const bool has_step_ended = step == nullptr || step->has_ended();
  if (binding_ == binding::in_step && has_step_ended) binding_ = binding::late;
  if (step == nullptr) return;

  if (cause_ == cause::time_limit)
    fail("the step has not ended within its time limit", "time_limit");
  else if (cause_ != cause::timer)
    on_answer(*step, input);
  else if (is_replayed(input) && step->dead_timers > 0)
    --step->dead_timers;  // See count_dead_timer().
}

/// Records what `answer` tells about `step`, before the answer's handler runs.
void step_runner::on_answer(flow_step& step, message::StoredMessage::Reader answer) {
  const bool is_done = answer.getAnswer().isReply();
  const auto child = answer.getChildFlow();

  // A rejection proposes to fail the step, unless the step has cancelled that send. The handler can
  // still withdraw the failure, with next(), retry() or wait().
  if (answer.getPosition() <= step.cancelled_through) binding_ = binding::late;
  if (!is_done && !is_late()) failure_ = {answer.getAnswer().getRejection(), answer.getErrorCode()};
  if (step.state == status::UNDOING) return;

  // Learn whether the step needs its undo. An abandoned send may have acted, and a child flow that
  // has undone itself has not.
  const bool may_have_succeeded = is_done || answer.getIsAbandoned();
  step.may_have_acted |= cause_ == cause::answer && may_have_succeeded && !child.getIsUndone();

  // The answer may come from a child flow that has passed its own final step. This step then
  // becomes final too. The exception is a child that has succeeded for a step that has an undo and
  // has not failed: that undo was written to take back a successful child.
  step.is_final |=
      child.getIsFinal() && (!step.has_undo || !is_done || step.state == status::FAILED);
  step.has_abandoned_child |= answer.hasChildFlow() && !is_done && !child.getIsUndone();

  // An interrupted step is revived if it is final, and all its answers have arrived as successes.
  if (step.state != status::FAILED) return;
  if (!is_done) forbid_revival();
  if (is_interrupted_ && step.is_final && !work_.awaits_answer(step.number, /*after=*/0))
    revive(step);
}

/// Takes back the failure of `step`. The answer that is being handled is then no longer late.
void step_runner::revive(flow_step& step) {
  phase_ = phase::RUNNING;
  step.revive();
  bind_to(step.number);
  is_cancelled_ = false;
  is_interrupted_ = false;
  failed_step_.clear();

  // A step that also waited for a request or a timer cannot go on waiting, because its timeout was
  // cancelled. It fails again, unless the answer's handler withdraws the failure.
  if (step.is_waiting) failure_ = {reason_, error_code_};
}

void step_runner::skip_handler(std::string reason, std::string code) {
  if (auto* step = owner(); step != nullptr && step->state == status::UNDOING) {
    step->is_given_up = true;
    failure_.reset();
  } else if (binding_ != binding::outside) {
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

  // The sends and timers of the function belong to its step.
  auto& step = last_unsettled();
  const auto* planned = entity_.find_step(step.name);
  bind_to(step.number);
  if (due == function::UNDO) {
    step.is_given_up = planned == nullptr || !planned->undo;
    if (!step.is_given_up) planned->undo(run);
    return;
  }

  // Store whether the step has an undo, and whether it is final. If a later version of the program
  // lacks the undo, the flow then waits for an upgrade, instead of skipping the undo silently.
  step.has_undo = planned->undo != nullptr;
  step.is_final = planned->is_final;
  if (planned->time_limit_ms != 0)
    work_.set_time_limit(step.number, run.now_ms + planned->time_limit_ms);
  planned->run(run);
}

void step_runner::skip_due(detail::invocation& run, std::string reason, std::string code) {
  cause_ = cause::due_function;
  const auto due = std::exchange(due_, function::NONE);
  if (due == function::FINISHED) {
    end_flow(run);
    return;
  }
  bind_to(last_unsettled().number);
  skip_handler(std::move(reason), std::move(code));
}

/// Moves the flow to its last phase, and returns the argument for finished().
ending step_runner::end_flow(detail::invocation& run) {
  ending end;
  if (phase_ == phase::UNDOING)
    end = {shown_step_name(entity_, failed_step_), reason_, is_cancelled_, /*not_undone=*/{},
           error_code_};
  for (const auto& each : steps_)
    if (each.state == status::NOT_UNDONE)
      end.not_undone.push_back(shown_step_name(entity_, each.name));

  if (end.done())
    phase_ = phase::SUCCEEDED;
  else if (end.abandoned())
    phase_ = phase::ABANDONED;
  else
    phase_ = phase::FAILED;
  if (end.abandoned())
    run.actions->log(
        fmt::format("{} {}: {}", abandoned_flow_text, fmt::join(end.not_undone, ", "), reason_));

  // Keep the outcome, because finished() may start the next flow in the same transaction.
  upcoming_.clear();
  ended_ = outcome();
  ended_->has_just_ended = true;
  has_changes_ = true;
  return end;
}

// -- The program's calls

void step_runner::start() {
  if (is_unfinished())
    throw rejected{"the steps of this " + entity_.name + " have already started"};
  phase_ = phase::RUNNING;
  id_ = records_.next_serial();
  nonce_ = records_.environment().draw_nonce();
  first_partition_ = records_.records().partition().index;
  has_just_started_ = true;

  // Forget the entity's previous flow. advance() chooses the first step.
  steps_.clear();
  reason_.clear();
  error_code_.clear();
  failed_step_.clear();
  bind_to(no_step);
  is_cancelled_ = false;
  is_interrupted_ = false;
}

std::string step_runner::current() const {
  // No step is running while its function is only due.
  if (phase_ != phase::RUNNING || steps_.empty() || due_ != function::NONE) return {};
  return shown_step_name(entity_, steps_.back().name);
}

void step_runner::require(std::string_view name) {
  const auto refusal = [&] {
    return rejected{"this " + entity_.name + " is not at the step \"" + std::string{name} + '"'};
  };
  if (current() != name) throw refusal();
  if (name.empty()) return;

  // The running code joins the step, unless next() has already asked the step to end.
  const auto& step = steps_.back();
  if (owner_ == step.number) return;
  if (step.is_leaving) throw refusal();
  bind_to(step.number);
}

void step_runner::refuse(const std::string& text) const {
  if (cause_ == cause::request) throw rejected{text};
}

flow_step* step_runner::join_step() {
  if (binding_ == binding::outside && !current().empty()) {
    // An answer or a timer from outside the steps could arrive at any step, and end the wrong one.
    if (cause_ != cause::request)
      throw std::logic_error{entity_.name +
                             " calls next() or wait() for an answer or a timer that belongs to no "
                             "step; call require_step() first"};

    // A request acts on the running step.
    if (const auto& step = steps_.back(); !step.is_leaving) {
      check_meant_for(step);
      bind_to(step.number);
    }
  }
  if (binding_ == binding::outside) refuse("no step of this " + entity_.name + " is running");
  return is_late() ? nullptr : owner();
}

/// Suppose that a manager clicks "approve" twice. The first click ends the step "approve". The
/// second must end neither the charge that follows, nor a later step that waits for a director.
void step_runner::check_meant_for(const flow_step& step) {
  const auto refusal = [&](const flow_step& named, const char* cause) {
    return rejected{fmt::format(
        "the step \"{}\" of this {} {}; a handler that is meant for the running step must name it "
        "with require_step()",
        shown_step_name(entity_, named.name), entity_.name, cause)};
  };
  const auto type = work_.handled_type();
  const auto ended = std::ranges::find(steps_, type, &flow_step::ended_by);
  if (type != 0 && ended != steps_.end())
    throw refusal(*ended, "has already been ended by such a request");
  // The timer of a follow-up, such as the pause before a retry, waits for no request either.
  if (step.is_waiting) return;
  if (step.has_follow_up || work_.awaits_answer(step.number, step.cancelled_through))
    throw refusal(step, "waits for its own work, and not for a request");
}

void step_runner::next() {
  auto* const step = join_step();
  if (step == nullptr) return;
  if (cause_ == cause::request) step->ended_by = work_.handled_type();
  intent_ = intent::next;
  failure_.reset();
}

void step_runner::retry() {
  if (binding_ == binding::outside) return;
  intent_ = intent::retry;
  failure_.reset();
}

void step_runner::wait() {
  auto* step = join_step();
  // The handler of a late answer asks to keep waiting, so that answer has not completed the step.
  if (is_late() && owner() != nullptr) forbid_revival();
  if (step == nullptr) return;
  if (step->state == status::UNDOING)
    throw std::logic_error{entity_.name + " calls wait() in an undo, which no request can end"};

  // A rejected answer has proposed a failure in on_answer(). Waiting withdraws it, unless the code
  // has called fail() itself.
  step->is_waiting = true;
  step->is_leaving = false;
  step->ended_by = 0;
  if (intent_ == intent::none) failure_.reset();
}

void step_runner::fail(std::string reason, std::string code) {
  // Late code cannot fail the step, which no longer depends on this input. But the handler has
  // judged the input to be a failure, so a step that has already failed must stay so.
  if (is_late()) {
    if (owner() != nullptr) forbid_revival();
    return;
  }

  // Code outside any step cancels the whole flow, which is possible only before its final step.
  if (binding_ == binding::outside) {
    if (phase_ != phase::RUNNING || steps_.empty() || due_ == function::FINISHED)
      return refuse("no step of this " + entity_.name + " is running");
    if (const auto* last = final_step(); last != nullptr)
      return refuse(
          fmt::format("this {} cannot be cancelled, because its final step \"{}\" has started",
                      entity_.name, shown_step_name(entity_, last->name)));
  }
  intent_ = binding_ == binding::outside ? intent::cancellation : intent::failure;
  failure_ = {shortened(reason), std::move(code)};
}

// -- Advancing

void step_runner::advance() {
  auto* step = owner();

  // `earlier` is the position of the step's last send before this transaction. If the step ends
  // now, it cancels the sends up to there, while those of the running code still leave.
  std::uint32_t earlier = 0;
  if (step != nullptr)
    earlier = step->sent;
  else if (!steps_.empty())
    earlier = steps_.back().sent;
  claim_work(step);
  has_changes_ |= step != nullptr;

  // Apply the intent of the running code.
  if (intent_ == intent::cancellation) {
    is_cancelled_ = true;
    fail_step(earlier);
  } else if (step != nullptr && !is_late()) {
    conclude(*step, earlier);
  } else if (step != nullptr && (step->sent > earlier || cause_ == cause::end_of_fan_out)) {
    // The step has already cancelled its sends, but late code or a fan-out has added new ones
    // since. Cancel again.
    work_.cancel_requests_of(step->number,
                             step->state == status::RUNNING ? step->cancelled_through : step->sent);
  }

  // Choose the next function, unless one is due already, or this version lacks a step.
  if (due_ != function::NONE || is_blocked()) return;
  if (phase_ == phase::UNDOING) choose_undo();
  const bool is_between_steps = steps_.empty() || steps_.back().state == status::DONE;
  if (phase_ == phase::RUNNING && is_between_steps) choose_step();
}

/// Marks the sends and timers of the running code as the work of `step`, which may be null.
void step_runner::claim_work(flow_step* step) {
  bool has_work = false;
  work_.claim([&](bool is_timer) -> std::optional<step_tag> {
    has_work = true;

    // Late code must not prolong its step, so its timers and its retries are dropped. Asking for
    // them also shows that the step has not succeeded, so it must not be revived.
    if (is_late() && (is_timer || intent_ == intent::retry)) {
      if (step != nullptr) forbid_revival();
      return std::nullopt;
    }
    if (step == nullptr) return step_tag{};
    step->has_follow_up |= cause_ == cause::answer;

    // Sends are numbered, so that the step can cancel those up to a position.
    if (!is_timer) ++step->sent;
    return step_tag{step->number, is_timer ? position_of_timer : step->sent,
                    step->state == status::UNDOING};
  });
  if (intent_ == intent::retry && !has_work && !is_late())
    throw std::logic_error{entity_.name +
                           " calls retry(), but neither sends again nor sets a timer"};
}

/// Ends the step or undo `step`, if it has failed or has nothing left to wait for.
void step_runner::conclude(flow_step& step, std::uint32_t earlier) {
  const bool is_undo = step.state == status::UNDOING;
  if (failure_ && is_undo)
    throw rejected{"the undo of a step has failed, and the flow waits: " + failure_->reason};
  if (failure_) return fail_step(earlier);

  // next() drops what the step still waits for. An undo cancels nothing, because any of its
  // messages or timers could carry the refund.
  if (intent_ == intent::next && !is_undo) {
    cancel_work(step, earlier);
    step.is_waiting = false;
    step.is_leaving = true;
    step.dead_timers = 0;
  }

  // The step stays running while it waits for a request, an operator, an answer or a timer.
  if (step.is_waiting || step.dead_timers > 0) return;
  if (work_.awaits_answer(step.number, step.cancelled_through)) return;
  if (work_.has_timer(step.number)) return;

  // A step without sends has acted through its own function.
  step.may_have_acted |= step.sent == 0;
  step.complete();
  work_.cancel_time_limit();
}

/// Fails the flow's last step with `failure_`, and turns the flow to undoing.
void step_runner::fail_step(std::uint32_t earlier) {
  auto& step = steps_.back();

  // Decide whether the step needs its undo. If it has sent something, the answers will tell. A step
  // without sends counts as having acted, with two exceptions: its function has not run yet, or
  // that function has itself failed the step without changing any data.
  const bool has_run = due_ == function::NONE;
  due_ = function::NONE;
  step.may_have_acted |=
      earlier == 0 && has_run && (cause_ != cause::due_function || work_.has_changed_data());

  // A cancellation or a timer says nothing about the step's own work, which may yet succeed.
  is_interrupted_ = is_cancelled_ || cause_ == cause::timer || cause_ == cause::time_limit;
  // Remember whether the step needed more than its answers, for the case that it is revived.
  const bool is_by_own_code = binding_ != binding::outside && cause_ != cause::time_limit;
  step.is_waiting |= is_by_own_code || step.dead_timers > 0 || work_.has_timer(step.number);
  step.fail();
  work_.cancel_time_limit();
  cancel_work(step, earlier);

  phase_ = phase::UNDOING;
  failed_step_ = step.name;
  error_code_ = failure_->code;
  reason_ = std::move(failure_->reason);
  failure_.reset();
  since_ms_ = records_.records().now_ms();
  has_changes_ = true;
}

/// Cancels the timers of `step`, and its sends up to the position `earlier`. The sends of the
/// running code still leave. If the step has failed, however, the requests among them are cancelled
/// as well, so that the undo does not wait for them.
void step_runner::cancel_work(flow_step& step, std::uint32_t earlier) {
  step.cancelled_through = earlier;
  work_.cancel_timers_of(step.number);
  work_.cancel_effects_of(step.number, earlier);
  work_.cancel_requests_of(step.number, step.state == status::RUNNING ? earlier : step.sent);
}

/// Makes the next step due, or finished() if no step is left.
void step_runner::choose_step() {
  if (steps_.empty()) request_ = work_.served_request();

  // An upgrade may have changed the list of steps since the flow began. The flow will run each step
  // that it has not started, and that either comes after its last step, or was upcoming before the
  // upgrade. So a new step before the flow's position is skipped, whereas a step that has only been
  // moved there still runs.
  const auto before = std::exchange(upcoming_, {});
  bool is_ahead = steps_.empty();
  for (const auto& each : entity_.steps) {
    const bool has_started = std::ranges::count(steps_, each.stored_name, &flow_step::name) > 0;
    const bool was_upcoming = std::ranges::count(before, each.stored_name) > 0;
    if (!has_started && (is_ahead || was_upcoming)) upcoming_.push_back(each.stored_name);
    is_ahead = is_ahead || each.stored_name == steps_.back().name;
  }

  make_due(upcoming_.empty() ? function::FINISHED : function::STEP);
  if (upcoming_.empty()) return;
  steps_.push_back(
      {.name = upcoming_.front(), .number = due_number_, .run = {.start_ms = since_ms_}});
  upcoming_.erase(upcoming_.begin());
}

/// Goes back through the steps, and makes the next undo due, or finished() if none is left.
void step_runner::choose_undo() {
  // Once a final step stays in effect, so do all steps before it.
  bool is_before_final = false;
  for (auto step = steps_.rbegin(); step != steps_.rend(); ++step) {
    // The undos run one at a time.
    if (step->state == status::UNDOING) return;
    if (!step->is_settled()) {
      // Only the missing answers can tell whether the step has acted.
      const bool is_pending = work_.awaits_answer(step->number, /*after=*/0);
      if (is_pending && !is_before_final) return;

      const auto* planned = entity_.find_step(step->name);
      const bool can_undo = planned != nullptr && planned->undo;
      const bool has_acted = step->may_have_acted || is_pending;
      has_changes_ = true;
      const bool may_undo = can_undo && !step->is_final && !is_before_final;
      if (has_acted && may_undo) {
        make_due(function::UNDO);
        step->begin_undo(due_number_, since_ms_);
        return;
      }

      // The step gets no undo. It counts as NOT_UNDONE, which abandons the flow, if it may have
      // acted and has left something that would need undoing. Otherwise it is simply UNDONE.
      const bool needs_undo =
          can_undo || step->has_undo || step->is_final || step->has_abandoned_child;
      step->settle(/*is_undone=*/!has_acted || !needs_undo);
    }
    is_before_final |= step->is_final && step->state == status::NOT_UNDONE;
  }
  make_due(function::FINISHED);
}

/// A FAILED step does not count as ended yet, because its late answers can still revive it.
void step_runner::record_times(std::string_view key, const trace_context& starter) {
  if (has_just_started_) trace_ = starter;
  for (auto& step : steps_) {
    const auto end = [&](flow_step::period& time, bool is_undo, bool is_done) {
      if (time.start_ms == 0 || time.end_ms != 0) return;
      time.end_ms = records_.records().now_ms();
      report_ended_work(records_,
                        {.what = is_undo ? ended_work::kind::undo : ended_work::kind::step,
                         .entity = entity_.name,
                         .name = shown_step_name(entity_, step.name),
                         .outcome = is_done ? "done" : "failed",
                         .start_ms = time.start_ms,
                         .end_ms = time.end_ms},
                        key, trace_of_step(trace_, id_, step.name, is_undo), trace_);
    };
    if (step.state != status::RUNNING && step.state != status::FAILED)
      end(step.run, /*is_undo=*/false, step.state == status::DONE);
    if (step.is_settled()) end(step.undo, /*is_undo=*/true, step.state == status::UNDONE);
  }
}

/// Asks handler_runner to run `next_function` in a later transaction.
void step_runner::make_due(function next_function) {
  due_ = next_function;
  due_number_ = records_.next_serial();
  since_ms_ = records_.records().now_ms();
  has_changes_ = true;
}

// -- The operator

/// What the operator's command does depends on where the flow is stuck:
/// - It is running: its step fails, and the undos begin.
/// - It is undoing, but was blocked by steps that this version lacks: these are given up.
/// - It waits for an undo: that undo is given up.
/// - It waits for the answers of a failed step: the sends are cancelled again.
/// Whatever leaves a step without its undo needs `abandons`.
void step_runner::fail_for_operator(std::string reason, bool abandons) {
  const auto require_abandon = [&](const flow_step& step, const char* explanation) {
    if (!abandons)
      throw rejected{fmt::format("the step \"{}\" of this {} {}",
                                 shown_step_name(entity_, step.name), entity_.name, explanation)};
  };
  if (due_ == function::FINISHED)
    throw rejected{"this " + entity_.name +
                   " only waits for its finished(); replay or discard its dead letter"};
  has_changes_ = true;

  // Give up the steps that this version lacks. Losing an undo needs the operator's consent.
  bool was_blocked = false;
  for (auto& each : steps_) {
    if (!is_unknown(each)) continue;
    if (each.has_undo)
      require_abandon(each,
                      "has an undo that this version of the program lacks; upgrade again, and the "
                      "flow continues; otherwise --abandon gives up every undo that this version "
                      "lacks, and if a final step has started, even in a child flow that has "
                      "succeeded, it can also give up that step and ALL earlier ones");
    each.is_given_up = true;
    was_blocked = true;
  }

  auto& step = last_unsettled();
  if (phase_ == phase::RUNNING) {
    // The flow is running, so fail its step as a cancellation would.
    if (final_step() != nullptr)
      require_abandon(*final_step(),
                      "is final, and has started; --abandon ends the flow without undoing that "
                      "step or any earlier one");
    failure_ = step_failure{shortened(reason)};
    is_cancelled_ = true;
    fail_step(step.sent);
  } else if (was_blocked) {
    // Giving up the unknown steps was all that the flow needed.
  } else if (step.state == status::UNDOING) {
    // The flow waits for an undo, which the operator gives up.
    require_abandon(step,
                    "is already being undone; --abandon ends the flow without undoing that step");
    cancel_work(step, step.sent);
    step.settle(/*is_undone=*/false);
    due_ = function::NONE;
  } else {
    // The flow waits for the answers of a failed step, before it can start the undo.
    cancel_work(step, step.sent);
    if (abandons) {  // The missing answer could come from a child flow in its final step.
      step.settle(/*is_undone=*/false);
      step.is_final = true;
    }
  }
  // A step that the operator has given up must not be revived by a late answer.
  if (abandons || was_blocked) forbid_revival();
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

void step_runner::bind_to(std::uint64_t number) {
  owner_ = number;
  binding_ = number == no_step ? binding::outside : binding::in_step;
}

// -- Queries

/// Returns the step to which the running code belongs, or null if the flow is done with that step.
flow_step* step_runner::owner() {
  const auto found = std::ranges::find(steps_, owner_, &flow_step::number);
  if (found == steps_.end() || found->is_settled() || !is_unfinished()) return nullptr;
  return &*found;
}

/// Returns the step that is running, or whose undo is next. There must be one.
flow_step& step_runner::last_unsettled() {
  return *std::find_if(steps_.rbegin(), steps_.rend(),
                       [](const auto& each) { return !each.is_settled(); });
}

const flow_step* step_runner::final_step() const {
  for (const auto& each : steps_)
    if (each.is_final && each.state != status::UNDONE) return &each;
  return nullptr;
}

/// Returns true if the flow may still need `step` or its undo, which this version lacks.
bool step_runner::is_unknown(const flow_step& step) const {
  return !step.is_settled() && !step.is_given_up &&
         lacks_step(entity_, step.name, step.has_undo && phase_ == phase::UNDOING);
}

bool step_runner::is_blocked() const {
  return is_unfinished() && due_ != function::FINISHED &&
         std::ranges::any_of(steps_, [this](const auto& each) { return is_unknown(each); });
}

flow_outcome step_runner::outcome() const {
  if (ended_) return *ended_;
  const bool has_failed = !failed_step_.empty();
  return {.request = request_,
          .failure = has_failed ? std::optional{reason_} : std::nullopt,
          .is_undone = phase_ == phase::FAILED,
          .is_final = final_step() != nullptr,
          .is_undoing = phase_ == phase::UNDOING,
          .error_code = has_failed ? error_code_ : ""};
}

/// The id names the partition in which the flow has started, and not the current one. Flows that
/// start in the same millisecond in the partitions 0 and 1 have the same `id_`. A restore may move
/// the first of them into the new partition 1, where the two would collide. The nonce keeps the
/// flows of two clusters apart.
std::string step_runner::id_of_send(const step_tag& tag, std::uint64_t type,
                                    std::string_view send_name) const {
  const auto& name = std::ranges::find(steps_, tag.step, &flow_step::number)->name;
  const auto send = key_hash(fmt::format("{}/{}/{}/{}", name, tag.is_undo, type, send_name));
  return with_nonce(fmt::format("{}-{:x}-{:x}-{}", first_partition_, id_, send, tag.position),
                    nonce_);
}

void step_runner::check_invariants() const {
  ensure(is_unfinished() || due_ == function::NONE, entity_.name);
  ensure(due_ != function::STEP || phase_ == phase::RUNNING, entity_.name);
  ensure(due_ != function::UNDO || phase_ == phase::UNDOING, entity_.name);
  ensure(std::ranges::count(steps_, status::UNDOING, &flow_step::state) <= 1, entity_.name);
  for (const auto& each : steps_) {
    ensure(each.cancelled_through <= each.sent, each.name);
    const bool is_last = &each == &steps_.back();
    if (phase_ == phase::RUNNING)
      ensure(each.state == status::DONE || (is_last && each.state == status::RUNNING), each.name);
    else if (phase_ == phase::UNDOING)
      ensure(each.state != status::RUNNING, each.name);
    else
      ensure(phase_ == phase::SUCCEEDED ? each.state == status::DONE : each.is_settled(),
             each.name);
  }
}

// -- Loading and storing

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
      nonce_(stored.getNonce()),
      first_partition_(stored.getFirstPartition()),
      since_ms_(stored.getSinceMillis()),
      request_(stored.getRequest()),
      is_cancelled_(stored.getIsCancelled()),
      is_interrupted_(stored.getIsInterrupted()),
      trace_(trace_context::decode(text_of(stored.getTrace()))) {
  for (const auto each : stored.getSteps())
    steps_.push_back({.name = each.getName(),
                      .state = each.getStatus(),
                      .number = each.getNumber(),
                      .sent = each.getSent(),
                      .is_waiting = each.getIsWaiting(),
                      .is_leaving = each.getIsLeaving(),
                      .may_have_acted = each.getMayHaveActed(),
                      .dead_timers = each.getDeadTimers(),
                      .cancelled_through = each.getCancelledThrough(),
                      .has_undo = each.getHasUndo(),
                      .is_final = each.getIsFinal(),
                      .is_given_up = each.getIsGivenUp(),
                      .has_abandoned_child = each.getHasAbandonedChild(),
                      .run = {each.getStartMillis(), each.getEndMillis()},
                      .undo = {each.getUndoStartMillis(), each.getUndoEndMillis()},
                      .ended_by = each.getEndedBy(),
                      .has_follow_up = each.getHasFollowUp()});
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
  out.setNonce(nonce_);
  out.setFirstPartition(first_partition_);
  out.setSinceMillis(since_ms_);
  out.setRequest(request_);
  out.setIsCancelled(is_cancelled_);
  out.setIsInterrupted(is_interrupted_);
  if (trace_ && records_.environment().tracer() != nullptr) out.setTrace(data_of(trace_.encode()));
  auto upcoming = out.initUpcoming(static_cast<unsigned>(upcoming_.size()));
  for (unsigned i = 0; i < upcoming.size(); ++i) upcoming.set(i, upcoming_[i]);

  auto each = steps_.begin();
  for (auto listed : out.initSteps(static_cast<unsigned>(steps_.size()))) {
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
    listed.setEndedBy(each->ended_by);
    listed.setHasFollowUp(each->has_follow_up);
    ++each;
  }
}

}  // namespace understudy::entities
