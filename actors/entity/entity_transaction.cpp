// A transaction has three phases:
//
// 1. run() calls the program's code. The code calls back into add_outgoing(), cancel(), table() and
//    open_request(), which only *stage* changes in this object. The step_runner then decides how
//    the entity's flow continues.
// 2. check_result() serializes the staged messages, and throws if anything exceeds a limit.
// 3. commit() writes the state, and then the framework's own records.
//
// Terms:
// - A *send* is a staged message to an entity, or to an *effect*, which calls an outside system or
//   a plain actor. A *fan-out* is a send to every entity that the rows of a table name.
// - While the entity awaits an answer, it stores a *note* of the send (awaited_sends.hpp).
// - A send carries the number of its step and its *position* among that step's sends, from 1. Both
//   are 0 outside steps.
// - The *summary* is the record with the entity's flow, its tables and its count of open requests.
//   The names of the entity's other records begin with owner(), its type and key.
#include "actors/entity/entity_transaction.hpp"

#include "actors/entity/builtin_requests.hpp"
#include "actors/entity/flows/awaited_sends.hpp"
#include "actors/entity/operations/procedures.hpp"
#include "actors/entity/work/backlog_ledger.hpp"
#include "actors/entity/work/stored_work.hpp"
#include "actors/entity/work/work_spans.hpp"
#include "runtime/core/records/erased_text_check.hpp"
#include "runtime/core/records/record_kinds.hpp"
#include "runtime/core/records/unknown_fields.hpp"
#include "runtime/core/records/write_rules.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy::entities {

namespace {

/// The size of the first segment of a staged message. Most messages are small.
constexpr unsigned staged_segment_words = 32;
/// For estimates of size: how often the name and the value of one record may repeat a key.
constexpr std::size_t key_copies_per_record = 3;

void check_send_name(std::string_view name) {
  if (name.size() > detail::entity_key_bytes_max || name.find('\0') != name.npos)
    throw rejected{
        fmt::format("the name of a timer or a send has more than {} bytes, or a zero byte",
                    detail::entity_key_bytes_max)};
}

void check_timer_type(const detail::receiver_info& entity, capnp::StructSchema type) {
  if (entity.find(type.getProto().getId()) == nullptr)
    throw std::logic_error{entity.name + " uses a timer for " + type.getShortDisplayName().cStr() +
                           ", but does not list that type in `messages`"};
}

/// Throws if the handler of `entity` has asked for a send or a timer that cannot work.
void check_outgoing(const detail::receiver_info& entity, const detail::outgoing_message& message,
                    const effect_limits& limits) {
  constexpr std::int64_t plausible_ms_min = 100'000'000'000;  // In the year 1973.
  check_send_name(message.name);

  if (message.receiver_class == nullptr) {
    // A time this early is almost certainly a delay that was passed as a time.
    check_timer_type(entity, message.type);
    if (message.due_ms < plausible_ms_min)
      throw std::logic_error{
          entity.name + " sets a timer for the time " + std::to_string(message.due_ms) +
          ", which lies decades in the past: pass a time of now_ms(), or a delay such as "
          "std::chrono::seconds{5}"};
  } else if (!message.is_for_effect) {
    // A fan-out has no key of its own, because it takes the keys from rows.
    if (message.receivers == nullptr) detail::check_entity_key(message.key);
    if (limits != effect_limits{} || message.due_ms != 0)
      throw std::logic_error{
          entity.name + " limits the message " + message.type.getShortDisplayName().cStr() +
          " to an entity, but such a send has no option except `name`: set a timer"};
  }
}

/// Answers the send `cancelled` in place of its receiver.
void answer_as_cancelled(outbox& records, message::StoredMessage::Reader cancelled,
                         bool is_for_effect) {
  if (!cancelled.getWantsAnswer()) return;
  records.answer(cancelled, [&](message::StoredMessage::Builder answer) {
    answer.getAnswer().setRejection(is_for_effect ? "the effect was cancelled"
                                                  : "the sender has cancelled the request");
    answer.setIsAbandoned(true);
  });
}

}  // namespace

void run_handler_if_allowed(const handler_input& input, detail::invocation& run) {
  if (input.needs_access) detail::require_access(*input.handler, run, run.actions->caller());
  input.handler->run(run);
}

std::string entity_transaction::staged_message::destination() const {
  if (is_for_effect) return destination_of_effect(to, key);
  return std::string{to.service} + '/' + std::to_string(partition);
}

entity_transaction::entity_transaction(dispatch_environment& environment, outbox& records,
                                       const detail::receiver_info& entity,
                                       const handler_input& input, detail::invocation& run)
    : environment_(environment),
      records_(records),
      entity_(entity),
      input_(input),
      run_(run),
      stored_key_(stored_key_in_kind(entity.name, run.key)),
      stored_state_(records.records().get(stored_key_)) {
  if (stored_state_) run.state.load(*stored_state_);
  run.actions = this;
}

const std::string& entity_transaction::owner() {
  if (owner_.empty()) owner_ = owner_name(entity_.name, run_.key);
  return owner_;
}

