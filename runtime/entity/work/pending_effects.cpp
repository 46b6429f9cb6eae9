#include "runtime/entity/work/pending_effects.hpp"

#include "runtime/entity/work/stored_work.hpp"

#include <fmt/format.h>

namespace understudy::entities {

void pending_effects::end(std::string_view name,
                          kj::FunctionParam<void(message::StoredMessage::Reader)> conclude) {
  const auto stored = outbox_.get(section::effect, name);
  if (!stored) return;

  // Work on a copy, because `conclude` writes records.
  const std::string bytes{*stored};
  const stored_message pending{bytes};
  conclude(*pending);
  outbox_.erase_effect(name, *pending);
}

/// Suppose that node a starts a charge and crashes, and that the bank rejects the attempt of node b
/// as a duplicate. Only a count that was committed before the first attempt tells b that the bank
/// may have acted.
bool pending_effects::start_attempt(std::string_view name) {
  const stored_message pending{outbox_.get(section::effect, name)};

  // Only an answer uses the count, and several writers cannot keep one.
  if (!pending->getWantsAnswer() || environment_.is_multi_writer()) return false;

  // After a recorded failure or a second start, the effect is in doubt anyway.
  if (pending->getAttempts() > 0 || outbox_.started_attempts(name, *pending) > 1) return false;

  outbox_.count_started_attempt(name, *pending);
  outcomes_.note_reclaiming();  // The effect must run in order to leave the outbox.
  return true;
}

void pending_effects::finish(message::OutboxRequest::FinishEffect::Reader result) {
  end(text_of(result.getKey()), [&](message::StoredMessage::Reader pending) {
    if (result.getHasCrashed()) return outcomes_.park_after_crashes(0, pending);

    if (!result.hasReply()) {
      // A rejection promises that nothing has happened, which an earlier attempt may have made
      // untrue. Several writers cannot count their attempts. A dead letter has failed before its
      // replay.
      const bool is_in_doubt = result.getMayHaveActed() || has_failed_before(pending) ||
                               environment_.is_multi_writer() ||
                               outbox_.started_attempts(text_of(result.getKey()), pending) > 1;
      const bool is_abandoned = is_in_doubt && pending.getWantsAnswer();
      return outcomes_.fail(0, pending,
                            is_abandoned ? failure_kind::abandoned : failure_kind::rejected,
                            result.getFailure().cStr(), result.getErrorCode());
    }

    environment_.count(work_kind::effect, pending, "done");
    if (pending.getWantsAnswer())
      outcomes_.succeed(pending, result.getReplyType(), text_of(result.getReply()));
  });
}

void pending_effects::fail_attempt(message::OutboxRequest::FailEffect::Reader attempt) {
  const auto name = text_of(attempt.getKey());
  const stored_message pending{outbox_.get(section::effect, name)};

  // Storing the number of the attempt, instead of adding 1, makes a repeated request harmless.
  if (!pending.exists() || attempt.getAttempt() <= pending->getAttempts()) return;

  const bool is_last =
      pending->getAttemptsMax() != 0 && attempt.getAttempt() >= pending->getAttemptsMax();
  if (!is_last) environment_.count(work_kind::effect, *pending, "retried");
  outbox_.put(section::effect, name, edited_copy(*pending, [&](auto changed) {
                changed.setAttempts(attempt.getAttempt());
                changed.setIsBroughtForward(false);
                changed.setFailure(shortened(attempt.getFailure().cStr()));
                changed.setFailedMillis(outbox_.records().now_ms());
                changed.setRetryAtMillis(outbox_.records().now_ms() + attempt.getDelayMillis());
              }));

  // abandon() quotes the failure that has just been stored.
  if (is_last) abandon(name, fmt::format("the effect has failed {} times", attempt.getAttempt()));
}

bool pending_effects::bring_forward(std::string_view name) {
  const stored_message pending{outbox_.get(section::effect, name)};
  if (pending->getAttempts() == 0) return false;
  if (pending->getIsBroughtForward()) return true;

  // An effect that is due by its record is marked too, because the relay measures the delay on its
  // own clock, and still waits after the wall clocks have jumped. With several writers, however,
  // that write could conflict with the end of a running attempt, and bring the effect back.
  const auto now_ms = outbox_.records().now_ms();
  if (environment_.is_multi_writer() && pending->getRetryAtMillis() <= now_ms) return true;

  outbox_.put(section::effect, name, edited_copy(*pending, [&](auto changed) {
                changed.setRetryAtMillis(std::min(changed.getRetryAtMillis(), now_ms));
                changed.setIsBroughtForward(true);
              }));
  return true;
}

void pending_effects::abandon(std::string_view name, std::string_view reason) {
  end(name, [&](message::StoredMessage::Reader pending) {
    const std::string last_error = pending.getFailure();
    outcomes_.fail(
        0, pending, failure_kind::abandoned,
        std::string{reason} + (last_error.empty() ? "" : "; the last error was: " + last_error));
  });
}

std::size_t pending_effects::apply_park_rules(std::string_view name) {
  const stored_message effect{outbox_.get(section::effect, name)};
  if (!effect.exists()) return 0;
  const auto bytes = effect.bytes().size();
  if (const auto rule = outcomes_.find_park_rule(*effect))
    end(name, [&](message::StoredMessage::Reader pending) { outcomes_.park(0, pending, *rule); });
  return bytes;
}

}  // namespace understudy::entities
