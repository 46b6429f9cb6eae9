#pragma once
/// Connects this folder to KJ, the I/O library of Cap'n Proto. The header only declares KJ's types,
/// because KJ's headers are expensive to compile.

#include "runtime/core/transport/message.hpp"

#include <kj/memory.h>

namespace kj {
struct AsyncIoContext;
class AsyncInputStream;
class HttpClient;
class HttpHeaders;
class HttpHeaderTable;
template <class T>
class Promise;
}  // namespace kj

namespace understudy {

/// Creates the event loop of the calling thread, which must not have an event loop yet. Blocks
/// SIGPIPE in the calling thread, and leaves the signal handling of other threads unchanged.
kj::AsyncIoContext start_kj_event_loop();

/// Returns the table of the headers that KJ itself interprets.
const kj::HttpHeaderTable& kj_header_table();

/// Returns the headers of `request` with the Host header `host`, both of which must outlive them.
/// Control characters in a value become spaces, because a line break would start a new header.
kj::HttpHeaders kj_headers_of(const http_request& request, const std::string& host);

/// Builds a response that has no body yet. The values of a repeated header are joined with a comma.
http_response make_response_head(unsigned status, const kj::HttpHeaders& headers);

/// Sends `request`, which must outlive the promise. Resolves to the response without its body, and
/// sets `body` to the stream of the body. Throws only if nothing has been written, as when the
/// server has closed the idle connection.
kj::Promise<http_response> send_http_request(kj::HttpClient& client, const http_request& request,
                                             const std::string& host,
                                             kj::Own<kj::AsyncInputStream>& body);

}  // namespace understudy