message::EntitySummary::Reader entity_transaction::summary() {
  if (!summary_) summary_.emplace(records_.get(section::summary, owner()));
  return **summary_;
}

/// Counts a change of `bytes` against the handler's budget, with an estimate for the names and
/// addresses of its records. Throws if the budget is exhausted.
void entity_transaction::charge_change(std::size_t bytes) {
  bytes += message_overhead_bytes + key_copies_per_record * run_.key.size();
  request_budget::current()->charge_change(bytes);
  other_bytes_ += bytes;
}

// -- Running the handler

/// Returns the entity's flow, which is loaded at the first call.
step_runner& entity_transaction::flow() {
  if (steps_) return *steps_;
  const auto stored = summary().getFlow();

  // Code that may change the flow must know all of its steps, or a step would lose its undo.
  const bool is_query = input_.handler != nullptr && input_.handler->is_read_only;
  if (!input_.runs_no_code && !is_query) {
    if (const auto step = find_unknown_step(entity_, stored); !step.empty())
      throw unknown_field_error{"this " + entity_.name + " " + unknown_step_text(step)};
  }
  return steps_.emplace(entity_, stored, records_, static_cast<step_work&>(*this));
}

staged_requests& entity_transaction::requests() {
  if (!requests_) requests_.emplace(records_, entity_, owner(), summary());
  return *requests_;
}

void entity_transaction::run(kj::FunctionParam<void()> code) {
  // A message carries the step and the ticket of its sender. They refer to this entity only if the
  // input is its own: an answer, a timer or a continuation. Handling an answer ends its note.
  const auto input = input_.pending;
  const bool is_own = input.hasReceiver() && kind_of(input) != work_kind::message;
  if (is_own && input.getTicket() != 0) answered_note_ = note_name(owner(), input);

  // Load the flow, if there can be one, and tell it which of its sends has been answered.
  if (!entity_.steps.empty() || (is_own && input.getStep() != 0)) flow();
  if (steps_ && is_own) steps_->on_input(input);

  // Run the code, and let the flow react to what the code has done. A query moves no flow.
  request_budget{environment_.limits().handler_bytes}.run([&] {
    code();
    const bool is_query = input_.handler != nullptr && input_.handler->is_read_only;
    if (!steps_ || is_query) return;
    if (steps_->has_ended()) requests().on_end_of_flow(steps_->outcome());
    steps_->advance();
  });

  // Everything that can fail must fail here, because commit() must not.
  if (steps_ && environment_.checks_itself()) steps_->check_invariants();
  check_answer();
  for (const auto& each : tables_) each.check_pages();
  if (has_changed_data()) check_values();
  new_state_ = run_.state.take_edited_bytes();
  check_result();
}

/// Rejects a handler that has gone on after a failed message as after a success. One that does
/// nothing has only dismissed the failure, and in a step, the failure fails the step anyway.
void entity_transaction::check_answer() {
  const auto& answer = run_.answer;
  const bool handles_answer = input_.handler != nullptr && input_.handler->is_answer;
  if (!handles_answer || answer.is_done || answer.is_checked || input_.pending.getStep() != 0)
    return;
  if (has_changed_data() || !outgoing_.empty() || (requests_ && requests_->has_changes()))
    throw rejected{
        fmt::format("{}; the handler of this answer must check done()", answer.rejection)};
}

/// Applies write_rules.hpp and the erased_text_check to what the handler has written.
void entity_transaction::check_values() {
  erased_text_check texts;
  const auto state = run_.state.current();
  if (run_.state.has_changes()) {
    const auto replaced =
        run_.state.was_erased() ? capnp::AnyPointer::Reader{} : run_.state.stored();
    check_depth(entity_.state, replaced, state);
    check_kept_fields(entity_.state, replaced, state, records_.records());
    if (stored_state_) texts.add_stored(entity_.state, run_.state.stored());
  }
  for (auto& each : tables_) {
    const auto listed = std::ranges::find(entity_.tables, each.name(), &detail::table_info::name);
    if (listed != entity_.tables.end()) each.check_rows(listed->row, texts);
  }
  if (!texts.has_stored_texts()) return;

  // Compare the texts that the handler may have erased with all that went into it and came out.
  if (const auto* handler = input_.handler) {
    texts.add_input(handler->request, run_.body);
    texts.add_input(handler->reply, run_.answer.reply);
    texts.add_output(handler->reply, run_.reply.getRoot<capnp::AnyPointer>());
  }
  if (run_.state.has_changes()) texts.add_output(entity_.state, state);
  for (const auto& each : outgoing_)
    if (each.builder) texts.add_output(each.type, each.builder->getRoot<capnp::AnyPointer>());
  if (requests_) requests_->add_replies_to(texts);
  texts.verify();
}

