// The outbox keeps its records in *sections*. These are the ones that this file relies on:
//
// - `message`: each message of a channel, under the channel's name and its number.
// - `tail` and `head`: the last message of a channel that was appended, and that was erased.
// - `effect`: each pending call to an outside system.
// - `sent`: an index from an entity to its pending effects, which also counts their attempts.
// - `serial`: the counters for unique numbers.
// - `dead`: the dead letters, which are messages that have failed and wait for an operator.
//
// The small records all reuse the type ChannelPosition. A *writer* is the replica that appends to a
// channel. With several writers, each has channels of its own. The *marks* of a message are the
// fields that its answer brings back to the sender (copy_marks()).
#include "actors/entity/work/outbox.hpp"

#include "actors/entity/operations/procedures.hpp"
#include "actors/entity/speculation.hpp"
#include "actors/entity/work/stored_effect.hpp"
#include "actors/entity/work/stored_work.hpp"
#include "runtime/core/calls/request_budget.hpp"
#include "runtime/core/ensure.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/storage/state/records_digest.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy::entities {

namespace {

/// Returns the name of the record in the section `sent` that refers to the effect `name`.
std::string sent_name(std::string_view name, message::StoredMessage::Reader effect) {
  const auto sender = effect.getSender();
  auto joined = timer_name(owner_name(sender.getName().cStr(), text_of(sender.getKey())),
                           effect.getType(), effect.getName().cStr());
  joined += '\0';
  joined += name;
  return joined;
}

}  // namespace

void check_size(std::string_view subject, std::size_t bytes, std::size_t bytes_max) {
  if (bytes > bytes_max)
    throw limit_error{fmt::format("{} {} bytes; the maximum is {}", subject, bytes, bytes_max)};
}

void copy_marks(message::StoredMessage::Reader from, message::StoredMessage::Builder to) {
  if (from.hasName()) to.setName(from.getName());
  to.setStep(from.getStep());
  to.setPosition(from.getPosition());
  to.setIsUndo(from.getIsUndo());
  to.setTicket(from.getTicket());
  to.setPurpose(from.getPurpose());
  to.setNeedsHandler(from.getNeedsHandler());
  effect_limits::read(from).write(to);
  to.setSequenceNumber(from.getSequenceNumber());
}

std::string timer_name(std::string_view owner, std::uint64_t type, std::string_view name) {
  return std::string{owner}.append(sortable_hex(type)).append(name);
}

std::string with_nonce(std::string id, std::uint64_t nonce) {
  if (nonce != 0) id.append("-").append(sortable_hex(nonce));
  return id;
}

std::string destination_of_effect(receiver_name to, std::string_view node) {
  if (node.empty()) return fmt::format("{}/{}", to.service, to.name);
  return fmt::format("{}/{}[{}]", to.service, to.name, node);
}

receiver_name receiver_of_destination(std::string_view destination) {
  const auto slash = destination.find('/');
  const auto rest = destination.substr(slash + 1);
  return {destination.substr(0, slash), rest.substr(0, rest.find('['))};
}

std::string_view effect_of_sent(std::string_view sent) {
  return sent.substr(sent.rfind('\0') + 1);
}

void set_address(message::EntityAddress::Builder address, receiver_name receiver,
                 std::string_view key) {
  // The views have no terminating zero, which the setters of a Text need.
  std::ranges::copy(receiver.service,
                    address.initService(static_cast<unsigned>(receiver.service.size())).begin());
  std::ranges::copy(receiver.name,
                    address.initName(static_cast<unsigned>(receiver.name.size())).begin());
  address.setKey(data_of(key));
}

std::string describe(message::EntityAddress::Reader address) {
  const std::string name = address.getName();
  return address.getKey().size() == 0 ? name
                                      : name + "[" + escape_key(text_of(address.getKey())) + "]";
}

std::string shortened(std::string_view text) {
  return cut_rejection_text(text, 1024);
}

