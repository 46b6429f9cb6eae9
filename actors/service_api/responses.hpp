#pragma once
/// Builds the JSON error and outcome responses of a node's HTTP API.

#include "runtime/core/transport/capnp_body.hpp"
#include "runtime/core/transport/message.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "messages/request.capnp.h"

namespace understudy {

/// The time that an HTTP handler waits for the event loop in addition to the request timeout.
constexpr std::chrono::milliseconds event_loop_grace{1000};

/// The HTTP headers for conditional writes, which are used to replay writes that a failover lost.
/// Both values are quoted digests of the records that a request modifies (see
/// runtime/storage/state/records_digest.hpp). If-Match is the digest expected before the request; a
/// mismatch gives status 412. ETag is the digest after the request.
inline constexpr const char* if_match_header = "If-Match";
inline constexpr const char* etag_header = "ETag";

/// Formats a digest as an entity tag: the decimal number in double quotes (RFC 9110, 8.8.3).
std::string format_etag(std::uint64_t digest);
/// Parses an entity tag that format_etag() produced. Returns nullopt for any other text.
std::optional<std::uint64_t> parse_etag(std::string_view text);

/// The header with which a command names the cluster and the node that it means to reach, as
/// CLUSTER/NODE. Another node at the same address responds with `http_misdirected_request`.
inline constexpr const char* target_node_header = "Understudy-Node";
inline constexpr int http_misdirected_request = 421;

/// Builds the response to a request that names an end user, although no handler would see one.
http_response no_caller_response();
/// Builds the response with status 409 to an operator's request that the cluster's rules refuse.
http_response conflict_response(std::string_view text);
/// Like the above, and passes the name of the error's code in the member `code`.
http_response conflict_response(const failure& error);
/// Builds the response to a rejected request. See http_status_of() and rejected::code().
http_response rejected_response(message::Reason reason, std::string_view text,
                                const std::string& code = {});
/// Builds the response for a request that may or may not have been executed. The status is 500
/// after a bug in the handler, and otherwise 504.
http_response unknown_response(std::string_view text,
                               message::Reason reason = message::Reason::TIMED_OUT,
                               const std::string& code = {});

}  // namespace understudy
