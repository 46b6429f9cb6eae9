#include "actors/entity/work/outcome_writer.hpp"

#include "actors/entity/work/stored_work.hpp"

#include <array>

namespace understudy::entities {

namespace {

/// Returns the outcome's label in the metrics.
std::string_view label_of(failure_kind kind) {
  switch (kind) {
    case failure_kind::rejected: return "rejected";
    case failure_kind::internal_error: return "failed";
    case failure_kind::abandoned: return "abandoned";
    case failure_kind::parked: return "parked";
  }
  return {};
}

}  // namespace

void outcome_writer::succeed(message::StoredMessage::Reader pending, std::uint64_t type,
                             std::string_view reply) {
  records_.answer(pending, [&](auto sent) {
    sent.getAnswer().setReply(data_of(reply));
    sent.setReplyType(type);
  });
}

void outcome_writer::fail(work_id work, message::StoredMessage::Reader pending, failure_kind kind,
                          std::string_view reason, const std::string& code) {
  environment_.count(kind_of(pending), pending, label_of(kind));

  // Parking is how an operator relieves a full node, so it may use the reserves.
  if (kind == failure_kind::parked)
    note_reclaiming();
  else
    note_growth();

  // If no sender hears of the failure, an operator must.
  if (!pending.getWantsAnswer()) {
    runner_.add_dead_letter(work, pending, reason);
    return;
  }

  // An effect that has ended without its result may have acted, so its sender may have to undo it.
  const bool lacks_result = kind == failure_kind::abandoned || kind == failure_kind::parked;
  records_.answer(pending, [&](auto sent) {
    sent.getAnswer().setRejection(shortened(reason));
    if (!code.empty()) sent.setErrorCode(code);
    sent.setHasInternalError(kind == failure_kind::internal_error);
    sent.setIsAbandoned(is_effect(pending) && lacks_result);
  });
}

std::optional<message::ParkRule::Reader> outcome_writer::find_park_rule(
    message::StoredMessage::Reader work) {
  // Without its own messages, the framework could not end the flows of a parked entity.
  if (!is_for_program(work)) return std::nullopt;

  // Read the rules once for all the work of this request.
  if (!park_rules_) park_rules_.emplace(records_.get(section::park, ""));
  return find_rule(**park_rules_, work);
}

void outcome_writer::park(work_id work, message::StoredMessage::Reader pending,
                          message::ParkRule::Reader rule) {
  // A flow counts its answers and timers, so these are never dropped without a trace.
  const bool is_awaited = pending.getWantsAnswer() || is_tracked(pending);
  if (is_awaited || !rule.getDiscards()) {
    fail(work, pending, failure_kind::parked, "an operator has parked this work");
    return;
  }

  // The rule discards the work, so only the metrics remember it.
  environment_.count(kind_of(pending), pending, label_of(failure_kind::parked));
  note_reclaiming();
}

}  // namespace understudy::entities
