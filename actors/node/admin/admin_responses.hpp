#pragma once
/// Parts of a node's HTTP answers: errors and outcomes as JSON.

#include "runtime/net/http/message.hpp"

#include <chrono>
#include <string>
#include <string_view>

#include "messages/request.capnp.h"

namespace understudy {

/// What a request to the node's loop may take beyond its own timeout.
constexpr std::chrono::milliseconds event_loop_grace{1000};

/// For a replay of lost requests: what the records that a request changes must be, and what they
/// are after it; digests (runtime/storage/state/records_digest.hpp). With other ones it is refused,
/// 409.
inline constexpr const char* if_match_header = "Understudy-Records-Were";
inline constexpr const char* etag_header = "Understudy-Records-Are";

http_response error_response(int status, std::string_view text);
http_response failure_response(int status, const char* outcome, const std::string& reason,
                               std::string_view text);
/// Only 503 says that the service cannot do it now: for that balancers take a node out, and clients
/// ask again. What the service itself refused is 422.
http_response rejected_response(message::Reason reason, std::string_view text);
http_response unknown_response(std::string_view text);

}  // namespace understudy
