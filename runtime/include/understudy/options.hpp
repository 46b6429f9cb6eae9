#pragma once
/// The options that a client can set for one batch of requests.

#include "runtime/core/calls/acknowledgement.hpp"  // IWYU pragma: export
#include "runtime/core/calls/principal.hpp"        // IWYU pragma: export
#include "runtime/core/calls/read_policy.hpp"      // IWYU pragma: export

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace understudy {

/// Returns the submit_options::idempotency_key that stands for `text`, such as the id of a form.
/// The same text in the HTTP header `Idempotency-Key` is the same key. Returns 0,
/// which means no key, only for an empty text.
std::uint64_t idempotency_key(std::string_view text);

/// The consistency, durability and deduplication options of one batch of requests. An option that
/// the service's replication pattern cannot keep is rejected with the reason `malformed`.
struct submit_options {
  /// Which replicas must store a write before the reply is sent. nullopt selects the default of the
  /// client or of the service.
  std::optional<acknowledgement> acknowledge = {};
  /// The consistency level of reads. In a leaderless service, the level selects R for reads and
  /// writes alike. In other services, the levels `bounded` and `local` make the batch
  /// read-only; a request that may write is rejected with the reason `notReadOnly`. Such a batch
  /// needs no client session, and no leader as long as some replica is recent enough.
  read_policy reads = {};
  /// Declares that the batch is read-only; a request that may write is rejected. A
  /// timeout is then reported as rejected instead of unknown, because the batch cannot have changed
  /// anything.
  bool read_only = false;
  /// A client-chosen key that deduplicates requests; see idempotency_key(). 0 means no key. A
  /// batch with a key must have exactly one request. Of all requests with the same key for the same
  /// entity or records, through any node, the service executes only the first and returns the
  /// cached reply for the rest. The guarantee lasts for `idempotency_seconds`, by default ten
  /// minutes. A large reply is not cached, and a
  /// retry then has the outcome `unknown`.
  std::uint64_t idempotency_key = 0;
  /// Makes a write conditional, like HTTP's If-Match (leader-follower only). The request is
  /// rejected with the reason `preconditionFailed` unless the records that the request modifies
  /// have this digest (see outcome::etag). 0 makes the write unconditional.
  std::uint64_t if_match = 0;
  /// The end user or visitor for whom the request is made, whom allow() of an entity or a plain
  /// actor checks, and the handler sees as `caller()`. Any other request is rejected with the
  /// reason `malformed`. The user of a client outside the cluster needs the permission to
  /// impersonate.
  named_end_user on_behalf_of = {};
  /// The longest time that the call waits for its outcome, up to five minutes. 0 selects the
  /// request timeout, and a call with a longer time than five minutes is rejected. A write that has
  /// timed out may still be executed.
  std::chrono::milliseconds timeout = {};
  /// The W3C trace context of the caller, such as
  /// "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01". The spans of the call become part
  /// of that trace. Ignored if the text is invalid, as the standard asks, or if tracing is off.
  std::string traceparent = {};
  /// @internal The HTTP header `Understudy-Retry-Age`, or 0 for a first attempt.
  std::uint32_t retry_age_ms = 0;
  /// @internal The lifetime of a temporary `idempotency_key`, or 0 for `idempotency_seconds`.
  std::uint16_t temporary_key_seconds = 0;

  friend bool operator==(const submit_options&, const submit_options&) = default;
};

namespace detail {

/// @internal The longest submit_options::timeout, and the longest wait of an HTTP request.
inline constexpr std::chrono::seconds call_timeout_max{300};

/// @internal Returns the submit_options::timeout `own` if it is set, and otherwise `usual`.
constexpr std::chrono::milliseconds timeout_or(std::chrono::milliseconds own,
                                               std::chrono::milliseconds usual) {
  return own.count() > 0 ? own : usual;
}

}  // namespace detail

}  // namespace understudy
