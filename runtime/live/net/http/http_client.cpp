#include "runtime/live/net/http/http_client.hpp"

#include "runtime/core/net/kj_support.hpp"
#include "runtime/core/net/tls_stream.hpp"
#include "runtime/live/net/links/dialer.hpp"

#include <kj/compat/http.h>

#include <algorithm>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/timerfd.h>
#include <thread>

namespace understudy {

namespace {

/// Connects to `address`. The lookup of a host name counts towards `timeout`.
result<owned_socket> connect_within(const endpoint& address, kj::Duration timeout) {
  const owned_socket expired{::timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC)};
  const auto ns = std::max<std::int64_t>(timeout / kj::NANOSECONDS, 1);
  const itimerspec delay{{}, {ns / 1'000'000'000, ns % 1'000'000'000}};
  (void)::timerfd_settime(expired.get(), 0, &delay, nullptr);
  auto outcome = connect_to(address, expired.get());
  if (outcome.socket) return std::move(outcome.socket);
  return failure{errc::unreachable,
                 outcome.refused ? "nothing listens at " + to_string(address) : outcome.error};
}

/// Performs http_call() with a new event loop on the calling thread.
result<http_response> call_with_event_loop(const endpoint& address, const http_request& request,
                                           kj::Duration timeout,
                                           const client_credentials& credentials,
                                           const std::string& server_name) {
  failure error{errc::unreachable, "cannot connect to " + to_string(address)};
  try {
    auto io = start_kj_event_loop();
    auto& timer = io.provider->getTimer();
    const auto deadline = timer.now() + timeout;
    auto connected = connect_within(address, timeout);
    if (!connected) return connected.error();
    const int on = 1;
    (void)::setsockopt(connected->get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    auto socket = io.lowLevelProvider->wrapSocketFd(kj::AutoCloseFd{connected->release()});
    error.text = "the TLS handshake with " + to_string(address) + " did not finish";
    socket = timer.timeoutAt(deadline, credentials.secure(kj::mv(socket), server_name))
                 .wait(io.waitScope);
    error = {errc::io_failed, "timed out waiting for a response from " + to_string(address)};
    auto client = kj::newHttpClient(kj_header_table(), *socket);
    const auto method = request.method == "POST"     ? kj::HttpMethod::POST
                        : request.method == "DELETE" ? kj::HttpMethod::DELETE
                                                     : kj::HttpMethod::GET;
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
    if (is_tls_exception(e)) error.text = to_string(address) + ": " + cause;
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
