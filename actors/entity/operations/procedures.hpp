#pragma once
/// Procedures: the framework's own long-running work in a partition, such as a fan-out to 100,000
/// rows.
///
/// A procedure is a hidden record with a due time, which the relay fires like a timer. Each firing
/// does a bounded step, and stores the procedure's cursor in the same log entry as the step's
/// messages. A procedure therefore takes turns with clients' requests, and continues exactly once
/// after a failover.
///
/// | name               | procedure                                               |
/// |--------------------|---------------------------------------------------------|
/// | table/TABLE/SERIAL | a fan-out over a table, or the sweep of a cleared table |
/// | broadcast/ID       | a message to every entity of a type with a prefix       |
/// | cancelled/ID       | the memory of a cancelled broadcast                     |
/// | send/ID/KEY        | the memory of an operator's message to one entity       |
/// | effect/NAME        | the deadline of an effect                               |
/// | cancel/STEP/KIND   | cancels the effects or the open requests of a step      |
/// | close/OWNER        | cancels an entity's open requests for an operator       |
/// | resume/OWNER       | handles the messages that were set aside for an entity  |
/// | park               | applies the park rules to the pending effects           |
///
/// The procedures of one table run one after another: only the first has a due time. Two posts thus
/// reach each follower in order, and a sweep waits for the fan-outs that still need the rows.

#include "actors/entity/work/outbox.hpp"

#include "messages/inspection.capnp.h"

namespace understudy::entities {

class dispatcher;

/// The name in the sender's address of an operator's message. The key is the order's id.
inline constexpr const char* operator_sender_name = "broadcast";

/// Queues a fan-out of the message that `fill` writes, whose receiver has no key.
void start_fan_out(outbox& records, std::uint64_t table, const outbox::message_filler& fill);
/// Throws overload_error if `table` has too many queued procedures for a further fan-out of a
/// message of `body_bytes`.
void check_room_for_fan_out(const outbox& records, std::uint64_t table, std::size_t body_bytes);
/// Queues the deletion of all rows of `table`.
void start_sweep(outbox& records, std::uint64_t table);
/// Starts a broadcast, or sends one message. Does nothing if the same order has arrived within a
/// day, and throws `rejected` if its id belongs to another order.
void send_for_operator(outbox& records, message::OperatorRequest::Send::Reader order);
/// Cancels a broadcast, and remembers its id for a day, so that a retry does not start it again.
/// Returns false if the id is unknown.
bool end_broadcast(outbox& records, std::string_view id);
/// Starts the procedure cancelSends, abandonSends or cancelEffects for `step`. `fill` sets the
/// sender and the last position.
void start_cancelling(outbox& records, message::Job::Kind kind, std::uint64_t step,
                      const outbox::message_filler& fill);
/// Cancels the requests that an entity holds open now, except the one with the id `spared`.
void start_closing_requests(outbox& records, std::string_view entity, std::string_view key,
                            const std::string& reason, const std::string& spared = {});
/// Appends `pending` to the messages that wait for its receiver alone.
void set_aside(outbox& records, message::StoredMessage::Reader pending);
void start_parking_effects(outbox& records);
void set_effect_deadline(outbox& records, std::string_view effect, std::int64_t due_ms);

std::string broadcast_procedure_name(std::string_view id);
std::string deadline_procedure_name(std::string_view effect);
std::string resume_procedure_name(std::string_view owner);

/// Runs one step of the procedure `name`, which is due and whose record is `procedure`. Returns
/// false, and changes nothing, if the procedure must wait for its receivers.
bool run_procedure(dispatcher& handlers, std::string_view name,
                   message::StoredMessage::Reader procedure);

}  // namespace understudy::entities
