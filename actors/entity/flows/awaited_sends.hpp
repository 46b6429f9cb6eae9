#pragma once
/// The notes with which an entity remembers the sends whose answers it awaits: every send of a
/// step, and every request that its receiver may keep open. A note lives from the send until its
/// answer has been handled, so the notes tell a step when it is complete, and a cancellation where
/// to go.
///
/// The send, its answer and its cancellation carry the same ticket. A cancellation uses the channel
/// of its request, and so cannot overtake it.

#include "actors/entity/work/outbox.hpp"

namespace understudy::entities {

/// Returns the owner_name() of the entity at `address`.
std::string owner_at(message::EntityAddress::Reader address);
/// Returns the start of the names of the notes for the send at `position` of `step`. Both are 0
/// outside steps.
std::string note_prefix(std::string_view owner, std::uint64_t step, std::uint64_t position);
/// Returns the name of the note for `work`, which is a send of the entity `owner` or its answer.
std::string note_name(std::string_view owner, message::StoredMessage::Reader work);

/// Gives `sent`, whose other fields are set, a ticket, and stores its note.
void await_answer(outbox& records, message::StoredMessage::Builder sent, bool is_effect);
/// Sends the cancellation for the note `name`, and only with `repeats` a second one. Does nothing
/// for an effect or a fan-out, which end at their sender.
void send_cancellation(outbox& records, const std::string& name, bool repeats = false);
/// Passes `entities fail --abandon` on to the child flow that the note `name` may await. Any other
/// receiver ignores the message.
void send_abandonment(outbox& records, const std::string& name, capnp::Text::Reader reason);

}  // namespace understudy::entities
