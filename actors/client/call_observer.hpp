#pragma once
/// Follows the client calls of a gateway that need more than the count by request_meter: a sampled
/// call, which gets its span here, and a call whose outcome may only say that its request is open.

#include "actors/client/gateway.hpp"

#include <optional>
#include <string>

namespace understudy {

struct observed_call {
  /// Replaces the request's callback. If the request has a late reply, also counts the request.
  outcome_handler callback;
  std::string trace;  ///< The value of message::Request.trace, or empty.
};

/// Starts to observe `request` to `service`, or returns nullopt if there is no reason to. `node`
/// and `service` must outlive the callback.
std::optional<observed_call> observe_call(const node_context& node, const std::string& service,
                                          const execute_request& request);

}  // namespace understudy
