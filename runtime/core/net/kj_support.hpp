#pragma once
/// Connects this folder to KJ, the I/O library of Cap'n Proto. The header only declares KJ's types,
/// because KJ's headers are expensive to compile.

#include "runtime/core/net/message.hpp"

namespace kj {
struct AsyncIoContext;
class HttpHeaders;
class HttpHeaderTable;
}  // namespace kj

namespace understudy {

/// Creates the event loop of the calling thread, which must not have an event loop yet. Blocks
/// SIGPIPE in the calling thread, and leaves the signal handling of other threads unchanged.
kj::AsyncIoContext start_kj_event_loop();

/// Returns the table of the headers that KJ itself interprets.
const kj::HttpHeaderTable& kj_header_table();

/// Returns the headers of `request`, with `host` as the value of the Host header. Control
/// characters in a value become spaces, because a line break would start a new header.
kj::HttpHeaders kj_headers_of(const http_request& request, const std::string& host);

/// Builds a response that has no body yet. The values of a repeated header are joined with a comma.
http_response make_response_head(unsigned status, const kj::HttpHeaders& headers);

}  // namespace understudy
