#pragma once
/// A blocking HTTP client for command-line programs. Each call sends one request and returns the
/// response.

#include <understudy/config.hpp>
#include <understudy/error.hpp>

#include "runtime/core/transport/client_credentials.hpp"
#include "runtime/core/transport/message.hpp"

#include <chrono>

namespace understudy {

/// Sends `request` to `address` and waits for the response. `timeout` limits the whole call, and
/// connecting may take at most one second. Fails with `unreachable` if the request was certainly
/// not sent, and with `io_failed` if the request may have been sent but no response arrived.
/// With TLS, the server's certificate must contain `server_name`, by default the host of `address`.
result<http_response> http_call(const endpoint& address, http_request request,
                                std::chrono::milliseconds timeout,
                                const client_credentials& credentials = {},
                                const std::string& server_name = {});

}  // namespace understudy
