#include "actors/entity/flows/awaited_sends.hpp"

#include "actors/entity/work/stored_work.hpp"
#include "runtime/core/records/key_hash.hpp"

#include <fmt/format.h>

namespace understudy::entities {

namespace {

/// Sends a message after the request of `note`. Returns false if the note is not for a request, or
/// if this node lacks the receiver's service.
bool follow_request(outbox& records, message::StoredMessage::Reader note,
                    const outbox::message_filler& fill) {
  if (is_effect(note) || !is_for_program(note)) return false;
  const auto to = note.getReceiver();
  const auto partition = records.environment().partition_of(
      {to.getService().cStr(), to.getName().cStr()}, text_of(to.getKey()));
  if (!partition) return false;  // The request ends by its reply, or by a later cancellation.
  records.send(to.getService().cStr(), *partition, [&](message::StoredMessage::Builder sent) {
    sent.setSender(note.getSender());
    sent.setReceiver(to);
    sent.setType(note.getType());
    sent.setTicket(note.getTicket());
    fill(sent);
  });
  return true;
}

}  // namespace

std::string owner_at(message::EntityAddress::Reader address) {
  return owner_name(address.getName().cStr(), text_of(address.getKey()));
}

std::string note_prefix(std::string_view owner, std::uint64_t step, std::uint64_t position) {
  return std::string{owner} + sortable_hex(step) + sortable_hex(position);
}

std::string note_name(std::string_view owner, message::StoredMessage::Reader work) {
  return timer_name(note_prefix(owner, work.getStep(), work.getPosition()), work.getType(),
                    work.getName().cStr()) +
         '\0' + sortable_hex(work.getTicket());
}

void await_answer(outbox& records, message::StoredMessage::Builder sent, bool is_effect) {
  const auto work = sent.asReader();
  const auto owner = owner_at(work.getSender());

  // The ticket is a hash of everything that identifies the send. Its lowest bit is set, because 0
  // means no ticket. The hash includes the partition's serial, because message numbers start again
  // when a backup is restored into more partitions, whereas the serial only rises.
  const auto serial = stored_position(records.get(section::serial, ""))->getNumber();
  const auto identity = fmt::format("{}/{}{}/{}{}/{}/{}/{}", work.getSender().getService().cStr(),
                                    owner, work.getReceiver().getService().cStr(),
                                    owner_at(work.getReceiver()), records.environment().writer(),
                                    work.getCreatedMillis(), work.getNumber(), serial);
  sent.setTicket(key_hash(identity) | 1);

  // The note omits the body. Any effect id marks it as the note of an effect.
  records.put(section::awaited, note_name(owner, work),
              serialize<message::StoredMessage>([&](auto note) {
                note.setCreatedMillis(records.records().now_ms());
                note.setSender(work.getSender());
                note.setReceiver(work.getReceiver());
                note.setType(work.getType());
                copy_marks(work, note);
                if (is_effect) note.setEffectId("-");
              }));
}

void send_cancellation(outbox& records, const std::string& name, bool repeats) {
  using purpose = message::StoredMessage::Purpose;
  const std::string bytes{*records.get(section::awaited, name)};
  const stored_message note{bytes};
  if (note->getIsCancelled() && !repeats) return;

  // The note stays, because the receiver still answers, and may even refuse the cancellation.
  const bool is_sent =
      follow_request(records, *note, [](auto sent) { sent.setPurpose(purpose::CANCELLATION); });
  if (!is_sent) return;
  records.put(section::awaited, name,
              edited_copy(*note, [](auto changed) { changed.setIsCancelled(true); }));
}

void send_abandonment(outbox& records, const std::string& name, capnp::Text::Reader reason) {
  const std::string bytes{*records.get(section::awaited, name)};
  follow_request(records, *stored_message{bytes}, [&](auto sent) {
    sent.setPurpose(message::StoredMessage::Purpose::ABANDONMENT);
    sent.setFailure(reason);
  });
}

}  // namespace understudy::entities
