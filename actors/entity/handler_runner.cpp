// The *functions* of a flow are the program's code for each step, for each undo, and finished(). A
// transaction never calls one directly. It only marks the next function as *due*, under a new *due
// number*, and 0 means that none is due.
//
// handle() runs a handler, and then run_series() runs one due function after the other, until the
// flow waits for something.
//
// A dead letter tells the operator of an abandoned flow. A *child* is a flow that a step of its
// *parent* has started by a request.
#include "actors/entity/handler_runner.hpp"

#include "actors/entity/operations/procedures.hpp"
#include "actors/entity/speculation.hpp"
#include "actors/entity/work/stored_work.hpp"
#include "actors/entity/work/work_spans.hpp"
#include "runtime/core/calls/outcome.hpp"
#include "runtime/core/records/key_hash.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace understudy::entities {

namespace {

/// Returns a text for the operator if the function `due_number` ends `flow` as abandoned. Otherwise
/// returns an empty string. The text names the steps, because finished() may erase the flow.
std::string describe_abandonment(outbox& records, const entity_run& entity,
                                 message::Flow::Reader flow, std::uint64_t due_number) {
  if (flow.getDueNumber() != due_number || flow.getDue() != message::Flow::Function::FINISHED)
    return {};
  std::vector<std::string> names;
  for (const auto step : flow.getSteps())
    if (step.getStatus() == message::Flow::Step::Status::NOT_UNDONE)
      names.push_back(shown_step_name(entity.type, step.getName().cStr()));
  if (names.empty()) return {};

  const stored_message request{records.get(
      section::request, owner_name(entity.type.name, entity.key) + flow.getRequest().cStr())};
  // If the flow has a parent, that parent may still undo the step that has started this flow. The
  // operator must not refund by hand what the parent is about to refund.
  const auto advice =
      request->getWantsAnswer()
          ? fmt::format(
                "its parent {} may undo the same work, so wait until `entities inspect` shows that "
                "the parent has ended, settle by hand only what is still not undone",
                describe(request->getSender()))
          : "settle these steps by hand";
  return fmt::format("{} {}; {}, and discard this letter; the failure was: {}", abandoned_flow_text,
                     fmt::join(names, ", "), advice, flow.getReason().cStr());
}

/// Names the function `due` for the operator. `step` is the name of the flow's current step.
std::string describe_function(message::Flow::Function due, const std::string& step) {
  if (due == message::Flow::Function::FINISHED) return "finished()";
  return (due == message::Flow::Function::UNDO ? "the undo of " : "the step ") + quote_key(step);
}

}  // namespace

rejection handler_runner::explain_exception(const char* label) {
  return environment_.explain_exception({.request = {}, .reply = {}, .label = label}, {});
}

stored_record<message::EntitySummary> handler_runner::summary_of(const entity_run& entity) const {
  return stored_record<message::EntitySummary>{
      records_.get(section::summary, owner_name(entity.type.name, entity.key))};
}

// -- Transactions

transaction_result handler_runner::transact(const entity_run& entity, const handler_input& input,
                                            detail::invocation& run, transaction_body& body) {
  // A handler of a parallel entity may already have run on another thread.
  auto* const ahead = entity.type.is_parallel ? environment_.speculation() : nullptr;
  auto result = ahead != nullptr ? ahead->commit(entity, input, records_, run.reply) : std::nullopt;
  if (!result) {
    entity_transaction transaction{environment_, records_, entity.type, input, run};
    environment_.measure(input.handler != nullptr ? input.handler->label : flow_function_label,
                         [&] { transaction.run([&] { body(transaction, run); }); });
    result = transaction.commit(input.trace);
  }

  state_bytes_ += result->state_bytes;
  on_commit_(*result);
  // The flow contains a step that this version lacks, and so has no due function. The continuation
  // waits like any message that needs an upgrade, and then lets the flow go on.
  if (result->is_blocked) send_continuation(entity, stored_continuation::no_function);
  return std::move(*result);
}

transaction_result handler_runner::transact(const entity_run& entity, const handler_input& input,
                                            transaction_body body) {
  small_message_builder reply;
  detail::invocation run{entity.key, records_.records().now_ms(), {}, reply};
  return transact(entity, input, run, body);
}