bool is_after(message::StoredMessage::Reader sent, message::ChannelPosition::Reader last) {
  return std::pair{sent.getCreatedMillis(), sent.getNumber()} >
         std::pair{last.getCreatedMillis(), last.getNumber()};
}

record_bytes outbox::get(section part, std::string_view name) const {
  return records_.get(hidden_key{partition_, part, name}.stored());
}

void outbox::put(section part, std::string_view name, std::string value) {
  written_bytes_ += name.size() + value.size();
  records_.overwrite(hidden_key{partition_, part, name}.stored(), std::move(value));
}

void outbox::erase(section part, std::string_view name) {
  written_bytes_ += name.size();
  records_.erase(hidden_key{partition_, part, name}.stored());
}

std::vector<std::string> outbox::names(section part, std::string_view prefix,
                                       std::string_view after, std::size_t count_max) const {
  auto range = range_of_prefix(std::string{prefix});
  if (prefix.empty()) range.to = "\xff";  // No name starts with this byte.
  if (!after.empty()) range.from = std::max(range.from, std::string{after} + '\0');
  return names(part, range, count_max);
}

std::vector<std::string> outbox::names(section part, const key_range& range,
                                       std::size_t count_max) const {
  const auto start = hidden_key{partition_, part, ""}.stored();
  auto found =
      records_.ordered_keys({start + range.from, start + range.to, range.is_reverse}, count_max);
  for (auto& each : found) each.erase(0, start.size());
  return found;
}

std::uint64_t outbox::next_serial() {
  // The clock forms the upper bits, so that a restored partition does not repeat its numbers.
  constexpr unsigned counter_bits = 16;
  if (unsaved_serial_ == 0)
    unsaved_serial_ = std::max(stored_position(get(section::serial, ""))->getNumber(),
                               static_cast<std::uint64_t>(records_.now_ms()) << counter_bits);

  // Handlers that run in parallel all read the same stored serial, and would draw the same numbers.
  // They therefore draw from one shared counter.
  if (auto* const shared = environment_.speculation())
    unsaved_serial_ = shared->draw_serial(unsaved_serial_);
  else
    ++unsaved_serial_;
  return unsaved_serial_;
}

void outbox::write_through(outbox& other, kj::FunctionParam<void()> write) {
  // `other` belongs to a handler that has run ahead on another thread, and now commits. It must
  // continue this request's log token and serial, so hand both over.
  other.log_token_ = log_token_;
  other.unsaved_serial_ = std::max(other.unsaved_serial_, unsaved_serial_);
  unsaved_serial_ = 0;

  // Other handlers may have stored a higher serial since `other` drew its last one. Drawing again
  // keeps its save_serial() from lowering the stored number.
  if (other.unsaved_serial_ != 0) other.next_serial();
  write();
  log_token_ = other.log_token_;
  written_bytes_ += other.written_bytes_;
}

void outbox::save_serial() {
  if (unsaved_serial_ == 0) return;
  const auto serial = std::exchange(unsaved_serial_, 0);
  put(section::serial, "",
      serialize<message::ChannelPosition>([serial](auto position) { position.setNumber(serial); }));
}

std::uint64_t outbox::next_sequence_number() {
  // A plain counter would go back in a restore, and the outside system would ignore the new writes.
  const auto now_us = static_cast<std::uint64_t>(records_.now_ms()) * 1000;
  const auto last = stored_position(get(section::serial, sequence_counter_name))->getNumber();
  const auto number = std::max(last + 1, now_us);
  put(section::serial, sequence_counter_name,
      serialize_trimmed<message::ChannelPosition>([number](auto out) { out.setNumber(number); }));
  return number;
}

