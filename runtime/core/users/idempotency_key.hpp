#pragma once
/// Ties an idempotency key to the client that has given it.

#include <cstdint>
#include <string>
#include <string_view>

namespace understudy {

/// Returns the value of submit_options::idempotency_key for a `key` that `user` has given on behalf
/// of `caller`. The hash is cryptographic, so that nobody can compute a key that collides with a
/// key of another user or caller, and so fetch or block a foreign reply. Never returns 0.
std::uint64_t idempotency_key_of(const std::string& user, const std::string& caller,
                                 std::string_view key);

}  // namespace understudy
