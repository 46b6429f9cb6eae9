#pragma once
/// Runs a program's app::authenticate under the rule for crashes
/// (runtime/node/crashes/parking.hpp).

#include "runtime/core/transport/message.hpp"

namespace understudy {

struct node_context;

/// Sets `request.end_user` to what the hook of `node`, which must have one, returns. Returns the
/// response instead if the hook throws, is parked, or returns an invalid principal.
/// Thread-safe.
std::optional<http_response> identify_end_user(const node_context& node, http_request& request);

}  // namespace understudy