capnp::AnyPointer::Builder entity_transaction::add_outgoing(detail::outgoing_message message,
                                                            const send_options& options) {
  const auto limits = effect_limits::of(options);
  check_outgoing(entity_, message, limits);
  request_budget::current()->charge_change(message.key.size() + message.name.size() +
                                           sizeof(counted_message_builder));
  staged_message staged{{std::move(message)},
                        std::make_unique<counted_message_builder>(staged_segment_words),
                        limits};
  if (staged.receivers != nullptr) staged.table = staged.receivers->pin_for_fan_out();

  // Setting a timer replaces the one with the same type and name.
  if (staged.is_timer()) {
    const auto name = timer_name(owner(), staged.type.getProto().getId(), staged.name);
    cancel_timer(name);
    timers_[name] = outgoing_.size();
  }
  return outgoing_.emplace_back(std::move(staged)).builder->getRoot<capnp::AnyPointer>();
}

principal entity_transaction::caller() const {
  return input_.call ? read_caller(input_.call->getCaller()) : principal{};
}

void entity_transaction::log(std::string_view text) {
  constexpr std::size_t lines_max = 100;
  if (log_lines_.size() < lines_max)
    log_lines_.push_back({entity_.name, std::string{run_.key}, shortened(text)});
}

// -- Cancellations

/// Returns the names of all records in `part` with `prefix`, and charges them to the handler's
/// budget.
std::vector<std::string> entity_transaction::stored_names(section part, const std::string& prefix) {
  constexpr std::size_t chunk = 256;

  // Read in chunks, so that the budget stops a handler before a long list fills the memory.
  std::vector<std::string> all;
  for (;;) {
    auto names = records_.names(part, prefix, all.empty() ? "" : all.back(), chunk);
    for (auto& name : names) {
      charge_.add(name.size() + message_overhead_bytes / 4);
      all.push_back(std::move(name));
    }
    if (names.size() != chunk) break;
  }
  return all;
}

std::vector<std::string> entity_transaction::stored_timers() {
  auto names = stored_names(section::timer, owner());
  std::erase(names, time_limit_name());
  return names;
}

std::string entity_transaction::time_limit_name() {
  return timer_name(owner(), /*type=*/0, "");
}

/// `timers_` lists each timer that this transaction has touched, with its position in `outgoing_`
/// if it is set, or with nullopt if it is cancelled.
void entity_transaction::cancel_timer(const std::string& record_name) {
  const auto [staged, is_new] = timers_.try_emplace(record_name);
  if (is_new) other_bytes_ += record_name.size() + 2 * request_budget::change_overhead_bytes;

  // If this handler has set the timer, the staged one is dropped too.
  auto& position = staged->second;
  if (position) outgoing_[*position].outcome = fate::dropped;
  position.reset();
}

void entity_transaction::cancel_effect(std::string_view sent) {
  const std::string name{effect_of_sent(sent)};
  const stored_message pending{records_.get(section::effect, name)};
  if (!pending.exists()) return;

  // The answer to a cancelled effect contains a copy of it.
  const bool is_new = cancelled_effects_.insert(name).second;
  if (is_new) charge_change(sent.size() + (pending->getWantsAnswer() ? pending.bytes().size() : 0));
}

void entity_transaction::cancel_requests(std::uint64_t type, std::string_view name) {
  // The name of a note is OWNER, STEP, POSITION, TYPE and NAME. Without a flow, the step and the
  // position are 0, so the scan can select the type and the name. With a flow, it must read all
  // notes of the entity, and compare what follows the position.
  const auto outside_steps = note_prefix(owner(), /*step=*/0, /*position=*/0);
  const auto wanted = timer_name("", type, name) + '\0';
  for (auto& note : stored_names(section::awaited, steps_ ? owner() : outside_steps + wanted)) {
    if (note == answered_note_) continue;  // This transaction is handling its answer.
    if (!std::string_view{note}.substr(outside_steps.size()).starts_with(wanted)) continue;
    charge_change(note.size() + 2 * records_.get(section::awaited, note)->size());
    cancelled_requests_.insert(std::move(note));
  }
}

void entity_transaction::cancel(capnp::StructSchema type, std::string_view name,
                                detail::cancellable_sends sends) {
  check_send_name(name);
  const auto id = type.getProto().getId();
  const auto record_name = timer_name(owner(), id, name);
  const auto effects = stored_names(section::sent, record_name + '\0');

  // Throw if nothing of this type could ever be cancelled, which is a bug of the program. A request
  // can be cancelled only if this entity awaits its answer.
  const bool has_answer = steps_ || entity_.find(id, /*is_answer=*/true) != nullptr;
  const bool may_be_effect = sends.has_effects || !effects.empty();
  const bool may_be_request = sends.has_requests && has_answer;
  const bool may_be_timer = entity_.find(id) != nullptr;
  if (!may_be_effect && !may_be_request && !may_be_timer)
    throw std::logic_error{entity_.name + " cancels " + type.getShortDisplayName().cStr() +
                           ", but does not list that type in `messages` and sends it to no effect; "
                           "a message to an entity cannot be cancelled unless its handler takes a "
                           "responder and the sender lists its answer"};

  // Cancel what earlier transactions have stored.
  cancel_timer(record_name);
  for (const auto& each : effects) cancel_effect(each);
  if (sends.has_requests) cancel_requests(id, name);

  // Cancel what this transaction has staged, except for fan-outs.
  if (!sends.has_effects && !sends.has_requests) return;
  for (auto& each : outgoing_) {
    const bool is_cancellable =
        (each.is_for_effect || each.may_stay_open) && each.receivers == nullptr;
    if (is_cancellable && each.type == type && each.name == name) each.outcome = fate::cancelled;
  }
}

