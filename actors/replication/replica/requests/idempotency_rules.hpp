#pragma once
/// The rules for idempotency keys that all replication patterns share: the scope of a key, which
/// replies are kept, and the answer to a retry. This module has no state and does no I/O.

#include <understudy/service.hpp>

#include "actors/replication/replica/requests/replies.hpp"
#include "runtime/node/limits/memory_limit.hpp"

#include <cstdint>
#include <memory>
#include <string_view>

namespace understudy {

struct node_context;

/// Returns the key under which the result of `request` is cached, or 0 if the request has no
/// idempotency key.
///
/// Two requests with the same idempotency key are the same request only if they have the same
/// *scope*: the same user, and the same entity or, without an entity, the same declared records.
/// Requests with the same scope always reach the same partition, so the outcome does not depend on
/// the number of partitions.
/// Throws parked_error if the function that finds the request's keys is parked on `node`.
std::uint64_t scoped_idempotency_key(const node_context& node, const service& target,
                                     message::Request::Reader request);

/// Returns a hash that tells a retry from a different request under the same key. The groups of the
/// end user do not count, because they may change between two attempts.
/// Throws kj::Exception if the body is malformed.
std::uint64_t request_fingerprint(message::Request::Reader request);

/// Returns true if `request` repeats the call with the fingerprint `first`, but an upgrade has
/// since added or removed the handler's responder. The kept reply then has the wrong type.
bool is_retry_across_responder_change(message::Request::Reader request, std::uint64_t first);

/// Returns a message::Request that reads the present message::LateReply of the call that `request`
/// repeats. Returns null if that call cannot have stayed open, or if `kept`, its kept_reply(), is
/// final.
std::unique_ptr<capnp::MessageBuilder> make_late_reply_lookup(message::Request::Reader request,
                                                              std::string_view kept);

/// Returns the part of `reply` that a key of `holder` keeps for a retry: the whole reply, or
/// nothing if it is too large. No real reply is empty.
///
/// All visitors have one share, which a few large replies would use up. Their lasting keys
/// therefore keep none. A temporary key is never refused because of large replies.
std::string_view kept_reply(std::string_view reply, share_id holder, key_kind kind);

/// Returns `reply`, the reply to `request`. For a key that a restore imports, returns the reply of
/// the original cluster instead.
std::string_view reply_for_retries(message::Request::Reader request, std::string_view reply);

/// Returns true if a key with `reply` takes more than small_key_bytes_max.
bool is_large_reply(std::string_view reply);

/// Returns the kind under which a lasting key of `holder` asks for memory.
key_kind kind_of_lasting_key(std::string_view reply, share_id holder);

/// Returns the answer to a retry, given the kept_reply() of the first execution. Without a reply,
/// the outcome is `unknown`, because a rejection would promise that the request had no effect.
request_reply repeated_reply(request_sequence sequence, std::string_view kept);

/// Explains Reason::FORGOTTEN for a request that the entity had kept open, or whose reply has
/// changed its type.
inline constexpr const char* lost_reply_text =
    "the request was executed earlier under this Idempotency-Key, but its reply is no longer kept; "
    "do not retry";

/// The rejection text for a request whose idempotency key was already used for a different request.
inline constexpr const char* idempotency_conflict_text =
    "a different request was executed under the same Idempotency-Key";

}  // namespace understudy
