#include "runtime/entity/dispatcher.hpp"

#include "runtime/ensure.hpp"
#include "runtime/mutants.hpp"
#include "runtime/service/execute.hpp"
#include "runtime/service/unknown_fields.hpp"

#include <fmt/format.h>

#include "messages/empty.capnp.h"

namespace understudy::entities {

namespace {

/// The size to which the text of a rejection is cut in an answer or a dead letter.
constexpr std::size_t rejection_bytes_max = 1024;

void set_address(message::EntityAddress::Builder address, const std::string& service,
                 const std::string& name, std::string_view key) {
  address.setService(service);
  address.setName(name);
  address.setKey(data_of(key));
}

std::string timer_name(const std::string& entity, std::string_view key,
                       const detail::outgoing_message& timer) {
  return fmt::format("{}/{:x}/{}/{}{}", entity, timer.type.getProto().getId(), timer.key.size(),
                     timer.key, key);
}

std::string shortened(std::string_view reason) {
  if (reason.size() <= rejection_bytes_max) return std::string{reason};
  auto size = rejection_bytes_max;
  while (size > 0 && (reason[size] & 0xc0) == 0x80) --size;  // Keep UTF-8 sequences whole.
  return std::string{reason.substr(0, size)} + "...";
}

}  // namespace

/// An outgoing message or timer that has passed all checks.
struct dispatcher::prepared_message {
  const detail::outgoing_message& source;
  located_receiver to;
  std::string body = {};
  std::uint32_t partition = 0;  ///< The partition of a receiving entity.

