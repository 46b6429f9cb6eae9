#include "actors/entity/operations/dead_letter_resolver.hpp"

#include "actors/entity/work/stored_work.hpp"

namespace understudy::entities {

void dead_letter_resolver::replay(message::StoredMessage::Reader letter) {
  // These letters record a failure elsewhere, so running the local handler again would not help.
  if (is_failed_undo(letter) || is_effect(letter))
    send_again(letter);
  else
    handlers_.handle_again(letter);
}

/// An effect keeps its id, its sequence number and its limit of attempts. Its deadline has passed,
/// and is dropped.
void dead_letter_resolver::send_again(message::StoredMessage::Reader letter) {
  // An answer travels against the direction of its send.
  const bool is_reversed = is_answer(letter);
  const auto to = is_reversed ? letter.getSender() : letter.getReceiver();
  const bool is_for_effect = is_effect(letter) || is_answer_of_effect(letter);
  const auto fill = [&](message::StoredMessage::Builder sent) {
    sent.setSender(is_reversed ? letter.getReceiver() : letter.getSender());
    sent.setReceiver(to);
    sent.setType(letter.getType());
    sent.setBody(letter.getBody());
    sent.setWantsAnswer(is_reversed || letter.getWantsAnswer());
    copy_marks(letter, sent);
    outbox_.copy_trace(letter, sent);
    if (!is_for_effect) return;
    sent.setFailure(letter.getFailure());
    sent.setEffectId(is_reversed ? letter.getAnsweredEffectId() : letter.getEffectId());
  };

  const receiver_name receiver{to.getService().cStr(), to.getName().cStr()};
  if (is_for_effect) {
    outbox_.start_effect(destination_of_effect(receiver, text_of(to.getKey())), fill);
    return;
  }
  const auto partition = outbox_.environment().partition_of(receiver, text_of(to.getKey()));
  if (!partition) throw rejected{"this node has no service " + std::string{receiver.service}};
  outbox_.send(receiver.service, *partition, fill);
}

void dead_letter_resolver::discard(message::StoredMessage::Reader letter) {
  constexpr std::string_view reason = "an operator has discarded this work";
  // Whoever waits for the work must learn that it will not run.
  if (!letter.getWantsAnswer())
    handlers_.skip(letter, reason);
  else if (outbox_.can_answer(letter))
    handlers_.outcomes().fail(0, letter, failure_kind::parked, reason);

  // Discarding frees space, and so must work on a full node.
  outbox_.records().use_reserve();
}

}  // namespace understudy::entities
