#pragma once
/// The fields of a message::StoredMessage that concern an effect.
///
/// A new option of an effect needs a member of send_options, a field of the schema, and its lines
/// in effect_limits. The structured bindings and the braced lists below do not compile without it.

#include <understudy/entity.hpp>

#include "runtime/core/backoff.hpp"

#include "messages/entity.capnp.h"

namespace understudy::entities {

/// The options of an effect that stay with it, also in its answer and its dead letter.
struct effect_limits {
  static constexpr duration default_backoff_min = std::chrono::milliseconds{100};
  static constexpr duration default_backoff_max = std::chrono::seconds{60};

  std::uint32_t attempts_max;    ///< 0 stands for no limit.
  std::uint32_t backoff_ms_min;  ///< 0 stands for the default, also in the next member.
  std::uint32_t backoff_ms_max;

  static effect_limits of(const send_options& options) {
    // The name and the deadline are fields of all kinds of work.
    const auto& [name, attempts, within, delays] = options;
    const auto& [first, longest] = delays;
    return {attempts, detail::delay_ms(first), detail::delay_ms(longest)};
  }
  static effect_limits read(message::StoredMessage::Reader stored) {
    return {stored.getAttemptsMax(), stored.getBackoffMillisMin(), stored.getBackoffMillisMax()};
  }
  void write(message::StoredMessage::Builder out) const {
    const auto& [attempts, first_ms, longest_ms] = *this;
    out.setAttemptsMax(attempts);
    out.setBackoffMillisMin(first_ms);
    out.setBackoffMillisMax(longest_ms);
  }

  /// Returns true if the effect is abandoned when the attempt `number` fails.
  bool is_last_attempt(std::uint32_t number) const {
    return attempts_max != 0 && number >= attempts_max;
  }
  /// Returns the delay after the failure of the attempt `number`, without jitter.
  duration delay_after(std::uint32_t number) const {
    const auto or_default = [](std::uint32_t ms, duration fallback) {
      return ms != 0 ? std::chrono::milliseconds{ms} : fallback;
    };
    const auto first = or_default(backoff_ms_min, default_backoff_min);
    const auto longest = std::max(first, or_default(backoff_ms_max, default_backoff_max));
    return backoff{first, longest}.delay(number - 1);
  }

  friend bool operator==(const effect_limits&, const effect_limits&) = default;
};

}  // namespace understudy::entities
