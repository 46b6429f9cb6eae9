#pragma once
/// Classifies the outcome of a client request for the metrics and the dashboard. This header is the
/// only definition of "answered", and therefore of availability.

#include "runtime/core/calls/outcome.hpp"

#include <array>
#include <cstdint>

namespace understudy {

/// What a client received for its request.
enum class request_result : unsigned char {
  done,         ///< The request was executed.
  rejected,     ///< The application refused the request, or the request was invalid or forbidden.
  unavailable,  ///< The cluster did not execute the request: no leader, overload, a full disk.
  unknown,      ///< The request may or may not have been executed, usually after a timeout.
  error,        ///< The handler has a bug: it threw an exception other than `rejected`.
};

/// The values of the metric label `outcome`, indexed by request_result.
inline constexpr std::array<const char*, 5> request_result_names{"done", "rejected", "unavailable",
                                                                 "unknown", "error"};

/// Returns true if the client received the service's reply before the timeout. A rejection that a
/// healthy cluster would also send is such a reply.
constexpr bool is_answered(request_result result) {
  return result == request_result::done || result == request_result::rejected;
}

/// Returns the result of a request whose outcome has the given kind and reason.
constexpr request_result result_of(outcome_kind kind, message::Reason reason) {
  if (kind == outcome_kind::done || kind == outcome_kind::accepted ||
      kind == outcome_kind::cancelled)
    return request_result::done;
  if (is_handler_bug(reason)) return request_result::error;
  if (kind == outcome_kind::unknown) return request_result::unknown;
  switch (reason) {
    case message::Reason::FAILED:
    case message::Reason::UNPROCESSABLE:
    case message::Reason::FORBIDDEN:
    case message::Reason::MALFORMED:
    case message::Reason::UNKNOWN_TYPE:
    case message::Reason::UNKNOWN_FIELD:
    case message::Reason::NOT_READ_ONLY:
    case message::Reason::PRECONDITION_FAILED: return request_result::rejected;
    default: return request_result::unavailable;
  }
}

/// Identifies one pair of service and request type in the telemetry of one node. The default value
/// marks an internal request, which is not counted.
struct request_series {
  std::uint16_t value = 0;  ///< 0 for an internal request.

  /// Returns true if requests of this series are not counted.
  bool is_none() const { return value == 0; }
  /// Returns true if both values identify the same series.
  friend bool operator==(request_series, request_series) = default;
};

}  // namespace understudy
