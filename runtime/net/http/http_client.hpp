#pragma once
/// One HTTP request and its answer, as a command makes it. Blocks.

#include <understudy/config.hpp>
#include <understudy/error.hpp>

#include "runtime/net/http/message.hpp"

#include <chrono>

namespace understudy {

/// `timeout`: for all of it; a connection must stand within a second.
/// unreachable: there was certainly no request. io_failed: there may have been one, but no answer.
result<http_response> http_call(const endpoint& address, const http_request& request,
                                std::chrono::milliseconds timeout);

}  // namespace understudy