transaction_result handler_runner::handle(const entity_run& entity, const handler_input& input,
                                          detail::invocation& run) {
  const auto start_bytes = written_bytes();
  auto call_handler = [&](entity_transaction&, detail::invocation&) {
    if (input.handler != nullptr) run_handler_if_allowed(input, run);
  };
  transaction_body body{call_handler};
  auto result = environment_.tracer() != nullptr && input.handler != nullptr
                    ? transact_in_span(entity, input, run, body)
                    : transact(entity, input, run, body);

  // The handler may have started or ended a step.
  run_series(entity,
             {.due_number = result.due_number, .start_bytes = start_bytes, .call = input.call});
  return result;
}

/// A handler that throws gets its span too. It is committed with the answer or the dead letter.
transaction_result handler_runner::transact_in_span(const entity_run& entity, handler_input input,
                                                    detail::invocation& run,
                                                    transaction_body& body) {
  // The gateway reports the span of a client's call.
  if (input.call) {
    input.trace = trace_context::decode(records_.records().trace());
    return transact(entity, input, run, body);
  }

  const handler_span traced{records_, input.pending, *input.handler};
  input.trace = traced.context();
  try {
    auto result = transact(entity, input, run, body);
    traced.end("done");
    return result;
  } catch (const rejected&) {
    traced.end("rejected");
    throw;
  } catch (...) {
    traced.end("error");
    throw;
  }
}

// -- Due functions

void handler_runner::run_series(const entity_run& entity, function_series series) {
  for (; series.due_number != 0; ++series.count) {
    // The log entry is full, so the rest of the series runs in a later one.
    if (written_bytes() - series.start_bytes >= environment_.limits().message_bytes) {
      send_continuation(entity, series.due_number, series.count);
      return;
    }
    series.due_number = run_function(entity, series, /*is_replay=*/false);
  }
}

/// If the function throws, one of three things happens:
/// - An overload during a client's call rejects that whole call.
/// - A rejection by a step's function fails the step, and the undos begin.
/// - Anything else stops the flow, and stores a dead letter.
std::uint64_t handler_runner::run_function(const entity_run& entity, const function_series& series,
                                           bool is_replay) try {
  constexpr std::uint32_t functions_max = 10'000;  // finished() may start the steps again.
  if (series.count >= functions_max)
    throw std::logic_error{"the steps of " + entity.type.name + " repeat without waiting"};

  const auto before = summary_of(entity);
  const auto abandonment =
      describe_abandonment(records_, entity, before->getFlow(), series.due_number);
  const handler_input input{.call = series.call, .trace = trace_of_due_function(before->getFlow())};
  const auto result = transact(entity, input, [&](auto& transaction, auto& run) {
    // A continuation is stale if the flow has moved on since it was sent.
    if (transaction.flow().due_number() == series.due_number) transaction.flow().run_due(run);
  });
  report_abandonment(entity, series.due_number, abandonment);
  return result.due_number;
} catch (...) {
  const auto cause = explain_exception(flow_function_label);

  // Backpressure and `unavailable` reject the whole call, and the client retries.
  if (series.call && is_admission_refusal(cause.reason)) throw;

  // A step whose function rejects has failed, and the flow starts to undo.
  const auto due = summary_of(entity)->getFlow().getDue();
  if (is_handler_rejection(cause.reason) && due == message::Flow::Function::STEP) {
    const auto skipped = transact(entity, {}, [&](auto& transaction, auto& run) {
      transaction.flow().skip_due(run, cause.text, cause.code);
    });
    return skipped.due_number;
  }

  // After any other exception, the flow waits until an operator replays or discards a dead letter.
  if (is_replay) throw inner_rejection{cause};
  const auto step =
      shown_step_name(entity.type, current_step_of(summary_of(entity)->getFlow()).getName().cStr());
  add_dead_continuation(entity, /*work=*/series.due_number, series.due_number,
                        fmt::format("{} has thrown, and the flow waits: {}",
                                    describe_function(due, step), rejection_from_exception().text));
  return 0;
}

void handler_runner::write_continuation(const entity_run& entity, stored_continuation continuation,
                                        message::StoredMessage::Builder out) const {
  continuation.write(out);
  set_address(out.initSender(), {environment_.service_name(), entity.type.name}, entity.key);
  out.setReceiver(out.getSender());
}

