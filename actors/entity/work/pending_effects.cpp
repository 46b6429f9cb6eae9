#include "actors/entity/work/pending_effects.hpp"

#include "actors/entity/work/stored_effect.hpp"
#include "actors/entity/work/stored_work.hpp"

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

/// The count reveals attempts that have left no other trace. Suppose that node a starts a charge
/// and crashes. Node b repeats it, and the bank rejects that attempt as a duplicate. Only a count
/// that was committed before the first attempt tells b that the bank may have acted.
bool pending_effects::start_attempt(std::string_view name) {
  const stored_message pending{outbox_.get(section::effect, name)};

  // The count matters only for what the answer says. With several writers, concurrent counts would
  // overwrite each other.
  if (!pending->getWantsAnswer() || environment_.is_multi_writer()) return false;

  // With a recorded failure or two starts, it is already known that the effect may have acted.
  if (pending->getAttempts() > 0 || outbox_.started_attempts(name, *pending) > 1) return false;

  outbox_.count_started_attempt(name, *pending);
  // Let this write use the reserves. On a full node, the effect could otherwise never run, and
  // never free its space.
  outcomes_.note_reclaiming();
  return true;
}

void pending_effects::finish(message::OutboxRequest::FinishEffect::Reader result) {
  end(text_of(result.getKey()), [&](message::StoredMessage::Reader pending) {
    if (result.getHasCrashed()) return outcomes_.park_after_crashes(/*work=*/0, pending);

    if (!result.hasReply()) {
      // The handler has rejected the effect. A rejection promises the sender that nothing has
      // happened, so the effect counts as abandoned instead if any attempt may have acted: this
      // one, one that has failed, or one that was interrupted. With several writers, attempts are
      // not counted, so that is always possible.
      const bool is_in_doubt = result.getMayHaveActed() || has_failed_before(pending) ||
                               environment_.is_multi_writer() ||
                               outbox_.started_attempts(text_of(result.getKey()), pending) > 1;
      const bool is_abandoned = is_in_doubt && pending.getWantsAnswer();
      return outcomes_.fail(/*work=*/0, pending,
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

  const bool is_last = effect_limits::read(*pending).is_last_attempt(attempt.getAttempt());
  if (!is_last) environment_.count(work_kind::effect, *pending, "retried");
  outbox_.put(section::effect, name, edited_copy(*pending, [&](auto changed) {
                changed.setAttempts(attempt.getAttempt());
                changed.setIsBroughtForward(false);
                changed.setHasThrown(attempt.getHasThrown());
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

  // Mark the effect even if its record says that it is due. The relay times the delay on its own
  // clock, and may still be waiting after the wall clocks have jumped. With several writers,
  // however, a due effect may be running. This write could then conflict with its end, and bring it
  // back.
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
        /*work=*/0, pending, failure_kind::abandoned,
        std::string{reason} + (last_error.empty() ? "" : "; the last error was: " + last_error));
  });
}

std::size_t pending_effects::apply_park_rules(std::string_view name) {
  const stored_message effect{outbox_.get(section::effect, name)};
  if (!effect.exists()) return 0;
  const auto bytes = effect.bytes().size();
  if (const auto rule = outcomes_.find_park_rule(*effect))
    end(name, [&](message::StoredMessage::Reader pending) {
      outcomes_.park(/*work=*/0, pending, *rule);
    });
  return bytes;
}

}  // namespace understudy::entities