std::string outbox::next_message(section part, const std::string& name,
                                 const message_filler& fill) {
  // The time never goes back within a channel, because the receiver orders messages by it.
  const stored_position last{get(part, name)};
  const auto number = last->getNumber() + 1;
  const auto created_ms = std::max(records_.now_ms(), last->getCreatedMillis());
  const auto offset = last->getBytes();
  auto bytes = serialize_trimmed<message::StoredMessage>([&](auto sent) {
    sent.setNumber(number);
    sent.setCreatedMillis(created_ms);
    sent.setOffset(offset);
    fill(sent);
    sent.getSender().setProcess(environment_.process());
  });

  // The difference of two offsets gives the size of a backlog without reading its messages.
  put(part, name, serialize_trimmed<message::ChannelPosition>([&](auto position) {
        position.setNumber(number);
        position.setCreatedMillis(created_ms);
        position.setBytes(offset + bytes.size());
      }));
  return bytes;
}

void outbox::send(std::string_view to_service, std::uint32_t to, const message_filler& fill) {
  const auto channel = channel_name{std::string{to_service}, to, environment_.writer()}.text();
  auto bytes = next_message(section::tail, channel, fill);
  const auto number = stored_message(bytes)->getNumber();
  put(section::message, message_name(channel, number), std::move(bytes));
}

bool outbox::can_answer(message::StoredMessage::Reader pending) const {
  return environment_.partition_of({pending.getSender().getService().cStr(), ""}, "").has_value();
}

void outbox::answer(message::StoredMessage::Reader pending, const message_filler& set_result) {
  const auto to = pending.getSender();
  const receiver_name sender{to.getService().cStr(), to.getName().cStr()};
  const auto partition = environment_.partition_of(sender, text_of(to.getKey()));
  ensure(partition.has_value());  // Otherwise the message would wait; see reason_to_wait().

  // The answer repeats the message and its marks, so that the sender need not store them.
  send(sender.service, *partition, [&](message::StoredMessage::Builder sent) {
    sent.setSender(pending.getReceiver());
    sent.setReceiver(to);
    sent.setType(pending.getType());
    if (is_for_program(pending)) sent.setBody(pending.getBody());
    copy_marks(pending, sent);
    copy_trace(pending, sent);
    if (is_effect(pending)) sent.setAnsweredEffectId(pending.getEffectId());
    set_result(sent);
  });
}

std::string outbox::start_effect(const std::string& destination, const message_filler& fill) {
  // The padding makes the names sort by the time of the send.
  const auto writer = environment_.writer();
  std::string serial;
  auto bytes = next_message(section::serial, std::to_string(writer), [&](auto sent) {
    serial = fmt::format("{:013}-{:08}-{:x}", sent.getCreatedMillis(), sent.getNumber(), writer);
    fill(sent);
    // A step or a timer chooses the id itself, and a replayed dead letter keeps its id.
    if (sent.hasEffectId()) return;
    sent.setEffectId(
        with_nonce(fmt::format("{}-{}-{}", environment_.service_name(), partition_, serial),
                   environment_.draw_nonce()));
  });

  // Besides its record, an effect has an entry under its sender, and possibly a deadline.
  auto name = destination + '/' + serial;
  const stored_message effect{bytes};
  put(section::sent, sent_name(name, *effect), serialize<message::ChannelPosition>([](auto) {}));
  if (effect->getDueMillis() != 0) set_effect_deadline(*this, name, effect->getDueMillis());
  put(section::effect, name, std::move(bytes));
  return name;
}

std::uint64_t outbox::started_attempts(std::string_view name,
                                       message::StoredMessage::Reader pending) const {
  return stored_position(get(section::sent, sent_name(name, pending)))->getNumber();
}

void outbox::count_started_attempt(std::string_view name, message::StoredMessage::Reader pending) {
  put(section::sent, sent_name(name, pending), serialize<message::ChannelPosition>([&](auto count) {
        count.setNumber(started_attempts(name, pending) + 1);
      }));
}

void outbox::erase_effect(std::string_view name, message::StoredMessage::Reader pending) {
  erase(section::sent, sent_name(name, pending));
  if (pending.getDueMillis() != 0) erase(section::procedure, deadline_procedure_name(name));
  erase(section::effect, name);
}

