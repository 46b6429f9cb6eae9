#pragma once
/// The rules for idempotency keys that all replication patterns share: the scope of a key, which
/// replies are kept, and the answer to a retry. This module has no state and does no I/O.

#include <understudy/config.hpp>
#include <understudy/service.hpp>

#include "actors/replica/idempotency_cache.hpp"
#include "actors/replica/replies.hpp"

#include <cstdint>
#include <string_view>

namespace understudy {

/// Returns one partition's share of the limits in `settings`.
idempotency_limits partition_idempotency_limits(const service_config& settings);

/// Returns the key under which the result of `request` is cached, or 0 if the request has no
/// idempotency key.
///
/// Two requests with the same idempotency key are the same request only if they have the same
/// *scope*: the same user, and the same entity or, without an entity, the same declared records.
/// Requests with the same scope always reach the same partition, so the outcome does not depend on
/// the number of partitions.
std::uint64_t scoped_idempotency_key(const service& target, message::Request::Reader request);

/// Returns the part of `reply` that is kept for a retry: the whole reply, or nothing if it is too
/// large. No real reply is empty.
std::string_view kept_reply(std::string_view reply, const idempotency_limits& limits);

/// Returns the answer to a retry, given the kept_reply() of the first execution. Without a reply,
/// the outcome is `unknown`, because a rejection would promise that the request had no effect.
request_reply repeated_reply(request_sequence sequence, std::string_view kept);

/// The rejection text for a request whose idempotency key was already used for a different request.
inline constexpr const char* idempotency_conflict_text =
    "a different request was executed under the same Idempotency-Key";

}  // namespace understudy
