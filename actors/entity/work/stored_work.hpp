#pragma once
/// Tells what a message::StoredMessage stands for. One struct stores all kinds of background work,
/// so the same field can have a different meaning in each kind. Ask these predicates instead of
/// testing whether a field is set.
///
/// All kinds have `createdMillis`. The *envelope* is `sender`, `receiver`, `type` and `body`. The
/// *marks* are the fields of copy_marks(), by which a sender recognizes its send.
///
/// | kind         | section        | fields                                                       |
/// |--------------|----------------|--------------------------------------------------------------|
/// | message      | message, aside | envelope, marks, number, offset, sender.process, origin,     |
/// |              |                | wantsAnswer                                                  |
/// | answer       | message, aside | as a message, and answer, replyType, errorCode, isAbandoned, |
/// |              |                | hasInternalError, answeredEffectId, childFlow                |
/// | timer        | timer          | envelope, marks, dueMillis, nonce; number is 0               |
/// | effect       | effect         | as a message, and effectId, dueMillis (the deadline),        |
/// |              |                | attempts, failure, failedMillis, retryAtMillis,              |
/// |              |                | isBroughtForward, sequenceNumber                             |
/// | open request | request        | those of the message or call, and request, replyType,        |
/// |              |                | isCancelled, childFlow                                       |
/// | kept reply   | reply          | type, request, answer, replyType, errorCode                  |
/// | procedure    | procedure      | job, dueMillis, and what its Job::Kind needs                 |
/// | dead letter  | dead           | those of the failed work, and failure, failedMillis          |
/// | note         | awaited        | envelope without body, marks, isCancelled, effectId          |
///
/// The framework's own messages have a `purpose`. An abandonment, and a procedure that an operator
/// has caused, have the operator's reason in `failure`.

#include "actors/entity/work/work_tally.hpp"

namespace understudy::entities {

/// Returns true unless `work` is one of the framework's own messages.
inline bool is_for_program(message::StoredMessage::Reader work) {
  return work.getPurpose() == message::StoredMessage::Purpose::WORK;
}

inline bool is_cancellation(message::StoredMessage::Reader work) {
  return work.getPurpose() == message::StoredMessage::Purpose::CANCELLATION;
}

inline bool is_continuation(message::StoredMessage::Reader work) {
  return work.getPurpose() == message::StoredMessage::Purpose::CONTINUATION;
}

/// The message with which an entity has the due function of its flow run later.
struct stored_continuation {
  /// The due number of a continuation that runs no function.
  static constexpr std::uint64_t no_function = 1;

  std::uint64_t due_number = 0;
  std::uint32_t series_length = 0;  ///< The functions that have run without a wait so far.

  static stored_continuation read(message::StoredMessage::Reader stored) {
    return {stored.getStep(), stored.getAttempts()};
  }
  void write(message::StoredMessage::Builder out) const {
    out.setPurpose(message::StoredMessage::Purpose::CONTINUATION);
    out.setStep(due_number);
    out.setAttempts(series_length);
  }
};

inline bool is_abandonment(message::StoredMessage::Reader work) {
  return work.getPurpose() == message::StoredMessage::Purpose::ABANDONMENT;
}

inline bool is_time_limit(message::StoredMessage::Reader work) {
  return work.getPurpose() == message::StoredMessage::Purpose::TIME_LIMIT;
}

inline bool is_answer(message::StoredMessage::Reader work) {
  return !work.getAnswer().isNone();
}

/// Returns true for a pending effect, its dead letter and its note, but not for its answer.
inline bool is_effect(message::StoredMessage::Reader work) {
  return work.hasEffectId();
}

inline bool is_answer_of_effect(message::StoredMessage::Reader work) {
  return work.hasAnsweredEffectId();
}

/// Returns the kind of a record of the sections message, timer, effect, request, aside or dead.
/// Ignores the purpose of the record.
inline work_kind kind_of(message::StoredMessage::Reader work) {
  if (work.hasRequest()) return work_kind::request;
  if (is_answer(work)) return work_kind::answer;
  if (is_effect(work)) return work_kind::effect;
  return work.getNumber() == 0 ? work_kind::timer : work_kind::message;
}

/// Returns true for the answer of a compensation that has not succeeded.
inline bool is_failed_undo(message::StoredMessage::Reader work) {
  return is_for_program(work) && work.getIsUndo() && work.getAnswer().isRejection();
}

/// Returns true for an answer or a timer of its receiver's step or undo.
inline bool is_input_of_step(message::StoredMessage::Reader work) {
  return work.getStep() != 0 &&
         (kind_of(work) == work_kind::answer || kind_of(work) == work_kind::timer);
}

/// Returns true if a step or a cancellable send keeps count of `work`, which therefore must not
/// disappear without a trace.
inline bool is_tracked(message::StoredMessage::Reader work) {
  return work.getStep() != 0 || work.getTicket() != 0;
}

/// Returns true if the timer or continuation `work` comes from a dead letter.
inline bool is_replayed(message::StoredMessage::Reader work) {
  return work.hasFailure();
}

/// Returns true if an attempt of `effect` has failed, also before the replay of its dead letter.
inline bool has_failed_before(message::StoredMessage::Reader effect) {
  return effect.hasFailure();
}

/// Returns true if an operator has run `entities fail` on the entity of the resumeEntity procedure
/// `procedure`.
inline bool is_failed_by_operator(message::StoredMessage::Reader procedure) {
  return procedure.hasFailure();
}

/// Returns the process that has put `sent` into its channel (inbox.hpp), or 0 if that is unknown.
inline std::uint32_t process_of(message::StoredMessage::Reader sent) {
  const auto process = sent.getSender().getProcess();
  return process != 0 ? process : sent.getProcess();
}

/// Returns the entity in whose partition `work` is decided: the sender of an effect, and otherwise
/// the receiver.
inline message::EntityAddress::Reader deciding_entity(message::StoredMessage::Reader work) {
  return is_effect(work) ? work.getSender() : work.getReceiver();
}

}  // namespace understudy::entities
