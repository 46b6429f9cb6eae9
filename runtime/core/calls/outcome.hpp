#pragma once
/// The result of a request, as every client reports it, and that of a monitor.

#include "messages/ids.hpp"
#include "runtime/core/time.hpp"

#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>

#include "messages/request.capnp.h"

namespace understudy {

/// The possible outcomes of a request.
enum class outcome_kind {
  /// The request was executed, and the outcome holds the reply.
  done,
  /// The request was certainly not executed. A read-only request that times out is also rejected,
  /// because the request changed nothing and can be sent again.
  rejected,
  /// The request may or may not have been executed, usually after a timeout. A plain actor that
  /// rejects a request after a write has this outcome too.
  unknown,
  /// An entity has executed the request and keeps it open, but has not replied within the timeout.
  /// Only a call of an entity's handler with a `responder` can end so.
  accepted,
  /// An entity has executed the request and kept it open, and then its client or an operator has
  /// cancelled it. No reply will follow. The changes of the request's handler stay.
  cancelled
};

/// Returns true if the handler threw `rejected` or `forbidden`, is missing, or exceeded a limit.
constexpr bool is_handler_rejection(message::Reason reason) {
  return reason == message::Reason::FAILED || reason == message::Reason::FORBIDDEN ||
         reason == message::Reason::UNPROCESSABLE;
}

/// Returns true if a plain actor has rejected the request after a write. The outcome is unknown,
/// and has the text and the code of the rejection. Another attempt would only repeat the write.
constexpr bool is_rejection_after_write(outcome_kind kind, message::Reason reason) {
  return kind == outcome_kind::unknown &&
         (reason == message::Reason::FAILED || reason == message::Reason::FORBIDDEN);
}

/// Returns true if the handler has a bug, which a retry at another node would meet as well.
constexpr bool is_handler_bug(message::Reason reason) {
  return reason == message::Reason::INTERNAL_ERROR || reason == message::Reason::PARKED;
}

/// Returns true if `reason` comes from a partition that responds, but admits no requests for now.
/// Such a rejection says nothing against the node that has passed it on.
constexpr bool is_admission_refusal(message::Reason reason) {
  return reason == message::Reason::OVERLOADED || reason == message::Reason::FROZEN ||
         reason == message::Reason::RESTORING || reason == message::Reason::UNAVAILABLE;
}

/// The result of one request. The views are valid only during the outcome callback.
struct outcome {
  /// Whether the request was executed.
  outcome_kind kind;
  /// The machine-readable cause, if the request is rejected or unknown.
  message::Reason reason = message::Reason::NONE;
  /// A human-readable explanation, if the request is rejected or unknown.
  std::string text;
  /// If done: the reply as a Cap'n Proto stream message, aligned to 8 bytes. If rejected: see
  /// code().
  std::string_view reply;
  /// If done: the log index that covers everything the request read or wrote, or 0 if unknown. Pass
  /// the index as read_policy::min_index to get read-your-writes, on any node.
  log_index index{};
  /// If done by a read that is not linearizable: the staleness of the read, or nullopt if unknown.
  /// The read saw every write that was acknowledged at least this long before the request arrived.
  std::optional<duration> age = {};
  /// Identifies the writes that the request saw or made, in leader-leader and leaderless services,
  /// which do not use `index`. Pass the token as read_policy::min_vector to get read-your-writes.
  std::string_view session_token = {};
  /// The new digest of the records that the request changed, like an HTTP ETag. Set only if the
  /// request was executed with submit_options::if_match.
  std::uint64_t etag = 0;
  /// The second segment of `reply`, which then lacks it. Empty unless the request has set
  /// message::Request::acceptsTail.
  std::string_view reply_tail = {};