void entity_transaction::cancel_timers() {
  for (const auto& [name, position] : timers_) cancel_timer(name);
  for (const auto& name : stored_timers()) cancel_timer(name);
}

// -- The work of steps

void entity_transaction::claim(kj::FunctionParam<std::optional<step_tag>(bool)> tag_of) {
  for (auto& each : outgoing_) {
    if (each.outcome == fate::dropped) continue;
    // The flow says to which step the send belongs, or that it must be dropped.
    const auto tag = tag_of(each.is_timer());
    if (!tag) each.outcome = fate::dropped;
    each.tag = tag.value_or(step_tag{});

    // The rest concerns only a timer that the flow has assigned to no step.
    if (!each.is_timer() || each.tag.step != 0) continue;
    const auto name = timer_name(owner(), each.type.getProto().getId(), each.name);
    if (!tag) timers_.erase(name);
    // Suppose that a step waits with a timeout, and that a request sets this timer again to extend
    // it. The new timer inherits the old one's step, which would otherwise have nothing left to
    // wait for, and would end.
    const stored_message replaced{records_.get(section::timer, name)};
    each.tag = {.step = replaced->getStep(), .is_undo = replaced->getIsUndo()};
  }
}

bool entity_transaction::has_changed_data() {
  return run_.state.has_changes() || std::ranges::any_of(tables_, &staged_table::has_changes);
}

bool entity_transaction::awaits_answer(std::uint64_t step, std::uint32_t after) {
  // Look at the staged sends first, and then at the notes of the stored ones.
  for (const auto& each : outgoing_)
    if (each.tag.step == step && each.tag.position > after) return true;

  // One note may be that of the answer being handled, so two are enough to decide.
  const key_range notes{note_prefix(owner(), step, after + 1ull),
                        note_prefix(owner(), step + 1, /*position=*/0)};
  return std::ranges::any_of(records_.names(section::awaited, notes, /*count_max=*/2),
                             [this](const std::string& name) { return name != answered_note_; });
}

bool entity_transaction::has_timer(std::uint64_t step) {
  for (const auto& each : outgoing_)
    if (each.is_timer() && each.outcome != fate::dropped && each.tag.step == step) return true;

  // A stored timer counts unless this transaction has replaced or cancelled it.
  return std::ranges::any_of(stored_timers(), [&](const std::string& name) {
    return !timers_.contains(name) &&
           stored_message(records_.get(section::timer, name))->getStep() == step;
  });
}

void entity_transaction::cancel_timers_of(std::uint64_t step) {
  for (const auto& [name, position] : timers_)
    if (position && outgoing_[*position].tag.step == step) cancel_timer(name);

  // A stored timer that this transaction has replaced no longer belongs to the step.
  for (const auto& name : stored_timers())
    if (!timers_.contains(name) &&
        stored_message(records_.get(section::timer, name))->getStep() == step)
      cancel_timer(name);
}

void entity_transaction::set_time_limit(std::uint64_t step, std::int64_t due_ms) {
  charge_change(0);
  time_limit_ = {step, due_ms};
}

void entity_transaction::cancel_time_limit() {
  time_limit_.reset();
  cancel_timer(time_limit_name());
}

/// Only schedules a procedure, because a step may have more effects than one transaction can
/// cancel.
void entity_transaction::cancel_effects_of(std::uint64_t step, std::uint32_t through) {
  if (through > 0 && awaits_answer(step, /*after=*/0))
    cancellation_procedures_[message::Job::Kind::CANCEL_EFFECTS] = {step, through};
}

void entity_transaction::cancel_requests_of(std::uint64_t step, std::uint32_t through) {
  // The time limit for an effect that starts in the transaction that ends its step.
  constexpr std::int64_t parting_effect_ms = 60'000;
  if (through > 0 && awaits_answer(step, /*after=*/0))
    cancellation_procedures_[message::Job::Kind::CANCEL_SENDS] = {step, through};

  // Suppose that a handler learns that a charge has failed, starts an effect that mails the
  // customer, and fails the step. The mail still leaves, but the undos wait for its answer. It gets
  // a deadline, or a mail server that is down would delay the refund indefinitely.
  for (auto& each : outgoing_) {
    const bool is_of_step = each.tag.step == step && each.tag.position <= through;
    if (each.is_for_effect && is_of_step && each.due_ms == 0)
      each.due_ms = run_.now_ms + parting_effect_ms;
  }
}

std::string entity_transaction::served_request() {
  return requests().opened_id().empty() ? requests().only_open_id() : requests().opened_id();
}

std::uint64_t entity_transaction::handled_type() {
  return input_.handler != nullptr ? input_.handler->type() : 0;
}

// -- Open requests

