#include "runtime/entity/work/outcome_writer.hpp"

#include "runtime/entity/work/stored_work.hpp"

#include <array>

namespace understudy::entities {

namespace {

/// Returns the outcome's label in the metrics.
std::string_view label_of(failure_kind kind) {
  return std::array{"rejected", "failed", "abandoned", "parked"}[static_cast<unsigned>(kind)];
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
  kind == failure_kind::parked ? note_reclaiming() : note_growth();
  if (!pending.getWantsAnswer()) return runner_.add_dead_letter(work, pending, reason);
  records_.answer(pending, [&](auto sent) {
    sent.getAnswer().setRejection(shortened(reason));
    if (!code.empty()) sent.setErrorCode(code);
    sent.setHasInternalError(kind == failure_kind::internal_error);
    sent.setIsAbandoned(is_effect(pending) &&
                        (kind == failure_kind::abandoned || kind == failure_kind::parked));
  });
}

std::optional<message::ParkRule::Reader> outcome_writer::find_park_rule(
    message::StoredMessage::Reader work) {
  // Without its own messages, the framework could not end the flows of a parked entity.
  if (!is_for_program(work)) return std::nullopt;
  if (!park_rules_) park_rules_.emplace(records_.get(section::park, ""));
  return find_rule(**park_rules_, work);
}

/// A flow counts its answers and timers, so these are never dropped without a trace.
void outcome_writer::park(work_id work, message::StoredMessage::Reader pending,
                          message::ParkRule::Reader rule) {
  const bool is_awaited = pending.getWantsAnswer() || is_tracked(pending);
  if (is_awaited || (!is_awaited && !rule.getDiscards()))
    return fail(work, pending, failure_kind::parked, "an operator has parked this work");
  environment_.count(kind_of(pending), pending, label_of(failure_kind::parked));
  note_reclaiming();
}

}  // namespace understudy::entities