/// The letter only informs the operator. It names no function, so that discarding it changes no
/// flow, and causes no further letter.
void handler_runner::report_abandonment(const entity_run& entity, std::uint64_t due_number,
                                        std::string_view text) {
  if (!text.empty())
    add_dead_continuation(entity, key_hash(sortable_hex(due_number)),
                          stored_continuation::no_function, text);
}

void handler_runner::add_dead_continuation(const entity_run& entity, work_id work,
                                           std::uint64_t due_number, std::string_view reason) {
  const auto letter = serialize<message::StoredMessage>([&](auto out) {
    out.setNumber(1);
    out.setCreatedMillis(records_.records().now_ms());
    write_continuation(entity, {due_number}, out);
  });
  add_dead_letter(work, *stored_message{letter}, reason);
}

void handler_runner::send_continuation(const entity_run& entity, std::uint64_t due_number,
                                       std::uint32_t count) {
  if (due_number == 0) return;
  records_.send(environment_.service_name(), records_.records().partition().index,
                [&](message::StoredMessage::Builder sent) {
                  write_continuation(entity, {due_number, count}, sent);
                });
}

void handler_runner::continue_flow(const entity_run& entity,
                                   message::StoredMessage::Reader continuation, bool is_replay) {
  const auto [due_number, series_length] = stored_continuation::read(continuation);
  if (is_replay && due_number == stored_continuation::no_function)
    throw rejected{"this dead letter only reports an abandoned flow; discard it"};

  // The count carries over, so that an endless series is detected across log entries.
  function_series series{
      .due_number = due_number, .start_bytes = written_bytes(), .count = series_length + 1};
  series.due_number = run_function(entity, series, is_replay);
  run_series(entity, series);
}

void handler_runner::skip(const entity_run& entity, message::StoredMessage::Reader pending,
                          std::string_view reason, const std::string& code) {
  const auto due_number = stored_continuation::read(pending).due_number;
  const auto abandonment =
      describe_abandonment(records_, entity, summary_of(entity)->getFlow(), due_number);
  const auto result = transact(
      entity, {.pending = pending, .runs_no_code = true}, [&](auto& transaction, auto& run) {
        auto& flow = transaction.flow();
        if (!is_continuation(pending)) {
          flow.skip_handler(std::string{reason}, code);
          return;
        }

        // Skip the function, if it is still due. If that was finished(), which usually replies to
        // the flow's request, close the request instead.
        if (flow.due_number() != due_number) return;
        flow.skip_due(run, std::string{reason}, code);
        if (flow.has_ended())
          transaction.requests().close(flow.outcome().request, std::string{reason});
      });
  report_abandonment(entity, due_number, abandonment);

  // The next function runs later, since this request must run no code of the program.
  send_continuation(entity, result.due_number);
}

// -- Cancellations

void handler_runner::cancel_request(const entity_run& entity, const std::string& id,
                                    std::string_view reason, canceller by) {
  const stored_message request{
      records_.get(section::request, owner_name(entity.type.name, entity.key) + id)};
  const auto type = request->getType();
  if (type == 0) return;  // The request is not open.

  const auto start_bytes = written_bytes();
  const handler_input input{
      .handler = by == canceller::discard ? nullptr : entity.type.find(type),
      .runs_no_code = by == canceller::discard,
      .trace = trace_of_request(trace_context::decode(text_of(request->getRequest().getTrace())))};
  const auto result = transact(entity, input, [&](auto& transaction, detail::invocation& run) {
    auto& flow = transaction.flow();
    auto& requests = transaction.requests();

    // Cancelling the request of a running flow fails the flow. After the final step, only an
    // operator can cancel the request.
    const auto outcome = flow.outcome();
    const bool is_request_of_flow = outcome.request == id;
    const bool awaits_flow = is_request_of_flow && flow.is_unfinished();
    if (awaits_flow && !outcome.failure) flow.fail(std::string{reason}, {});
    const bool is_too_late = is_request_of_flow && outcome.is_final && !awaits_flow;
    if (is_too_late && by == canceller::sender)
      throw rejected{"this " + entity.type.name + " cannot be cancelled after its final step"};

    // The entity hears of a cancellation only once, and may refuse it by throwing.
    run.answer = {.key = {}, .rejection = reason, .name = id};
    const bool has_handler = input.handler != nullptr && input.handler->on_cancelled;
    if (has_handler && !requests.is_marked(id)) input.handler->on_cancelled(run);

    // The request of a flow stays open until the flow has been undone.
    if (awaits_flow)
      requests.mark_cancelled(id);
    else
      requests.close(id, std::string{reason});
  });

  // A discard must run no code of the program, so it leaves the undos to a continuation.
  if (by == canceller::discard)
    send_continuation(entity, result.due_number);
  else
    run_series(entity, {.due_number = result.due_number, .start_bytes = start_bytes});
}

