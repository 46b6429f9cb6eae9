// Work reaches the dispatcher in four ways, and the file has a section for each:
//
// 1. A client calls an entity: invoke().
// 2. A message arrives, or a timer is due: receive() or fire(). Both ask reason_to_wait() whether
//    the work can run now, and then call handle().
// 3. A sender or an operator cancels a request or a flow.
// 4. An operator replays or discards a dead letter.
//
// Terms:
// - A client names its open request by an id, and a sending entity names it by a number, the
//   *ticket*.
// - The answers and timers that a step has caused are its *inputs*.
// - Three messages come from the framework, and not from the program. A *cancellation* ends an open
//   request. An *abandonment* passes an operator's `entities fail --abandon` on to the flow that
//   serves a request. A *continuation* runs the next function of a flow.
// - An entity has a *resume procedure* for as long as messages to it are set aside.
#include "actors/entity/dispatcher.hpp"

#include "actors/entity/builtin_requests.hpp"
#include "actors/entity/flows/awaited_sends.hpp"
#include "actors/entity/operations/procedures.hpp"
#include "actors/entity/speculation.hpp"
#include "actors/entity/work/backlog_ledger.hpp"
#include "actors/entity/work/stored_work.hpp"
#include "runtime/core/calls/outcome.hpp"
#include "runtime/core/records/record_kinds.hpp"
#include "runtime/core/records/unknown_fields.hpp"
#include "runtime/core/records/write_rules.hpp"
#include "runtime/node/crashes/parking.hpp"

#include <fmt/format.h>

#include "messages/empty.capnp.h"

