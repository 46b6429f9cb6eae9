#include "actors/replica/idempotency_rules.hpp"

#include "runtime/bytes.hpp"
#include "runtime/storage/state/records_digest.hpp"

#include <algorithm>

#include "messages/entity.capnp.h"

namespace understudy {

idempotency_limits partition_idempotency_limits(const service_config& settings) {
  constexpr std::uint64_t share_bytes_min = 16u << 10;  // About 100 keys.
  return {static_cast<std::uint32_t>(settings.idempotency_age.count()),
          static_cast<std::uint32_t>(std::clamp<std::uint64_t>(
              settings.idempotency_memory / settings.partitions, share_bytes_min, UINT32_MAX))};
}

/// A reply that filled the cache would evict its own key, and a retry would be executed again.
std::string_view kept_reply(std::string_view reply, const idempotency_limits& limits) {
  constexpr std::uint32_t reply_bytes_max = 128u << 10;
  return reply.size() <= std::min(reply_bytes_max, limits.bytes / 8) ? reply : std::string_view{};
}

std::uint64_t scoped_idempotency_key(const service& target, message::Request::Reader request) {
  if (request.getIdempotencyKey() == 0) return 0;
  std::string scope;
  put_u64(scope, request.getIdempotencyKey());
  put_u32(scope, request.getUser());
  const auto add = [&scope](std::string_view part) {
    put_u64(scope, part.size());
    scope += part;
  };
  try {
    const auto* type = target.find(request.getType());
    const auto declared = type && type->keys_of ? type->keys_of(request.getBody()) : key_set{};
    const bool calls_entity = request.getType() == capnp::typeId<message::Invoke>();
    add(calls_entity ? request.getBody().getAs<message::Invoke>().getEntity().cStr() : "");
    add(declared.merge_replies ? "all"
        : declared.partition   ? std::to_string(*declared.partition)
                               : "");
    for (const auto& key : declared.keys) add(key);
  } catch (...) {  // The handler reports the malformed request.
  }
  // A cryptographic hash, so that no user can construct the key of another user.
  records_digest digest;
  digest.add(scope, std::nullopt);
  return digest.value();
}

request_reply repeated_reply(request_sequence sequence, std::string_view kept) {
  if (!kept.empty())
    return {sequence, message::Outcome::DONE, message::Reason::NONE, {}, std::string{kept}};
  return {sequence,
          message::Outcome::UNKNOWN,
          message::Reason::NONE,
          "the request was executed earlier under this Idempotency-Key, but its reply was too "
          "large and was not kept; do not retry",
          {}};
}

}  // namespace understudy
