#include "runtime/net/http/http_client.hpp"

#include "runtime/net/http/kj_support.hpp"
#include "runtime/net/http/tls_stream.hpp"

#include <kj/compat/http.h>

#include <algorithm>
#include <thread>

namespace understudy {

namespace {

constexpr auto http_connect_timeout = 1 * kj::SECONDS;

/// Performs http_call() with a new event loop on the calling thread.
result<http_response> call_with_event_loop(const endpoint& address, const http_request& request,
                                           kj::Duration timeout,
                                           const client_credentials& credentials,
                                           const std::string& server_name) {
  failure error{errc::unreachable, "nothing listens at " + to_string(address)};
  try {
    auto io = start_kj_event_loop();
    auto& timer = io.provider->getTimer();
    const auto deadline = timer.now() + timeout;
    auto connected = io.provider->getNetwork()
                         .parseAddress(address.host.c_str(), address.port)
                         .then([](kj::Own<kj::NetworkAddress> peer) {
                           return peer->connect().attach(kj::mv(peer));
                         });
    auto socket = timer.timeoutAfter(std::min(timeout, http_connect_timeout), kj::mv(connected))
                      .wait(io.waitScope);
    error.text = "the TLS handshake with " + to_string(address) + " did not finish";
    socket = timer.timeoutAt(deadline, credentials.secure(kj::mv(socket), server_name))
                 .wait(io.waitScope);
    error = {errc::io_failed, "timed out waiting for a response from " + to_string(address)};
    auto client = kj::newHttpClient(kj_header_table(), *socket);
    const auto method = request.method == "POST" ? kj::HttpMethod::POST : kj::HttpMethod::GET;
    auto headers = kj_headers_of(request, to_string(address));
    if (!credentials.authorization().empty())
      headers.add("Authorization", credentials.authorization().c_str());
    auto call =
        client->request(method, encode_target(request).c_str(), headers, request.body.size());
    // Ignore a failed write, because a server may reject a request before reading the body.
    auto sending = request.body.empty()
                       ? kj::Promise<void>{kj::READY_NOW}
                       : call.body->write(request.body.data(), request.body.size());
    sending = sending.eagerlyEvaluate([](kj::Exception&&) {});
    auto head = timer.timeoutAt(deadline, kj::mv(call.response)).wait(io.waitScope);
    auto response = make_response_head(head.statusCode, *head.headers);
    const auto body = timer.timeoutAt(deadline, head.body->readAllText()).wait(io.waitScope);
    response.body.assign(body.cStr(), body.size());
    return response;
  } catch (const kj::Exception& e) {
    const std::string cause = e.getDescription().cStr();
    if (cause.starts_with(tls_exception_prefix)) error.text = to_string(address) + ": " + cause;
    return error;
  }
}

}  // namespace

// Uses a separate thread, because the calling thread may already have an event loop, and must keep
// its signal mask.
result<http_response> http_call(const endpoint& address, const http_request& request,
                                std::chrono::milliseconds timeout,
                                const client_credentials& credentials,
                                const std::string& server_name) {
  std::optional<result<http_response>> response;
  std::thread{[&] {
    response = call_with_event_loop(address, request, timeout.count() * kj::MILLISECONDS,
                                    credentials, server_name.empty() ? address.host : server_name);
  }}.join();
  return std::move(*response);
}

}  // namespace understudy