namespace understudy::entities {

namespace {

using message::StoredMessage;
using canceller = handler_runner::canceller;

/// The prefixes of scheduled_name(). The name of a timer starts with an entity type, and so never
/// with '.'.
constexpr std::string_view scheduled_procedure_prefix = ".j";
constexpr std::string_view scheduled_reply_prefix = ".r";
/// The type of an Invoke that runs no handler, and reads the entity's state.
constexpr std::uint64_t state_read_type = 0;

/// Returns the section and the name from which scheduled_name() has made `scheduled`.
std::pair<section, std::string_view> parse_scheduled_name(std::string_view scheduled) {
  if (scheduled.starts_with(scheduled_procedure_prefix))
    return {section::procedure, scheduled.substr(scheduled_procedure_prefix.size())};
  if (scheduled.starts_with(scheduled_reply_prefix))
    return {section::reply, scheduled.substr(scheduled_reply_prefix.size())};
  return {section::timer, scheduled};
}

/// Returns true if earlier messages to `entity` are set aside, so that later ones must follow them.
bool has_messages_aside(const outbox& records, message::EntityAddress::Reader entity) {
  return records.get(section::procedure, resume_procedure_name(owner_at(entity))).has_value();
}

/// Returns a hash of a call's type and body, by which a retry is told from another call with the
/// same idempotency key. The hash is never 0, because 0 means that a call has no fingerprint.
std::uint64_t fingerprint_of_call(message::Invoke::Reader request) {
  const auto words = request.getBody().getAs<capnp::AnyStruct>().canonicalize();
  return (key_hash({words.asChars().begin(), words.asChars().size()}) ^ request.getType()) | 1;
}

/// Returns the id of the request that a call with an idempotency key opens.
std::string keyed_request_id(message::Invoke::Reader request) {
  return 'k' + sortable_hex(request.getIdempotencyKey());
}

/// Returns the message::OpenRequest to which a cancellation or an abandonment refers, if it is
/// open.
record_bytes find_by_ticket(const outbox& records, StoredMessage::Reader pending) {
  return records.get(section::ticket,
                     owner_at(pending.getReceiver()) + sortable_hex(pending.getTicket()));
}

/// Returns true if the step or undo that awaits `answer` is still running. Only then does the
/// answer's handler matter: it might find that the reply reports a failure, or send a refund.
bool may_succeed(message::Flow::Reader flow, StoredMessage::Reader answer) {
  using status = message::Flow::Step::Status;
  const auto step = current_step_of(flow);
  return step.getNumber() == answer.getStep() && !step.getIsGivenUp() &&
         (step.getStatus() == status::RUNNING || step.getStatus() == status::UNDOING);
}

/// Returns the id of a message or timer, which follows from its record alone. A message therefore
/// keeps its crashes when it is set aside, and a timer that is set again starts without any.
work_id work_id_of(StoredMessage::Reader pending) {
  work_id id = 0;
  const auto add = [&id](std::uint64_t part) {
    id = (id ^ part) * 0x9e3779b97f4a7c15u + (id >> 32);
  };
  const auto add_address = [&](message::EntityAddress::Reader address) {
    add(key_hash(address.getName().cStr()));
    add(key_hash(text_of(address.getKey())));
  };
  add_address(pending.getReceiver());
  add(pending.getType());

  // After a crash in the handler of its answer, an effect runs again, and sends a new answer. With
  // a new id each time, that answer would never become a dead letter.
  if (is_answer_of_effect(pending)) {
    add(key_hash(pending.getAnsweredEffectId().cStr()));
    add(pending.getTicket());
  } else {
    add_address(pending.getSender());
    add(key_hash(pending.getSender().getService().cStr()));
    add(key_hash(pending.getName().cStr()));
    add(static_cast<std::uint64_t>(pending.getCreatedMillis()));
    add(pending.getNumber());
  }
  return id | 1;  // Never 0, which means no item.
}

}  // namespace

handler_input input_of_call(message::Invoke::Reader request, const detail::handler_info& handler,
                            bool is_from_program) {
  handler_input input{
      .call = request, .handler = &handler, .needs_access = handler.allow && !is_from_program};
  if (request.getAcceptsLateReply() && request.getIdempotencyKey() != 0) {
    input.request_id = keyed_request_id(request);
    input.fingerprint = fingerprint_of_call(request);
  }
  return input;
}

std::string scheduled_name(section part, std::string_view name) {
  if (part == section::procedure) return std::string{scheduled_procedure_prefix}.append(name);
  if (part == section::reply) return std::string{scheduled_reply_prefix}.append(name);
  return std::string{name};
}

dispatcher::dispatcher(dispatch_environment& environment, record_view& records)
    : environment_(environment),
      records_(records),
      outbox_(environment, records),
      runner_(environment, outbox_, [this](const transaction_result& result) {
        // This runs after each transaction. Record whether it has only freed space, for finish().
        // An operator's park rule also applies to the effects that have just started.
        if (result.only_deletes)
          outcomes_.note_reclaiming();
        else
          outcomes_.note_growth();
        for (const auto& name : result.started_effects) effects_.apply_park_rules(name);
      }) {}

void dispatcher::finish() {
  // A request that only frees space must succeed even on a node that is full.
  if (outcomes_.has_only_reclaimed()) records_.use_reserve();
}

// -- Client requests

void dispatcher::invoke(message::Invoke::Reader request, capnp::MessageBuilder& reply) {
  const auto* entity = environment_.find_entity(request.getEntity().cStr());
  if (entity == nullptr)
    throw rejected{"service " + environment_.service_name() + " has no entity type " +
                   request.getEntity().cStr()};
  const auto key = text_of(request.getKey());
  detail::check_entity_key(key);

  // Three kinds of request run no handler of their own. The first asks about an open request.
  if (request.hasResume()) return resume(*entity, request, reply.initRoot<message::LateReply>());

  // The second only looks for the request that an earlier attempt has opened.
  if (request.getFindsFirstAttempt()) {
    find_late_reply({.call = request, .fingerprint = fingerprint_of_call(request)},
                    keyed_request_id(request), reply.initRoot<message::LateReply>());
    records_.read_only();
    return;
  }

  // The third reads the entity's state.
  if (request.getType() == state_read_type) return read_state(*entity, request, reply);

  // During a rolling upgrade, the node that took the call may run another version than this one.
  const auto* handler = entity->find(request.getType());
  if (handler == nullptr)
    throw rejected_as<message::Reason::UNPROCESSABLE>{
        fmt::format("{} has no handler for the request type @0x{:x} in this version of the program",
                    entity->name, request.getType())};
  check_request(handler->request, request.getBody(), handler->is_public);
  if (handler->has_responder && !request.getAcceptsLateReply())
    throw unknown_field_error{handler->name() +
                              " replies later in this version of the program, "
                              "but not on the node that took the request; finish the upgrade"};

  // Run the handler. Its exception rejects the whole request.
  if (handler->is_read_only) records_.read_only();
  try {
    call({entity, handler}, input_of_call(request, *handler, records_.is_from_program()), reply);
  } catch (...) {
    throw inner_rejection{environment_.explain_exception(*handler, request.getBody())};
  }
  finish();
}

void dispatcher::read_state(const detail::receiver_info& entity, message::Invoke::Reader request,
                            capnp::MessageBuilder& reply) {
  records_.read_only();
  if (entity.read_check && !records_.is_from_program()) {
    const auto& check = *entity.read_check;
    try {
      small_message_builder no_reply;
      call({&entity, &check}, {.call = request, .handler = &check, .needs_access = true}, no_reply);
    } catch (...) {
      throw inner_rejection{environment_.explain_exception(check, {})};
    }
  }

  const stored_record<capnp::AnyPointer> state{
      records_.get(stored_key_in_kind(entity.name, text_of(request.getKey())))};
  reply.getRoot<capnp::AnyPointer>().set(*state);
}

void dispatcher::resume(const detail::receiver_info& entity, message::Invoke::Reader request,
                        message::LateReply::Builder out) {
  const std::string id = request.getResume();
  find_late_reply({.call = request}, id, out);
  // Most clients only poll the request, which changes nothing.
  const bool must_cancel = request.getCancels() && out.isOpen();
  if (!must_cancel) {
    records_.read_only();
    return;
  }

  try {
    runner_.cancel_request({entity, text_of(request.getKey())}, id,
                           "the client has cancelled the request", canceller::sender);
  } catch (...) {
    throw inner_rejection{runner_.explain_exception("the handler of a cancellation")};
  }

  // The request may stay open until its flow has been undone, so read its state again.
  find_late_reply({.call = request}, id, out);
}

void dispatcher::call(const target& to, const handler_input& input, capnp::MessageBuilder& reply) {
  const auto request = *input.call;
  const auto run_with = [&](capnp::MessageBuilder& handler_reply) {
    detail::invocation run{text_of(request.getKey()), records_.now_ms(), request.getBody(),
                           handler_reply};
    return runner_.handle({*to.entity, run.key}, input, run);
  };
  // A plain call has its reply when the handler returns. Any other call may stay open, and gets a
  // LateReply, which holds either the reply or the id of the open request.
  if (!request.getAcceptsLateReply()) {
    run_with(reply);
    return;
  }

  // This may be the retry of a call that has opened a request. The request's id follows from the
  // idempotency key, so the retry finds it even after days, and the handler does not run again.
  auto late = reply.initRoot<message::LateReply>();
  if (!input.request_id.empty() && find_late_reply(input, input.request_id, late)) return;

  // Backpressure: the messages or effects of this entity type are queuing up, and one more open
  // request would add to these queues.
  if (to.handler->has_responder && !environment_.admits_request(to.entity->name))
    throw overload_error{"the service is overloaded: the earlier messages or effects of " +
                         to.entity->name + " wait too long for their turn; retry later"};

  small_message_builder immediate;
  const auto result = run_with(immediate);
  late.setId(result.request_id);

  // The handler has replied at once, either by returning or through its responder.
  if (result.request_id.empty() || result.reply) {
    late.setReply(data_of(result.reply ? *result.reply : to_bytes(immediate)));
    return;
  }

  // The request has stayed open. If it has started a flow, that flow may have replied meanwhile, so
  // read the stored result.
  find_late_reply(input, result.request_id, late);
  if (late.isOpen()) environment_.count_opened_request(to.entity->name);
}

bool dispatcher::find_late_reply(const handler_input& input, std::string_view id,
                                 message::LateReply::Builder out) const {
  const auto request = *input.call;

  // The record is in one section while the request is open, and in another once it has ended.
  const auto name = owner_name(request.getEntity().cStr(), text_of(request.getKey())).append(id);
  auto bytes = outbox_.get(section::request, name);
  const stored_message found{bytes ? std::move(bytes) : outbox_.get(section::reply, name)};
  out.setId(std::string{id});

  // Without a caller, the record is missing, or the request came from another entity.
  if (!found->getRequest().hasCaller()) return false;

  // Only the caller of a request may see its reply, so anybody else learns nothing. A retry that
  // differs from the first call in type, caller or body has reused the idempotency key by mistake.
  // Release 0.1.0 has stored the program's own requests without a user.
  const auto owner = found->getRequest().getCaller();
  const auto user = request.getCaller().getUser();
  const bool is_same_user =
      owner.getUser() == user || (owner.getUser() == "" && user == program_user);
  const bool is_same_caller = is_same_user && owner.getName() == request.getCaller().getName();
  const bool is_same = found->getType() == request.getType() && is_same_caller;
  const bool is_retry = input.fingerprint != 0;
  if (is_retry && (!is_same || input.fingerprint != found->getRequest().getFingerprint()))
    throw inner_rejection{{message::Reason::MALFORMED,
                           "a different request was executed under the same Idempotency-Key"}};
  if (!is_same) return false;

  // The record holds no answer while the request is open.
  const auto result = found->getAnswer();
  if (result.isNone()) out.setOpen();
  if (result.isReply()) out.setReply(result.getReply());
  if (result.isRejection()) out.setCancelled(result.getRejection());
  if (found->hasErrorCode()) out.setErrorCode(found->getErrorCode());
  return true;
}

// -- Messages and timers

dispatcher::target dispatcher::find_target(StoredMessage::Reader pending) const {
  const auto* entity = environment_.find_entity(pending.getReceiver().getName().cStr());
  if (entity == nullptr || !is_for_program(pending)) return {entity};
  return {entity, entity->find(pending.getType(), is_answer(pending))};
}

/// The functions of a flow that a handler makes due run in the same log entry, and so belong to
/// that handler's work. Only the framework's own messages and the answers that a step awaits need
/// another name.
running_work dispatcher::work_of(const target& to, StoredMessage::Reader pending) const {
  const auto receiver = pending.getReceiver();
  const auto* label =
      to.handler != nullptr ? to.handler->label : label_of_flow(receiver.getName().cStr());
  return running_work::of_item(label, text_of(receiver.getKey()), work_id_of(pending));
}

rejection dispatcher::explain_exception(const running_work& work, const char* label) {
  std::optional<rejection> cause;
  environment_.supervise(work, [&] { cause = runner_.explain_exception(label); });
  return *cause;
}

const char* dispatcher::label_of_flow(std::string_view entity) const {
  return intern_handler_label(
      fmt::format("steps and cancellations of {} of {}", entity, environment_.service_name()));
}

/// Work waits in these cases, which are checked in this order:
/// 1. Its sender wants an answer, but this node does not know the sender's service.
/// 2. This version of the program cannot handle it, or would drop a field of a newer one.
/// 3. It is a timer whose handler would add to a full backlog.
/// 4. Its handler, or the merge function of its entity, is parked after a crash.
std::optional<std::string> dispatcher::reason_to_wait(StoredMessage::Reader pending,
                                                      queue_position position) {
  if (auto reason = reason_to_hold_answer(pending)) return reason;
  if (outcomes_.find_park_rule(pending) || !runs_code(pending)) return std::nullopt;
  if (auto reason = reason_to_upgrade(pending)) return reason;

  const auto work = work_of(find_target(pending), pending);
  if (auto reason = environment_.reason_of_postponed(work.subject.item)) {
    const bool may_still_apply =
        !records_.drops_unknown_fields() || kind_of(pending) == work_kind::timer;
    if (may_still_apply) return describe(pending.getReceiver()) + ": " + *reason;
  }
  if (environment_.has_crashed_twice(work)) return std::nullopt;  // It becomes a dead letter.
  if (auto reason = environment_.reason_to_park(work, position)) return reason;
  return reason_of_parked_merge(pending.getReceiver());
}

std::optional<std::string> dispatcher::reason_to_hold_answer(StoredMessage::Reader pending) {
  if (!pending.getWantsAnswer() || outbox_.can_answer(pending)) return std::nullopt;
  const auto sender = pending.getSender();
  return fmt::format("{} wants an answer, but this node has no service {}; finish the upgrade",
                     describe(sender), sender.getService().cStr());
}

/// Returns false for an abandonment, and for the cancellation of a request that has already ended.
bool dispatcher::runs_code(StoredMessage::Reader pending) {
  if (is_abandonment(pending)) return false;
  return !is_cancellation(pending) || find_by_ticket(outbox_, pending);
}

/// Returns why the state of `entity` cannot be read at the moment, or nullopt. Its work then waits
/// alone, instead of failing the request that also carries the work of other entities.
std::optional<std::string> dispatcher::reason_of_parked_merge(
    message::EntityAddress::Reader entity) {
  if (!environment_.is_multi_writer() || !environment_.remembers_crashes()) return std::nullopt;
  try {
    (void)records_.get(stored_key_in_kind(entity.getName().cStr(), text_of(entity.getKey())));
  } catch (const parked_error& parked) {
    return std::string{"the handler "} + parked.work.handler + " is parked after a crash";
  } catch (...) {
    // The entity's handler will meet the same failure, and report it.
    (void)rejection_from_exception();
  }
  return std::nullopt;
}

/// Returns what this version of the program lacks in order to handle `pending`, or nullopt. It may
/// lack a step that the receiver's flow has started, the receiver's type, the handler, or a field
/// that the message sets.
std::optional<std::string> dispatcher::reason_to_upgrade(StoredMessage::Reader pending) {
  const auto sender = pending.getSender();
  const auto receiver = pending.getReceiver();
  const auto [entity, handler] = find_target(pending);
  const bool is_from_framework = !is_for_program(pending);
  bool needs_handler = !is_from_framework;

  // Reading the flow costs a lookup, so do it only if there can be one. That is so if the entity's
  // type has steps. An earlier version may also have started a flow, which shows in an input of a
  // step, or in a message of the framework.
  const bool may_have_flow = entity != nullptr && (!entity->steps.empty() ||
                                                   is_input_of_step(pending) || is_from_framework);
  if (may_have_flow) {
    const stored_record<message::EntitySummary> summary{
        outbox_.get(section::summary, owner_at(receiver))};
    if (const auto step = find_unknown_step(*entity, summary->getFlow()); !step.empty())
      return describe(receiver) + " " + unknown_step_text(step);

    // A step can await an answer without a handler. The answer needs one only if the sending
    // version had one, and the step is still running.
    if (kind_of(pending) == work_kind::answer && pending.getStep() != 0)
      needs_handler &= pending.getNeedsHandler() && may_succeed(summary->getFlow(), pending);
  }

  // This version must also know the message's type, and every field that it sets.
  if (entity == nullptr || (handler == nullptr && needs_handler))
    return fmt::format(
        "{} has no handler for the message type @0x{:x} from {}; finish the upgrade, restore the "
        "handler, or run `pending park {} @0x{:x} --all-keys`",
        describe(receiver), pending.getType(), describe(sender), receiver.getName().cStr(),
        pending.getType());
  if (handler != nullptr) {
    const stored_record<capnp::AnyPointer> body{pending.getBody()};
    if (const auto unknown = find_unknown_field(handler->request, *body))
      return fmt::format("a message from {} to {} sets {}; finish the upgrade", describe(sender),
                         describe(receiver), *unknown);
  }
  return std::nullopt;
}

/// A message has one of three fates. It is handled now, it is set aside, or its channel waits.
dispatch_result dispatcher::receive(StoredMessage::Reader pending) {
  // Setting a message aside lets its channel continue. Only a service with one leader has one log,
  // which orders such messages. The channel also waits if too much is set aside already, so that
  // the senders feel the backpressure.
  const bool has_one_log = !environment_.is_multi_writer();
  const auto can_set_aside = [&] {
    return has_one_log && environment_.aside_bytes() < environment_.limits().outbox_bytes &&
           environment_.has_backlog_room(environment_.service_name(), aside_destination,
                                         /*entity=*/"");
  };
  auto reason = reason_to_wait(pending);
  if (reason && !can_set_aside()) reason = reason_to_wait(pending, queue_position::holds_up_others);

  // A message must not overtake the earlier messages to its entity that are set aside. The
  // exception is an abandonment whose request is open: the operator uses it to end a flow that is
  // stuck, so it must not get stuck too.
  const bool may_overtake = is_abandonment(pending) && find_by_ticket(outbox_, pending);
  const bool must_keep_order = has_one_log && !may_overtake;
  if (!reason && must_keep_order && has_messages_aside(outbox_, pending.getReceiver()))
    reason = reason_of_aside(pending.getReceiver());

  if (!reason) {
    if (handle(pending)) return ran{};
    reason = reason_to_wait(pending);
  }

  if (!can_set_aside()) return waits{reason.value_or("")};
  outcomes_.note_growth();
  set_aside(outbox_, pending);
  return ran{};
}

std::string dispatcher::reason_of_aside(message::EntityAddress::Reader entity) {
  // The oldest message holds up the others. The list has at most one name.
  for (const auto& oldest : outbox_.names(section::aside, owner_at(entity), "", /*count_max=*/1)) {
    auto reason = reason_to_wait(*stored_message{outbox_.get(section::aside, oldest)});
    if (reason) return *reason;
  }
  return "earlier messages to " + describe(entity) + " are set aside";
}

dispatch_result dispatcher::resume_entity(std::string_view owner) {
  const auto procedure_name = resume_procedure_name(owner);
  const stored_message procedure{outbox_.get(section::procedure, procedure_name)};
  if (!procedure.exists()) return nothing_due{};

  // Find the oldest message. The search starts behind the last handled one, because RocksDB would
  // otherwise step over the tombstones of all handled messages each time.
  const auto names = outbox_.names(section::aside, owner, text_of(procedure->getJob().getAfter()),
                                   /*count_max=*/1);
  if (names.empty()) {
    // No message is left, so the entity receives its messages directly again.
    outcomes_.note_reclaiming();
    outbox_.erase(section::procedure, procedure_name);
    return ran{};
  }

  const std::string bytes{*outbox_.get(section::aside, names.front())};
  const stored_message pending{bytes};
  auto reason = reason_to_wait(*pending);

  // The message may still be unable to run. If an operator has failed the entity's flow, the
  // answers to its undos may be queued behind this message, and the flow would never end. A message
  // that does not belong to the flow is then parked, provided that its sender can be told.
  const bool may_park = is_failed_by_operator(*procedure) && is_for_program(*pending) &&
                        !is_input_of_step(*pending) &&
                        (!pending->getWantsAnswer() || outbox_.can_answer(*pending));
  if (reason && !may_park) return waits{std::move(*reason)};

  // Handle the message and consume it in one log entry.
  if (reason)
    outcomes_.fail(work_id_of(*pending), *pending, failure_kind::parked, *reason);
  else if (!handle(*pending))
    return waits{reason_to_wait(*pending).value_or("")};

  // Read the procedure again, because an abandonment changes it.
  const stored_message current{outbox_.get(section::procedure, procedure_name)};
  outbox_.put(section::procedure, procedure_name, edited_copy(*current, [&](auto changed) {
                changed.getJob().setAfter(data_of(names.front()));
              }));
  outbox_.erase(section::aside, names.front());
  return ran{};
}

bool dispatcher::handle(StoredMessage::Reader pending) {
  const auto to = find_target(pending);
  const auto running = work_of(to, pending);
  const auto work = running.subject.item;

  // Work that an operator has parked, or that has crashed two nodes, runs no handler.
  if (const auto rule = outcomes_.find_park_rule(pending)) {
    outcomes_.park(work, pending, *rule);
    return true;
  }
  if (environment_.has_crashed_twice(running)) {
    outcomes_.park_after_crashes(work, pending);
    return true;
  }

  try {
    environment_.supervise(running, [&] { run_message(to, pending); });
  } catch (const parked_error&) {
    throw;  // A merge function has just been parked. The work has not failed, and comes again.
  } catch (const dropped_field_error& refusal) {
    if (environment_.postpone(work, refusal.what())) return false;
    on_handler_exception(to, pending, work);
  } catch (const backlog_error& refusal) {
    if (environment_.postpone(work, refusal.what())) return false;
    on_handler_exception(to, pending, work);
  } catch (...) {
    on_handler_exception(to, pending, work);
  }
  return true;
}

/// What happens if the handler throws depends on the work:
/// - If it rejects an input of a step (not of an undo), the step fails, and the flow starts to
///   undo.
/// - Otherwise, the sender gets the failure as its answer, or a dead letter is stored.
void dispatcher::on_handler_exception(const target& to, StoredMessage::Reader pending,
                                      work_id work) {
  const auto cause = explain_exception(work_of(to, pending), to.label());

  // Failing the step is the flow's normal reaction to a rejection, and needs no dead letter.
  const bool fails_step =
      is_handler_rejection(cause.reason) && is_input_of_step(pending) && !pending.getIsUndo();
  if (fails_step) {
    try {
      runner_.skip({*to.entity, text_of(pending.getReceiver().getKey())}, pending, cause.text,
                   cause.code);
      environment_.count(kind_of(pending), pending, "rejected");
      return;
    } catch (const rejected&) {
      // Failing the step cancels its timers, which may exceed the limits of one transaction.
      // Store a dead letter instead, so that the channel keeps moving.
    }
  }

  if (cause.reason != message::Reason::INTERNAL_ERROR)
    return outcomes_.fail(work, pending, failure_kind::rejected, cause.text, cause.code);
  // The exception is a bug, and its text may reveal internals. A dead letter gets the text, since
  // only operators see it. An answer does not, since the sender may pass it on to a client.
  outcomes_.fail(
      work, pending, failure_kind::internal_error,
      pending.getWantsAnswer() ? cause.text : "internal error: " + rejection_from_exception().text);
}

bool dispatcher::speculate(speculation& ahead, StoredMessage::Reader pending) {
  const auto to = find_target(pending);

  // Run ahead only what handle() will run. The handler of a message that must wait, or that will be
  // parked, might misread the message or crash the node.
  if (to.handler == nullptr || reason_to_wait(pending)) return false;
  if (has_messages_aside(outbox_, pending.getReceiver())) return false;
  if (outcomes_.find_park_rule(pending)) return false;
  const auto work = work_of(to, pending);
  if (environment_.has_crashed_twice(work)) return false;

  return ahead.add({*to.entity, text_of(pending.getReceiver().getKey())},
                   {.pending = pending, .handler = to.handler}, work);
}

bool dispatcher::speculate(speculation& ahead, std::string_view name) {
  const stored_message timer{outbox_.get(section::timer, name)};
  return timer->getDueMillis() <= records_.now_ms() && speculate(ahead, *timer);
}

dispatch_result dispatcher::fire(std::string_view scheduled, bool only_reclaims) {
  // The relay's index and clock may be out of date, so check that the work exists and is due.
  const auto [part, name] = parse_scheduled_name(scheduled);
  const auto stored = outbox_.get(part, name);
  if (!stored) return nothing_due{};
  const std::string bytes{*stored};  // The handler may replace the record.
  // A reply that is kept for a client is due when it expires.
  const stored_message timer{bytes};
  const auto due_ms = part == section::reply
                          ? timer->getCreatedMillis() + environment_.limits().reply_retention_ms
                          : timer->getDueMillis();
  if (due_ms > records_.now_ms()) return nothing_due{};

  // A node that is short of space runs only what is certain to free some: the sweep of a cleared
  // table's rows, and the expiry of a reply.
  const bool is_sweep =
      part == section::procedure && timer->getJob().getKind() == message::Job::Kind::SWEEP_TABLE;
  if (only_reclaims && !is_sweep && part != section::reply) return nothing_due{};

  if (part == section::procedure) {
    if (timer->getJob().getKind() == message::Job::Kind::RESUME_ENTITY)
      return resume_entity(name.substr(resume_procedure_name("").size()));
    if (!run_procedure(*this, name, *timer)) return nothing_due{};
  } else if (part == section::reply) {
    outcomes_.note_reclaiming();
    outbox_.erase(part, name);
  } else {
    // Suppose that an entity waits for an approval, with a timer as its timeout. The approval has
    // come in time, but was set aside until an upgrade. It must run before the timer, which stays
    // due, and fires in a later request.
    if (has_run(resume_entity(owner_at(timer->getReceiver())))) return ran{};
    if (auto reason = reason_to_wait(*timer)) return waits{std::move(*reason)};

    // Erasing a timer and running its handler are one log entry.
    outbox_.erase(part, name);
    if (!handle(*timer)) outbox_.put(part, name, bytes);
  }
  return ran{};
}

void dispatcher::run_message(const target& to, StoredMessage::Reader pending) {
  // The framework's own messages have no handler in the program.
  if (is_abandonment(pending)) return on_abandonment(pending);
  const auto key = text_of(pending.getReceiver().getKey());
  if (is_cancellation(pending))
    return on_cancellation({any_entity(pending.getReceiver().getName().cStr()), key}, pending,
                           canceller::sender);
  if (is_continuation(pending))
    return runner_.continue_flow({*to.entity, key}, pending, is_replayed(pending));

  // The version that sent the message had a handler for its answer, but this version has none. The
  // step continues without it.
  if (to.handler == nullptr && is_for_program(pending) && pending.getNeedsHandler())
    return runner_.skip({*to.entity, key}, pending, "this version lacks the answer's handler");

  const auto answered = pending.getAnswer();
  const auto empty_type = capnp::typeId<message::Empty>();
  const auto reply_type = to.handler != nullptr ? to.handler->reply.getProto().getId() : empty_type;
  // An answer carries the reply of the other entity, which must have the type that the handler
  // expects. The reply of a child flow that has failed is in a field of its own. If the handler or
  // the other entity declares no reply type, the handler gets a reply with default values.
  const auto reply_bytes =
      answered.isReply() ? answered.getReply() : pending.getChildFlow().getReply();
  const bool has_reply =
      reply_bytes.size() > 0 && reply_type != empty_type && pending.getReplyType() != empty_type;
  if (has_reply && reply_type != pending.getReplyType())
    throw rejected{
        fmt::format("{} expects the reply type {} for {}, but {} replied with another type",
                    to.entity->name, to.handler->reply.getShortDisplayName().cStr(),
                    to.handler->name(), describe(pending.getSender()))};

  // Run the handler. For an answer, it also gets the reply or the rejection.
  // The key may be invalid, because a fan-out takes its receivers' keys from the rows of a table.
  detail::check_entity_key(key);
  const stored_record<capnp::AnyPointer> body{
      pending.hasBody() ? record_bytes{text_of(pending.getBody())} : std::nullopt};
  const stored_record<capnp::AnyPointer> answer_reply{has_reply ? record_bytes{text_of(reply_bytes)}
                                                                : std::nullopt};
  small_message_builder reply;
  detail::invocation run{key,
                         records_.now_ms(),
                         *body,
                         reply,
                         {.key = text_of(pending.getSender().getKey()),
                          .is_done = answered.isReply(),
                          .reply = *answer_reply,
                          .rejection = answered.isRejection() ? answered.getRejection().cStr() : "",
                          .has_internal_error = pending.getHasInternalError(),
                          .is_abandoned = pending.getIsAbandoned(),
                          .name = pending.getName().cStr(),
                          .error_code = pending.getErrorCode().cStr()}};
  const auto result =
      runner_.handle({*to.entity, key}, {.pending = pending, .handler = to.handler}, run);
  environment_.count(kind_of(pending), pending, "done");

  // A request that stays open is answered later, when the entity replies.
  const bool has_replied = result.request_id.empty() || result.reply;
  if (pending.getWantsAnswer() && has_replied)
    outcomes_.succeed(pending, reply_type, result.reply ? *result.reply : to_bytes(reply));
}

// -- Cancellations

const detail::receiver_info& dispatcher::any_entity(std::string_view name) {
  if (const auto* known = environment_.find_entity(name)) return *known;
  missing_entity_ = std::make_unique<detail::receiver_info>();
  missing_entity_->name = name;
  return *missing_entity_;
}

/// Cancels the open request that `pending` names, if it has not ended. The entity may refuse by
/// throwing `rejected`. That is no failure: the request stays open, and will get its reply.
void dispatcher::on_cancellation(const entity_run& entity, StoredMessage::Reader pending,
                                 canceller by) try {
  const stored_record<message::OpenRequest> request{find_by_ticket(outbox_, pending)};
  if (request.exists())
    runner_.cancel_request(entity, request->getId(), "the sender has cancelled the request", by);
} catch (const rejected&) {
  if (!is_handler_rejection(rejection_from_exception().reason)) throw;
}

/// Fails the flow that serves the request that `pending` names, because an operator has abandoned
/// the flow of the request's sender.
void dispatcher::on_abandonment(StoredMessage::Reader pending) {
  const auto child = pending.getReceiver();
  const stored_record<message::OpenRequest> request{find_by_ticket(outbox_, pending)};
  const stored_record<message::EntitySummary> summary{
      outbox_.get(section::summary, owner_at(child))};
  const auto flow = summary->getFlow();

  // Abandon only the flow that serves this request, and only if it has not come to its end.
  const bool serves_request = request.exists() && flow.getRequest() == request->getId();
  const bool is_running = is_unfinished(flow) && flow.getDue() != message::Flow::Function::FINISHED;
  if (serves_request && is_running)
    fail_entity(child.getName().cStr(), text_of(child.getKey()), pending.getFailure().cStr(),
                /*abandons=*/true);
}

bool dispatcher::fail_entity(std::string_view entity, std::string_view key, std::string_view reason,
                             bool abandons) {
  detail::check_entity_key(key);
  const auto& type = any_entity(entity);
  const auto procedure_name = resume_procedure_name(owner_name(entity, key));
  const stored_message procedure{outbox_.get(section::procedure, procedure_name)};
  const stored_record<message::EntitySummary> summary{
      outbox_.get(section::summary, owner_name(entity, key))};

  // A flow that is already undoing may be healthy, and only be held up by messages that are set
  // aside. The operator's first command then leaves the flow alone, and just lets those messages be
  // parked. A second command, or one that abandons, fails the flow itself.
  const bool is_first_command = procedure.exists() && !is_failed_by_operator(*procedure);
  const bool only_frees_undos = is_first_command && !abandons &&
                                summary->getFlow().getPhase() == message::Flow::Phase::UNDOING &&
                                find_unknown_step(type, summary->getFlow()).empty();
  if (!only_frees_undos) {
    const bool has_failed = runner_.fail_entity({type, key}, reason, abandons);
    if (!has_failed) return false;
  }

  // Record the command in the resume procedure. From now on, resume_entity() parks the messages
  // that cannot be handled, instead of waiting for an upgrade.
  if (procedure.exists())
    outbox_.put(section::procedure, procedure_name, edited_copy(*procedure, [&](auto changed) {
                  changed.setFailure(shortened(reason));
                }));
  return true;
}

void dispatcher::close_request(message::EntityAddress::Reader address, const std::string& id,
                               std::string_view reason) {
  const entity_run entity{any_entity(address.getName().cStr()), text_of(address.getKey())};
  const auto work = running_work::of_item(label_of_flow(entity.type.name), entity.key,
                                          key_hash(owner_at(address) + id));

  // The request must end in any case. The first round runs the entity's handler for cancellations,
  // unless that is parked. If the handler throws, the second round ends the request without running
  // any code of the program.
  for (const auto by : {canceller::human_operator, canceller::discard}) {
    try {
      const bool runs_handler = by != canceller::discard;
      if (runs_handler && environment_.reason_to_park(work, queue_position::waits_alone)) continue;
      environment_.supervise(work, [&] { runner_.cancel_request(entity, id, reason, by); });
      return;
    } catch (...) {
      // Nobody receives this rejection, so only the side effects of the conversion matter.
      (void)explain_exception(work, "the handler of a cancellation");
    }
  }
}

// -- Dead letters

void dispatcher::handle_again(StoredMessage::Reader letter) {
  // No pause applies, because the operator has chosen this letter, and a crash counts against the
  // operator's request.
  auto reason = reason_to_hold_answer(letter);
  if (!reason && runs_code(letter)) reason = reason_to_upgrade(letter);
  if (reason) throw rejected{*reason};
  const auto to = find_target(letter);
  try {
    run_message(to, letter);
  } catch (...) {
    throw inner_rejection{explain_exception(work_of(to, letter), to.label())};
  }
}

void dispatcher::skip(StoredMessage::Reader letter, std::string_view reason) {
  const entity_run entity{any_entity(letter.getReceiver().getName().cStr()),
                          text_of(letter.getReceiver().getKey())};
  // A cancellation still ends its request. If a flow or the entity waits for any other letter, it
  // stops waiting.
  if (is_cancellation(letter))
    on_cancellation(entity, letter, canceller::discard);
  else if (!is_abandonment(letter) && is_tracked(letter))
    runner_.skip(entity, letter, reason);
}

}  // namespace understudy::entities