/// Keeps the handler's request open, and returns its id. The record of a request from an entity is
/// a copy of its message, which the answer will need. The body of a client's call is stored only so
/// that an operator can see it, and only if it is small.
std::string entity_transaction::open_request() {
  constexpr std::size_t shown_words_max = 128;
  auto id = input_.request_id;
  if (id.empty()) {
    id = sortable_hex(records_.next_serial());
    // Callers without a name cannot be told apart, so only the id keeps one from another's reply.
    if (input_.call) id += sortable_hex(environment_.draw_secret());
  }
  requests().open(edited_copy(input_.pending, [&](auto open) {
    open.setCreatedMillis(run_.now_ms);
    open.setType(input_.handler->type());
    open.setReplyType(input_.handler->reply.getProto().getId());
    open.initRequest().setId(id);
    if (open.hasTrace() && environment_.tracer() == nullptr) open.disownTrace();
    if (!input_.call) return;

    // A client's call has no stored message, so write what find_late_reply() checks.
    set_address(open.initReceiver(), {environment_.service_name(), entity_.name}, run_.key);
    open.getRequest().setCaller(input_.call->getCaller());
    // This creates the field even for an anonymous client. Its presence marks a client's request.
    open.getRequest().getCaller();
    open.getRequest().setFingerprint(input_.fingerprint);

    if (run_.body.targetSize().wordCount > shown_words_max) return;
    small_message_builder body;
    body.getRoot<capnp::AnyPointer>().set(run_.body);
    open.setBody(data_of(to_bytes(body)));
  }));
  return id;
}

// -- Tables

staged_table& entity_transaction::open_table(const std::string& name) {
  if (const auto open = std::ranges::find(tables_, name, &staged_table::name);
      open != tables_.end())
    return *open;

  // A table that the summary does not list starts empty.
  message::EntitySummary::Table::Reader stored;
  for (const auto each : summary().getTables())
    if (each.getName().cStr() == name) stored = each;
  return tables_.emplace_back(records_, owner(), run_.state, name, stored,
                              input_.call ? input_.call->getPageBytesMax() : 0);
}

detail::table_access& entity_transaction::table(capnp::StructSchema row, std::string_view name) {
  const auto is_meant = [&](const detail::table_info& each) {
    return each.row == row && (name.empty() || each.name == name);
  };
  const auto count = std::ranges::count_if(entity_.tables, is_meant);
  if (count != 1)
    throw std::logic_error{fmt::format(
        count == 0
            ? fmt::runtime("{0} uses rows<{1}>(\"{2}\"), but lists no such table in `tables`")
            : fmt::runtime("{0} has several tables of {1}: pass the table's name to rows()"),
        entity_.name, row.getShortDisplayName().cStr(), name)};
  return open_table(std::ranges::find_if(entity_.tables, is_meant)->name);
}

/// Also clears the stored tables that this version of the program does not list.
void entity_transaction::erase() {
  run_.state.erase();
  cancel_timers();
  for (const auto each : summary().getTables()) open_table(each.getName());
  for (auto& each : tables_) each.clear();
}

// -- Checking the result

void entity_transaction::check_result() {
  // All changes together must fit into a log entry.
  const auto limits = environment_.limits();
  auto total = other_bytes_ + (new_state_ ? new_state_->size() : 0);
  for (auto& each : outgoing_) total += prepare(each);
  check_backlogs();
  for (const auto& each : tables_) total += each.check_changes();
  if (requests_) total += requests_->check_changes();
  const auto* handler = input_.handler;
  if (total > limits.handler_bytes)
    check_size("after " + (handler ? handler->name() : "a step") +
                   ", the entity's state and its new messages have",
               total, limits.handler_bytes);

  // The reply to a message travels as an answer, and so has the limit of a message.
  const bool handles_message = input_.pending.hasReceiver() && handler != nullptr;
  if (handles_message && size_in_bytes(run_.reply) > limits.message_bytes)
    throw rejected{
        fmt::format("the reply to {} exceeds {} bytes", handler->label, limits.message_bytes)};

  // An erased entity must leave nobody waiting for it.
  if (!run_.state.was_erased() || run_.state.exists()) return;
  if (requests().open_count() > 0)
    throw std::logic_error{entity_.name + " calls erase() while requests are open: reply to them"};
  const bool has_unfinished_flow =
      steps_ ? steps_->is_unfinished() : is_unfinished(summary().getFlow());
  if (has_unfinished_flow)
    throw std::logic_error{entity_.name + " calls erase() before its steps have finished"};
}