  bool is_timer() const { return source.receiver_class == nullptr; }
  bool is_effect() const { return source.is_for_effect; }
  /// Returns `SERVICE/EFFECT` or `SERVICE/PARTITION`.
  std::string destination() const {
    return to.service->name() + '/' + (is_effect() ? to.info->name : std::to_string(partition));
  }
};

std::string describe(message::EntityAddress::Reader address) {
  const std::string name = address.getName();
  return address.getKey().size() == 0 ? name
                                      : name + "[" + escape_key(text_of(address.getKey())) + "]";
}

// -- Client requests

void dispatcher::invoke(message::Invoke::Reader request, capnp::MessageBuilder& reply) {
  const auto* entity = owner_.find(request.getEntity().cStr());
  if (entity == nullptr || entity->kind != detail::receiver_kind::entity)
    throw rejected{"service " + owner_.name() + " has no entity type " +
                   request.getEntity().cStr()};
  const auto key = text_of(request.getKey());
  detail::check_entity_key(key);
  if (request.getType() == 0) {
    records_.read_only();
    owner_.index.with(records_.partition().index, [](partition_work& work) { ++work.read_count; });
    const stored_record<capnp::AnyPointer> state{
        records_.get(stored_entity_key(entity->name, key))};
    return reply.getRoot<capnp::AnyPointer>().set(*state);
  }
  const auto* handler = entity->find(request.getType());
  if (handler == nullptr)
    throw rejected{
        fmt::format("{} has no handler for the request type @0x{:x} in this version of the program",
                    entity->name, request.getType())};
  require_known_fields(handler->request, request.getBody());
  if (handler->is_read_only) records_.read_only();
  const work_scope scope{host_.crashes(), 0, handler->label};
  detail::invocation run{key, records_.now_ms(), request.getBody(), reply};
  try {
    run_handler({entity, handler}, run, /*is_client_request=*/true);
  } catch (...) {
    throw inner_rejection{
        rejection_from_handler(host_.node(), handler->label, handler->request, request.getBody())};
  }
}

// -- Messages and timers

dispatcher::target dispatcher::find_target(message::StoredMessage::Reader pending) const {
  const auto* entity = owner_.find(pending.getReceiver().getName().cStr());
  if (entity == nullptr || entity->kind != detail::receiver_kind::entity) return {};
  return {entity, entity->find(pending.getType(), !pending.getAnswer().isNone())};
}

std::string dispatcher::reason_to_wait(work_id work, message::StoredMessage::Reader pending) const {
  const auto* handler = find_target(pending).handler;
  if (handler == nullptr)
    return fmt::format(
        "{} has no handler for the message type @0x{:x} from {}; finish the upgrade, or restore "
        "the handler",
        describe(pending.getReceiver()), pending.getType(), describe(pending.getSender()));
  const auto sender = pending.getSender();
  const stored_record<capnp::AnyPointer> body{pending.getBody()};
  if (const auto unknown = find_unknown_field(handler->request, *body); !unknown.empty())
    return fmt::format("a message from {} to {} sets {}; finish the upgrade", describe(sender),
                       describe(pending.getReceiver()), unknown);
  if (pending.getWantsAnswer() && host_.find_service(sender.getService().cStr()) == nullptr)
    return fmt::format("{} wants an answer, but this node has no service {}; finish the upgrade",
                       describe(sender), sender.getService().cStr());
  if (host_.verdict(owner_, work) == crash_verdict::wait)
    return "a message to " + describe(pending.getReceiver()) +
           " has crashed a node, and will be retried once";
  return {};
}

void dispatcher::handle(work_id work, message::StoredMessage::Reader pending) {
  if (host_.verdict(owner_, work) == crash_verdict::park) return park(work, pending);
  try {
    const work_scope scope{host_.crashes(), work, find_target(pending).handler->label};
    run_message(pending);
  } catch (...) {
    fail_with_exception(work, pending);
  }
}

void dispatcher::fail_with_exception(work_id work, message::StoredMessage::Reader pending) {
  const auto cause = rejection_from_handler(host_.node(), find_target(pending).handler->label);
  if (cause.reason != message::Reason::INTERNAL_ERROR) return fail(work, pending, cause.text);
  // Only operators see a dead letter, whereas the sender may show its answer to a client.
  if (!pending.getWantsAnswer())
    return add_dead_letter(work, pending, "internal error: " + rejection_from_exception().text);
  send_answer(pending, [&](auto sent) {
    sent.getAnswer().setRejection(cause.text);
    sent.setHasInternalError(true);
  });
}

void dispatcher::replay(message::StoredMessage::Reader letter) {
  if (!letter.hasEffectId()) {
    if (auto reason = reason_to_wait(0, letter); !reason.empty()) throw rejected{reason};
    const auto* label = find_target(letter).handler->label;
    const work_scope scope{host_.crashes(), 0, label};
    try {
      return run_message(letter);
    } catch (...) {
      throw inner_rejection{rejection_from_handler(host_.node(), label)};
    }
  }
  const auto effect = letter.getReceiver();
  outbox_.start_effect(fmt::format("{}/{}", effect.getService().cStr(), effect.getName().cStr()),
                       [&](auto sent) {
                         sent.setSender(letter.getSender());
                         sent.setReceiver(effect);
                         sent.setType(letter.getType());
                         sent.setBody(letter.getBody());
                         sent.setWantsAnswer(letter.getWantsAnswer());
                         sent.setEffectId(letter.getEffectId());
                       });
}

void dispatcher::run_message(message::StoredMessage::Reader pending) {
  const auto to = find_target(pending);
  const auto answered = pending.getAnswer();
  const auto reply_type = to.handler->reply.getProto().getId();
  // An answer handler that declares no reply type accepts any reply.
  const bool has_reply = answered.isReply() && reply_type != capnp::typeId<message::Empty>();
  if (has_reply && reply_type != pending.getReplyType())
    throw rejected{
        fmt::format("{} expects the reply type {} for {}, but {} replied with another type",
                    to.entity->name, to.handler->reply.getShortDisplayName().cStr(),
                    to.handler->name(), describe(pending.getSender()))};
  const stored_record<capnp::AnyPointer> body{pending.getBody()};
  const stored_record<capnp::AnyPointer> answer_reply{
      has_reply ? record_bytes{text_of(answered.getReply())} : std::nullopt};
  small_message_builder reply;
  detail::invocation run{text_of(pending.getReceiver().getKey()),
                         records_.now_ms(),
                         *body,
                         reply,
                         {text_of(pending.getSender().getKey()), answered.isReply(), *answer_reply,
                          answered.isRejection() ? answered.getRejection().cStr() : "",
                          pending.getHasInternalError()}};
  run_handler(to, run, /*is_client_request=*/false);
  if (pending.getWantsAnswer()) succeed(pending, reply_type, to_bytes(reply));
}

// -- Running one handler

void dispatcher::run_handler(const target& to, detail::invocation& run, bool is_client_request) {
  const auto stored_key = stored_entity_key(to.entity->name, run.key);
  const auto stored = records_.get(stored_key);
  if (stored) run.state.load(*stored);
  host_.heartbeat().set_current_handler(to.handler->label);
  request_budget{host_.handler_bytes_max()}.run([&] { to.handler->run(run); });

  auto state = run.state.edited_bytes();
  detail::check_result_size(*to.handler, run, state ? state->size() : 0,
                            {host_.message_bytes_max(), host_.handler_bytes_max()});
  std::vector<prepared_message> prepared;
  for (const auto& outgoing : run.outgoing) {
    prepared.push_back(prepare(*to.entity, outgoing));
    // Messages and answers are never rejected for a backlog. Otherwise two full partitions that
    // send to each other would deadlock.
    if (is_client_request) check_backlog(prepared.back());
  }
  if (!is_client_request && size_in_bytes(run.reply) > host_.message_bytes_max())
    throw rejected{fmt::format("the reply to {} exceeds {} bytes", to.handler->label,
                               host_.message_bytes_max())};

  state_bytes_ += stored_key.size() + (state ? state->size() : 0);
  if (state && run.state.was_erased())
    records_.overwrite(stored_key, std::move(*state));
  else if (state)
    records_.put(stored_key, std::move(*state));
  else if (stored && run.state.was_erased())
    records_.erase(stored_key);
  for (const auto& each : prepared) store(*to.entity, run.key, each);
}

dispatcher::prepared_message dispatcher::prepare(const detail::receiver_info& sender,
                                                 const detail::outgoing_message& outgoing) const {
  prepared_message prepared{outgoing, {&sender, &owner_}};
  if (prepared.is_timer()) {
    detail::check_timer(sender, outgoing);
  } else {
    try {
      prepared.to = host_.locate(outgoing.receiver_class);
    } catch (const rejected& unregistered) {
      throw std::logic_error{unregistered.what()};  // A bug of the program, not a business rule.
    }
    if (!prepared.is_effect()) {
      detail::check_entity_key(outgoing.key);
      prepared.partition =
          prepared.to.service->partition_of_entity(prepared.to.info->name, outgoing.key);
    }
  }
  if (!outgoing.body) return prepared;
  prepared.body = to_bytes(*outgoing.body);
  // A struct that was copied from a newer state could otherwise block the channel forever.
  const stored_record<capnp::AnyPointer> body{prepared.body};
  if (const auto unknown = find_unknown_field(outgoing.type, *body); !unknown.empty())
    throw unknown_field_error{sender.name + " sends a message with " + unknown +
                              "; upgrade all nodes, or copy only the known fields"};
  return prepared;
}

void dispatcher::check_backlog(const prepared_message& prepared) const {
  if (prepared.is_timer() || mutant(bug::outbox_unbounded)) return;
  const auto partition = records_.partition();
  const auto destination = prepared.destination();
  const auto backlog =
      owner_.index.backlog_bytes(partition.index, destination, prepared.is_effect());
  if (backlog >= owner_.definition.outbox_bytes_max())
    throw overload_error{fmt::format(
        "the outbox of {} is full: {} bytes of messages are waiting for {}; try again later",
        group_name(owner_.name(), partition), backlog, destination)};
}

void dispatcher::store(const detail::receiver_info& sender, std::string_view key,
                       const prepared_message& prepared) {
  const auto& source = prepared.source;
  const auto type = source.type.getProto().getId();
  const auto fill = [&](message::StoredMessage::Builder sent) {
    set_address(sent.initSender(), owner_.name(), sender.name, key);
    set_address(sent.initReceiver(), prepared.to.service->name(), prepared.to.info->name,
                prepared.is_timer()    ? key
                : prepared.is_effect() ? std::string_view{}
                                       : source.key);
    sent.setType(type);
    sent.setBody(data_of(prepared.body));
    sent.setWantsAnswer(!prepared.is_timer() && sender.find(type, /*is_answer=*/true) != nullptr);
  };
  if (!prepared.is_timer())
    return prepared.is_effect()
               ? outbox_.start_effect(prepared.destination(), fill)
               : outbox_.send(prepared.to.service->name(), prepared.partition, fill);
  const auto name = timer_name(sender.name, key, source);
  if (!source.body) {
    if (outbox_.get(section::timer, name)) outbox_.erase(section::timer, name);
    return;
  }
  outbox_.put(section::timer, name, serialize<message::StoredMessage>([&](auto timer) {
                timer.setCreatedMillis(records_.now_ms());
                timer.setDueMillis(source.due_ms);
                fill(timer);
              }));
}

// -- Answers and dead letters

void dispatcher::succeed(message::StoredMessage::Reader pending, std::uint64_t type,
                         std::string_view reply) {
  if (!pending.getWantsAnswer()) return;
  send_answer(pending, [&](auto sent) {
    sent.getAnswer().setReply(data_of(reply));
    sent.setReplyType(type);
  });
}

void dispatcher::fail(work_id work, message::StoredMessage::Reader pending,
                      std::string_view reason) {
  if (!pending.getWantsAnswer()) return add_dead_letter(work, pending, reason);
  send_answer(pending, [&](auto sent) { sent.getAnswer().setRejection(shortened(reason)); });
}

void dispatcher::park(work_id work, message::StoredMessage::Reader pending) {
  add_dead_letter(work, pending, crashed_twice_text);
}

void dispatcher::send_answer(message::StoredMessage::Reader pending,
                             const outbox::message_filler& set_result) {
  const auto to = pending.getSender();
  const auto* to_service = host_.find_service(to.getService().cStr());
  ensure(to_service != nullptr);  // Otherwise the message would wait; see reason_to_wait().
  const auto partition = to_service->partition_of_entity(to.getName().cStr(), text_of(to.getKey()));
  outbox_.send(to.getService(), partition, [&](message::StoredMessage::Builder sent) {
    sent.setSender(pending.getReceiver());
    sent.setReceiver(to);
    sent.setType(pending.getType());
    sent.setBody(pending.getBody());
    set_result(sent);
  });
}

void dispatcher::add_dead_letter(work_id work, message::StoredMessage::Reader pending,
                                 std::string_view reason) {
  const auto text = shortened(reason);
  // A replayed effect that fails again gets the same dead letter id.
  const auto id = outbox_.add_dead_letter(
      pending.hasEffectId() ? key_hash(pending.getEffectId().cStr()) : work, pending, text);
  const auto subject = pending.getNumber() == 0
                           ? "a timer of "
                           : "a message from " + describe(pending.getSender()) + " to ";
  events_.push_back(fmt::format("{}{} became the dead letter {} of {}: {}", subject,
                                describe(pending.getReceiver()), id, owner_.name(), text));
}

}  // namespace understudy::entities
