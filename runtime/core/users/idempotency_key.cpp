#include "runtime/core/users/idempotency_key.hpp"

#include <understudy/options.hpp>

#include "runtime/core/strings.hpp"
#include "runtime/core/users/user_table.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// Returns the last 64 bits of the SHA-256 hash of `text`, but never 0, which means no key.
std::uint64_t nonzero_hash(std::string_view text) {
  const auto hash = hash_secret(text);
  constexpr std::size_t hex_digits = 16;
  const std::uint64_t number = std::stoull(hash.substr(hash.size() - hex_digits), nullptr, 16);
  return std::max<std::uint64_t>(number, 1);
}

}  // namespace

/// A number stands for itself, because the outside client sends its numeric keys as text.
std::uint64_t idempotency_key(std::string_view text) {
  if (text.empty()) return 0;

  // A text with a leading zero is hashed, so that "07" and "7" stay different keys.
  const auto number = parse_number<std::uint64_t>(text);
  return number && text.front() != '0' ? *number : nonzero_hash(text);
}

std::uint64_t idempotency_key_of(const std::string& user, const std::string& caller,
                                 std::string_view key) {
  // A user's name contains neither separator, and a caller's name contains no line feed.
  const bool is_own = caller == user;
  return nonzero_hash(user + (is_own ? ":" : "/" + caller + "\n") +
                      std::to_string(idempotency_key(key)));
}

}  // namespace understudy