/// Locates the receiver, and serializes the message. Returns the size of the resulting changes.
std::size_t entity_transaction::prepare(staged_message& staged) {
  if (staged.outcome == fate::dropped) return 0;
  const auto limits = environment_.limits();
  staged.to = staged.is_timer() ? receiver_name{environment_.service_name(), entity_.name}
                                : environment_.locate(staged);
  const bool has_channel = !staged.is_timer() && !staged.is_for_effect && staged.table == 0;
  if (has_channel) staged.partition = environment_.partition_of(staged.to, staged.key).value();

  if (const auto bytes = size_in_bytes(*staged.builder); bytes > limits.message_bytes)
    check_size(fmt::format("the message {} has", staged.type.getShortDisplayName().cStr()), bytes,
               limits.message_bytes);
  staged.body = to_bytes(*staged.builder);

  // During an upgrade, a handler may copy a struct that a newer version has stored into a message.
  // A receiver waits until it knows all fields of a message, which might be never.
  const stored_record<capnp::AnyPointer> body{staged.body};
  if (const auto unknown = find_unknown_field(staged.type, *body))
    throw unknown_field_error{entity_.name + " sends a message with " + *unknown +
                              "; upgrade all nodes, or copy only the known fields"};

  // Estimate the changes generously. A send whose answer is awaited writes a second record, its
  // note, and each record may repeat the keys and the name.
  const std::size_t record_count = staged.tag.position != 0 || staged.may_stay_open ? 2 : 1;
  const auto key_bytes = staged.key.size() + staged.name.size() + run_.key.size();
  const auto record_bytes_max = key_copies_per_record * key_bytes + message_overhead_bytes;
  return staged.body.size() + record_count * record_bytes_max;
}

/// Backpressure. It rejects a client's call, and lets a timer wait. Messages and answers always
/// run, or two full partitions that send to each other would deadlock. So do the timers of steps,
/// because a flow is accepted work.
void entity_transaction::check_backlogs() {
  const auto input = input_.pending;
  const bool is_plain_timer = input.hasReceiver() && kind_of(input) == work_kind::timer &&
                              is_for_program(input) && input.getStep() == 0;
  if (!input_.call && !is_plain_timer) return;

  // The way out always has room: a send may replace one that the handler has cancelled.
  auto replaceable_count = cancelled_effects_.size();
  for (const auto& each : outgoing_) {
    if (each.is_timer() || each.outcome != fate::leaves) continue;
    if (replaceable_count > 0)
      --replaceable_count;
    else
      check_backlog(each);
  }
}

void entity_transaction::check_backlog(const staged_message& staged) {
  const auto& service = environment_.service_name();
  const bool is_fan_out = staged.table != 0;
  const auto destination = is_fan_out ? std::string{fan_out_destination} : staged.destination();

  // The program's own limit applies to calls.
  const auto limits = environment_.limits();
  if (input_.call && is_fan_out) check_room_for_fan_out(records_, staged.table, staged.body.size());
  if (input_.call && !is_fan_out) {
    const auto backlog = environment_.backlog_bytes(destination, staged.is_for_effect);
    if (backlog >= limits.outbox_bytes)
      throw overload_error{fmt::format(
          "the outbox of {} is full: {} bytes of messages are waiting for {}; try again later",
          group_name(service, records_.records().partition()), backlog, destination)};
  }

  // The texts name only types, because dispatch_environment::postpone() keeps each for ever.
  const auto refuse = [&](std::string_view full_service, std::string_view whose) {
    throw backlog_error{
        fmt::format("the outbox of {} is full for a send from this {} to {}: waiting work and dead "
                    "letters have used up the {} share of memory_max; try again later",
                    full_service, entity_.name, staged.to.name, whose)};
  };
  if (!environment_.has_backlog_room(service, destination, owner())) refuse(service, "sender's");

  // The handler of this message will not be refused, so its backlog must stop the message here.
  if (staged.is_for_effect) return;
  const auto receiver = owner_name(staged.to.name, staged.key);
  if (!environment_.has_backlog_room(staged.to.service, /*destination=*/"", receiver) ||
      environment_.is_reported_full(staged.to.service, receiver))
    refuse(staged.to.service, "receiver's");
  // Neither will the handlers of the messages that it causes in further services.
  const auto full_service =
      environment_.find_full_service_behind(owner(), staged.to.service, receiver);
  if (!full_service.empty()) refuse(full_service, "sender's or the service's");
}

// -- Committing

transaction_result entity_transaction::commit(const trace_context& trace) {
  transaction_result result;
  if (trace && environment_.tracer() != nullptr) trace_ = trace;
  for (auto& line : log_lines_) {
    line.trace = trace_;
    records_.report(std::move(line));
  }

  // Tell the handler_runner how the flow continues.
  if (steps_) {
    if (steps_->has_changes()) steps_->record_times(run_.key, trace_of_new_work());
    if (steps_->due_number() != summary().getFlow().getDueNumber())
      result.due_number = steps_->due_number();
    result.is_blocked = steps_->has_changes() && steps_->is_blocked();
  }

  // Write the state. One that follows an erase() must not be merged with the old state.
  const bool is_erased = !new_state_ && stored_state_ && run_.state.was_erased();
  result.state_bytes = stored_key_.size() + (new_state_ ? new_state_->size() : 0);
  result.only_deletes = only_deletes(is_erased);
  auto& view = records_.records();
  if (new_state_ && run_.state.was_erased())
    view.overwrite(stored_key_, std::move(*new_state_));
  else if (new_state_)
    view.put(stored_key_, std::move(*new_state_));
  else if (is_erased)
    view.erase(stored_key_);

  // Write the hidden records. Cancellations come first, so that they spare the new sends.
  if (!answered_note_.empty()) records_.erase(section::awaited, answered_note_);
  commit_cancellations();
  for (const auto& each : outgoing_) commit_message(each, result);
  if (time_limit_) commit_time_limit();
  for (auto& each : tables_) each.commit();
  if (requests_) {
    result.request_id = requests_->opened_id();
    result.reply = requests_->commit(steps_ ? steps_->outcome() : flow_outcome{}, trace_);
  }
  commit_summary();
  records_.save_serial();
  return result;
}