std::string outbox::add_dead_letter(work_id work, message::StoredMessage::Reader failed,
                                    std::string_view failure, bool has_crashed) {
  small_message_builder copy;
  copy.setRoot(failed);
  auto letter = copy.getRoot<message::StoredMessage>();
  letter.setFailure(std::string{failure});
  letter.setFailedMillis(records_.now_ms());
  letter.setHasCrashed(has_crashed);

  // The id is a hash, and a client can choose entity keys whose hashes collide. If another message
  // has the id, derive a second one, so that neither letter is lost.
  auto id = fmt::format("{}-{:016x}", partition_, work);
  const auto key = text_of(failed.getReceiver().getKey());
  const auto body = text_of(failed.getBody());
  const stored_message other{get(section::dead, id)};
  const bool is_taken = other.exists() && (text_of(other->getReceiver().getKey()) != key ||
                                           text_of(other->getBody()) != body);
  if (is_taken) {
    records_digest digest;
    digest.add(id, key);
    digest.add(id, body);
    id = fmt::format("{}-{:016x}", partition_, digest.value());
  }
  put(section::dead, id, to_bytes(copy));
  return id;
}

void outbox::report(work_report content) {
  const auto earlier = log_token_.number;
  environment_.report_after_commit(log_token_, std::move(content));

  // The first report of a request writes its token, whose commit then releases all the reports.
  if (log_token_.number == earlier) return;
  put(section::log, log_token_.node, serialize<message::ChannelPosition>([this](auto token) {
        token.setNumber(log_token_.number);
        token.setBytes(log_token_.incarnation);
      }));
}

void outbox::copy_trace(message::StoredMessage::Reader from,
                        message::StoredMessage::Builder to) const {
  if (from.hasTrace() && environment_.tracer() != nullptr) to.setTrace(from.getTrace());
}

// With several writers, two relays can erase the messages of a channel concurrently, and the write
// of the lower head can win. Some messages after the head are then already erased, so both
// functions below skip missing messages.

std::vector<record_bytes> outbox::oldest_messages(std::string_view channel,
                                                  std::size_t count_max) const {
  const auto last = stored_position(get(section::tail, channel))->getNumber();
  std::vector<record_bytes> messages;
  std::size_t bytes = 0;
  const auto head = stored_position(get(section::head, channel))->getNumber();
  for (auto number = head + 1; number <= last; ++number) {
    if (messages.size() >= count_max || bytes >= environment_.limits().message_bytes) break;
    auto stored = get(section::message, message_name(channel, number));
    if (!stored) continue;
    bytes += stored->size();
    messages.push_back(std::move(stored));
  }
  return messages;
}

bool outbox::acknowledge(std::string_view channel, message::ChannelPosition::Reader through) {
  const auto last = stored_position(get(section::tail, channel))->getNumber();
  const auto old_head = stored_position(get(section::head, channel))->getNumber();

  // Compare each message with `through`, since a number alone may have been reused after a restore.
  auto head = old_head;
  for (; head < last; ++head) {
    const auto name = message_name(channel, head + 1);
    const stored_message oldest{get(section::message, name)};
    if (!oldest.exists()) continue;
    if (is_after(*oldest, through)) break;
    erase(section::message, name);
  }

  if (head == old_head) return false;
  put(section::head, channel, serialize_trimmed<message::ChannelPosition>([head](auto position) {
        position.setNumber(head);
      }));
  if (environment_.checks_itself() && !environment_.is_multi_writer()) check_invariants(channel);
  return true;
}

void outbox::check_invariants(std::string_view channel) const {
  const auto head = stored_position(get(section::head, channel))->getNumber();
  const auto tail = stored_position(get(section::tail, channel))->getNumber();
  const auto has = [&](auto number) {
    return get(section::message, message_name(channel, number));
  };
  ensure(head <= tail && !has(head), channel, head, tail);
  ensure(head == tail || (has(head + 1) && has(tail)), channel, head, tail);
}

std::optional<std::uint32_t> partition_of_dead_letter(std::string_view id) {
  const auto partition = take_number<std::uint32_t>(id);
  return id.starts_with('-') ? partition : std::nullopt;
}

}  // namespace understudy::entities