  /// Returns a copy of `reply`, followed by `reply_tail`.
  std::string whole_reply() const { return std::move(std::string{reply}.append(reply_tail)); }
  /// Returns the rejected::code() of the handler's rejection, or an empty string.
  std::string_view code() const { return kind == outcome_kind::rejected ? reply : ""; }
};

/// A copy of an `outcome` that owns its bytes. The members have the same meaning as in `outcome`.
struct call_outcome {
  outcome_kind kind = outcome_kind::unknown;       ///< Whether the request was executed.
  message::Reason reason = message::Reason::NONE;  ///< The cause of a failure.
  std::string text = {};                           ///< The explanation of a failure.
  std::string reply = {};                          ///< The reply as a Cap'n Proto stream message.
  log_index index = {};                            ///< See outcome::index.
  std::optional<duration> age = {};                ///< See outcome::age.
  std::string session_token = {};                  ///< See outcome::session_token.
  std::uint64_t etag = 0;                          ///< See outcome::etag.
  std::string id = {};                             ///< If accepted: the id of the open request.
  std::string code = {};                           ///< See rejected::code().
  /// True if a plain actor has failed with the outcome of a call that it has made.
  bool is_passed_on = false;

  /// Returns the outcome of a call whose request `id` is still open.
  static call_outcome accepted(std::string id) {
    return {.kind = outcome_kind::accepted,
            .text = "the request is still open; resume it with the id " + id,
            .id = std::move(id)};
  }
  /// Returns the outcome of a request whose handler has not run, or has changed nothing.
  static call_outcome rejected(message::Reason reason, std::string text, std::string code) {
    return {.kind = outcome_kind::rejected,
            .reason = reason,
            .text = std::move(text),
            .code = std::move(code)};
  }
  /// Returns a copy of `source`.
  static call_outcome copy_of(const outcome& source) {
    return {source.kind,
            source.reason,
            source.text,
            source.kind == outcome_kind::rejected ? "" : source.whole_reply(),
            source.index,
            source.age,
            std::string{source.session_token},
            source.etag,
            {},
            std::string{source.code()}};
  }
};

/// The exception that call_result::reply() throws if its call is not done. If the code of a request
/// to a plain actor does not catch it, the failure is passed on to that request's caller, and the
/// actor runs on (docs/reference/actors.md). It is no `rejected`, because the call may have run.
class call_failure : public std::runtime_error {
 public:
  /// Creates the exception for a call that has ended with `failed`.
  explicit call_failure(const call_outcome& failed)
      : std::runtime_error("the call is not done: " + failed.text), outcome_(failed) {}

  /// Returns how the call has ended.
  const call_outcome& outcome() const { return outcome_; }

 private:
  call_outcome outcome_;
};

/// Receives the outcome of a call. The reference saves a move in each layer that passes it on.
using outcome_handler = std::function<void(call_outcome&&)>;

/// Returns the HTTP status for an outcome. Status 503 is reserved for temporary unavailability,
/// because 503 makes load balancers remove the node and clients retry.
constexpr int http_status_of(outcome_kind kind, message::Reason reason) {
  if (kind == outcome_kind::done) return 200;
  if (kind == outcome_kind::accepted) return 202;
  if (kind == outcome_kind::cancelled) return 410;
  if (is_handler_bug(reason)) return 500;
  if (kind == outcome_kind::unknown) return reason == message::Reason::FORGOTTEN ? 412 : 504;
  switch (reason) {
    case message::Reason::FAILED:
    case message::Reason::UNPROCESSABLE: return 422;
    case message::Reason::FORBIDDEN: return 403;
    case message::Reason::MALFORMED:
    case message::Reason::NOT_READ_ONLY: return 400;
    case message::Reason::PRECONDITION_FAILED: return 412;
    case message::Reason::OUT_OF_MEMORY: return 507;
    default: return 503;
  }
}

/// Why a monitor has completed.
enum class end_reason : unsigned char {
  failed,   ///< The instance has thrown, was parked, or was ended without its stop().
  stopped,  ///< Its node has ended the instance, for a shutdown or because a singleton moves.
  /// No instance was found in time, or its node has crashed, is cut off or was removed. The
  /// instance may still run.
  unreachable,
  cancelled,  ///< The monitor was cancelled. Only a coroutine that awaits it sees this reason.
};
/// Returns the name of `reason`, such as "unreachable".
std::string to_string(end_reason reason);

/// How a monitored instance has ended.
struct instance_end {
  /// Why the monitor has completed.
  end_reason reason = end_reason::unreachable;
  /// For end_reason::failed, the text of the exception. Otherwise an explanation for people.
  std::string text = {};
};

}  // namespace understudy