/// Returns true if the changes free space and take none, and so may use the memory and disk that
/// a full node keeps in reserve.
bool entity_transaction::only_deletes(bool is_erased) {
  const bool deletes = is_erased || std::ranges::any_of(tables_, &staged_table::has_changes);
  if (!deletes || std::ranges::any_of(tables_, &staged_table::has_edits)) return false;

  // Even a cancellation writes a message.
  const bool sends =
      !outgoing_.empty() || !cancelled_effects_.empty() || !cancelled_requests_.empty();
  if (sends || (requests_ && requests_->has_changes())) return false;

  return !new_state_ || (stored_state_ && new_state_->size() <= stored_state_->size());
}

/// A request that stays open has a span of its own, which lasts until the reply.
trace_context entity_transaction::trace_of_new_work() const {
  const bool stays_open = trace_ && requests_ && requests_->is_open(requests_->opened_id());
  return stays_open ? trace_of_request(trace_) : trace_;
}

void entity_transaction::commit_cancellations() {
  for (const auto& [name, position] : timers_)
    if (!position && records_.get(section::timer, name)) records_.erase(section::timer, name);

  // The sender answers a cancelled effect itself, whereas an entity is asked to cancel a request.
  for (const auto& name : cancelled_effects_) {
    const std::string bytes{*records_.get(section::effect, name)};
    const stored_message pending{bytes};
    answer_as_cancelled(records_, *pending, /*is_for_effect=*/true);
    records_.erase_effect(name, *pending);
  }
  for (const auto& name : cancelled_requests_) send_cancellation(records_, name);

  // The sends of a whole step may be too many for one log entry, so a procedure cancels them.
  for (const auto& [kind, last] : cancellation_procedures_)
    start_cancelling(records_, kind, last.step, [&, through = last.position](auto procedure) {
      set_address(procedure.initSender(), {environment_.service_name(), entity_.name}, run_.key);
      procedure.setPosition(through);
      // Only an operator's command has no input and runs no code. It repeats the cancellations that
      // were sent before.
      procedure.getJob().setRepeats(input_.runs_no_code && !input_.pending.hasReceiver());
    });
}

/// Returns a number that is the same if the running timer fires again after a restore, and its
/// handler again makes the send `staged` at the same position.
///
/// A new timer is a repetition only if it is due at the same time. Otherwise it does new work, such
/// as charging what is unbilled by then, which the outside must not take for a retry.
std::uint64_t entity_transaction::hash_of_send(const staged_message& staged) const {
  const auto due_ms = staged.is_timer() ? staged.due_ms : 0;
  return key_hash(fmt::format("{}/{}/{}/{}/{}/{}/{}", input_.pending.getNonce(),
                              &staged - outgoing_.data(), staged.type.getProto().getId(), due_ms,
                              entity_.name, staged.name, run_.key));
}

/// Writes the stored form of `staged` to `sent`.
void entity_transaction::fill(const staged_message& staged,
                              message::StoredMessage::Builder sent) const {
  const auto type = staged.type.getProto().getId();
  set_address(sent.initSender(), {environment_.service_name(), entity_.name}, run_.key);
  set_address(sent.initReceiver(), staged.to, staged.is_timer() ? run_.key : staged.key);
  sent.setType(type);
  sent.setBody(data_of(staged.body));
  if (!staged.is_timer() && kind_of(input_.pending) == work_kind::message)
    sent.setOrigin(origin_of(input_.pending));

  // The receiver answers if a step or an answer handler of the sender waits for that.
  sent.setNeedsHandler(!staged.is_timer() && entity_.find(type, /*is_answer=*/true) != nullptr);
  const bool is_in_step = staged.tag.position != 0;
  sent.setWantsAnswer(is_in_step || sent.getNeedsHandler());
  if (!staged.name.empty()) sent.setName(staged.name);
  sent.setStep(staged.tag.step);
  sent.setPosition(staged.tag.position);
  sent.setIsUndo(staged.tag.is_undo);

  // The limits of an effect, and the time of a timer.
  staged.limits.write(sent);
  if (staged.due_ms != 0) sent.setDueMillis(staged.due_ms);
  if (staged.is_in_order) sent.setSequenceNumber(records_.next_sequence_number());

  // Only the first sends of a handler continue its trace, so that the trace stays readable.
  const auto position = &staged - outgoing_.data();
  if (auto trace = trace_of_new_work(); trace && position < trace_context::depth_max) {
    // A periodic timer sets itself again for ever, and would make an endless trace. The new timer
    // therefore starts a trace of its own, with a link to this one. A timer with which a step polls
    // stays in the flow's trace.
    const bool repeats_timer = staged.is_timer() && input_.pending.getType() == type &&
                               kind_of(input_.pending) == work_kind::timer;
    trace.is_link = repeats_timer && staged.tag.step == 0;
    sent.setTrace(data_of(trace.encode()));
  }

  // A step awaits the end of a fan-out like an answer. The id of a step's effect follows from the
  // flow, so that it is the same after a restore.
  if (is_in_step && staged.table != 0)
    sent.setPurpose(message::StoredMessage::Purpose::END_OF_FAN_OUT);
  if (is_in_step && staged.is_for_effect)
    sent.setEffectId(fmt::format("{}-{}", environment_.service_name(),
                                 steps_->id_of_send(staged.tag, type, staged.name)));

  // So does that of a timer's effect, by the timer's nonce.
  if (staged.is_timer())
    sent.setNonce(has_nonce() ? hash_of_send(staged) : environment_.draw_nonce());
  else if (staged.is_for_effect && !is_in_step && has_nonce())
    sent.setEffectId(with_nonce(
        fmt::format("{}-{}", environment_.service_name(), sortable_hex(hash_of_send(staged))),
        input_.pending.getNonce()));

  // A note lets the sender find the send again, to wait for it or to cancel it.
  const bool may_be_cancelled = staged.may_stay_open && staged.table == 0 && sent.getWantsAnswer();
  if (is_in_step || may_be_cancelled) await_answer(records_, sent, staged.is_for_effect);
}

