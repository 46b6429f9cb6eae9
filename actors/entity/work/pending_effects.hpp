#pragma once
/// Records the attempts and the end of a partition's effects, during one request. The relay runs
/// the attempts (actors/entity/delivery/effect_runner.hpp).
///
/// A result can race with a deadline, a cancellation or a park rule. Whichever first erases the
/// effect's record sends the answer, and all functions do nothing for an effect that has ended.
/// `name` is always the name of the effect's record.

#include "actors/entity/work/outcome_writer.hpp"

namespace understudy::entities {

class pending_effects {
 public:
  pending_effects(dispatch_environment& environment, outbox& records, outcome_writer& outcomes)
      : environment_(environment), outbox_(records), outcomes_(outcomes) {}

  /// Records that an attempt may start once this request is committed.
  /// @returns false if nothing had to be written.
  bool start_attempt(std::string_view name);
  /// Records a failed attempt, and abandons the effect if that attempt was its last.
  void fail_attempt(message::OutboxRequest::FailEffect::Reader attempt);
  /// Makes the next attempt of an effect that has failed due now, for an operator.
  /// @returns false if the effect has ended, or has not failed yet.
  bool bring_forward(std::string_view name);
  /// Ends the effect with its reply or its rejection.
  void finish(message::OutboxRequest::FinishEffect::Reader result);
  /// Ends the effect without a result.
  void abandon(std::string_view name, std::string_view reason);
  /// Ends the effect if a park rule selects it. Returns the size of its record.
  std::size_t apply_park_rules(std::string_view name);

 private:
  /// Calls `conclude(pending)` and erases the effect, if the effect is still pending.
  void end(std::string_view name, kj::FunctionParam<void(message::StoredMessage::Reader)> conclude);

  dispatch_environment& environment_;
  outbox& outbox_;
  outcome_writer& outcomes_;
};

}  // namespace understudy::entities