bool handler_runner::fail_entity(const entity_run& entity, std::string_view reason, bool abandons) {
  const bool has_flow = is_unfinished(summary_of(entity)->getFlow());
  const bool has_requests = summary_of(entity)->getOpenRequests() > 0;
  if (close_requests_beside_ended_flow(entity, reason)) return true;

  // The undos run in a continuation, so that the operator's command cannot fail in them.
  if (has_flow) {
    const auto failed = transact(entity, {.runs_no_code = true}, [&](auto& transaction, auto&) {
      transaction.flow().fail_for_operator(std::string{reason}, abandons);
    });
    send_continuation(entity, failed.due_number);
    if (abandons) abandon_children(entity, reason);
  }

  if (has_requests)
    start_closing_requests(records_, entity.type.name, entity.key, shortened(reason));
  return has_flow || has_requests;
}

/// Suppose that finished() erases the entity, while a request that the entity has forgotten is
/// still open. erase() then throws, and the flow is stuck. Closing the other requests repairs that.
/// The flow's own request stays open, so that a replay of finished() can still reply to it.
bool handler_runner::close_requests_beside_ended_flow(const entity_run& entity,
                                                      std::string_view reason) {
  const auto summary = summary_of(entity);
  if (summary->getFlow().getDue() != message::Flow::Function::FINISHED) return false;
  const std::string own = summary->getFlow().getRequest();
  const bool is_own_open =
      records_.get(section::request, owner_name(entity.type.name, entity.key) + own).has_value();
  if (summary->getOpenRequests() == (is_own_open ? 1u : 0u)) return false;
  start_closing_requests(records_, entity.type.name, entity.key, shortened(reason), own);
  return true;
}

/// Passes an operator's abandonment on to the child flows that have not answered. Any step may have
/// such a child, because a child can refuse to be cancelled when its step ends. The children of a
/// running undo are left alone, since the operator has not given that undo up.
void handler_runner::abandon_children(const entity_run& entity, std::string_view reason) {
  const auto summary = summary_of(entity);
  for (const auto step : summary->getFlow().getSteps())
    if (step.getSent() > 0 && step.getStatus() != message::Flow::Step::Status::UNDOING)
      start_cancelling(records_, message::Job::Kind::ABANDON_SENDS, step.getNumber(),
                       [&](auto procedure) {
                         set_address(procedure.initSender(),
                                     {environment_.service_name(), entity.type.name}, entity.key);
                         procedure.setPosition(step.getSent());
                         procedure.setFailure(shortened(reason));
                       });
}

// -- Dead letters

void handler_runner::add_dead_letter(work_id work, message::StoredMessage::Reader pending,
                                     std::string_view reason, bool has_crashed) {
  const auto text = shortened(reason);
  // A replayed effect that fails again gets the same dead letter id.
  const auto id =
      records_.add_dead_letter(is_effect(pending) ? key_hash(pending.getEffectId().cStr()) : work,
                               pending, text, has_crashed);
  if (kind_of(pending) == work_kind::timer && pending.getStep() != 0)
    count_dead_timer(records_, pending);

  // Only messages have numbers.
  const auto subject = pending.getNumber() == 0
                           ? "a timer of "
                           : "a message from " + describe(pending.getSender()) + " to ";
  events_.push_back(fmt::format("{}{} became the dead letter {} of {}: {}", subject,
                                describe(pending.getReceiver()), id, environment_.service_name(),
                                text));
}

}  // namespace understudy::entities