void entity_transaction::commit_message(const staged_message& staged, transaction_result& result) {
  const auto write = [&](message::StoredMessage::Builder sent) { fill(staged, sent); };
  if (staged.outcome == fate::dropped) return;
  if (staged.is_timer()) {
    records_.put(section::timer, timer_name(owner(), staged.type.getProto().getId(), staged.name),
                 serialize<message::StoredMessage>([&](auto timer) {
                   timer.setCreatedMillis(run_.now_ms);
                   write(timer);
                 }));
  } else if (staged.outcome == fate::cancelled) {
    // The send never leaves, but its sender still gets the answer that it waits for.
    const auto bytes = serialize<message::StoredMessage>(write);
    answer_as_cancelled(records_, *stored_message{bytes}, staged.is_for_effect);
  } else if (staged.is_for_effect) {
    result.started_effects.push_back(records_.start_effect(staged.destination(), write));
  } else if (staged.table != 0) {
    start_fan_out(records_, staged.table, write);
  } else {
    records_.send(staged.to.service, staged.partition, write);
  }
}

void entity_transaction::commit_time_limit() {
  records_.put(
      section::timer, time_limit_name(), serialize<message::StoredMessage>([&](auto out) {
        out.setPurpose(message::StoredMessage::Purpose::TIME_LIMIT);
        out.setCreatedMillis(run_.now_ms);
        out.setDueMillis(time_limit_->due_ms);
        out.setStep(time_limit_->step);
        set_address(out.initSender(), {environment_.service_name(), entity_.name}, run_.key);
        out.setReceiver(out.getSender());
      }));
}

/// Stores the entity's summary, or erases it if it is empty. A change of a row writes the summary
/// even if its content is the same, because the key of that write tells the node which entity's
/// watchers to notify.
void entity_transaction::commit_summary() {
  const bool has_changes = (requests_ && requests_->has_changes()) || run_.state.was_erased() ||
                           (steps_ && steps_->has_changes()) ||
                           std::ranges::any_of(tables_, &staged_table::has_changes);
  if (!has_changes) return;

  // The new summary also lists the tables that the handler has not touched.
  for (const auto each : summary().getTables()) open_table(each.getName());
  tables_.remove_if(
      [this](const staged_table& each) { return !run_.state.exists() || !each.has_had_rows(); });

  // An entity that has nothing besides its state needs no summary.
  const auto open_count = requests().open_count();
  const bool is_erased = run_.state.was_erased() && !run_.state.exists();
  const bool has_flow = !is_erased && (steps_ ? !steps_->is_empty() : summary().hasFlow());
  const bool has_cancelled = !is_erased && requests().has_cancelled();
  if (open_count == 0 && tables_.empty() && !has_flow && !has_cancelled) {
    if (summary_->exists()) records_.erase(section::summary, owner());
    return;
  }

  const auto write = [&](message::EntitySummary::Builder out) {
    out.setOpenRequests(static_cast<std::uint32_t>(open_count));
    out.setHasCancelledRequests(has_cancelled);
    auto table = tables_.begin();
    for (auto listed : out.initTables(static_cast<unsigned>(tables_.size()))) {
      table->write_summary(listed);
      ++table;
    }
    if (has_flow && steps_)
      steps_->write(out.initFlow());
    else if (has_flow)
      out.setFlow(summary().getFlow());
  };
  records_.put(section::summary, owner(), serialize<message::EntitySummary>(write));
}

}  // namespace understudy::entities
