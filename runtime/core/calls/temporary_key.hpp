#pragma once
/// Temporary idempotency keys, which a leader-follower service keeps only as long as their client
/// retries. The C++ client gives every write a random key, and would otherwise fill the nodes'
/// memory with keys that nobody can use again.
///
/// The lifetime is part of the key, `understudy-SECONDS-RANDOM`, so all attempts agree on it.

#include <understudy/options.hpp>

#include "runtime/core/strings.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

namespace understudy {

inline constexpr std::string_view temporary_key_prefix = "understudy-";
/// How long a temporary key outlasts its call, because an attempt may arrive late.
inline constexpr std::chrono::seconds temporary_key_margin{60};

/// Returns the temporary key with the unique part `random`, for a call that ends after `timeout`.
inline std::string make_temporary_key(std::chrono::milliseconds timeout, std::string_view random) {
  const auto retries =
      std::min(std::chrono::ceil<std::chrono::seconds>(timeout), detail::call_timeout_max);
  return std::string{temporary_key_prefix} +
         std::to_string((retries + temporary_key_margin).count()) + '-' + std::string{random};
}

/// Returns the lifetime of `key` in seconds, or 0 if make_temporary_key() cannot have made it.
inline std::uint16_t temporary_key_seconds(std::string_view key) {
  if (!key.starts_with(temporary_key_prefix)) return 0;
  key.remove_prefix(temporary_key_prefix.size());
  const auto seconds = take_number<std::uint16_t>(key).value_or(0);
  const bool is_valid = key.starts_with('-') && seconds > temporary_key_margin.count() &&
                        seconds <= (detail::call_timeout_max + temporary_key_margin).count();
  return is_valid ? seconds : 0;
}

}  // namespace understudy
