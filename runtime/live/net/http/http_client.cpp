#include "runtime/live/net/http/http_client.hpp"

#include "runtime/core/transport/tls_stream.hpp"
#include "runtime/live/net/links/dialer.hpp"

#include <kj/compat/http.h>

#include <netinet/in.h>
#include <netinet/tcp.h>

namespace understudy {

result<http_response> http_call(const endpoint& address, http_request request,
                                std::chrono::milliseconds timeout,
                                const client_credentials& credentials,
                                const std::string& server_name) {
  const auto host = to_string(address);
  if (const auto& login = credentials.authorization(); !login.empty())
    request.headers["Authorization"] = login;
  return run_with_io_loop([&](io_loop& io) -> result<http_response> {
    // Start the timer before the dial, because the timeout limits the whole call.
    auto expired = io.after(timeout);
    auto dialed = io.wait(connect_to(io, address, {.timeout = timeout}));
    if (!dialed.socket)
      return failure{errc::unreachable,
                     dialed.refused ? "nothing listens at " + host : dialed.error};
    set_socket_option(dialed.socket.get(), IPPROTO_TCP, TCP_NODELAY, 1);

    // From here on, any wait may throw. `error` says what a failure means at the current step.
    io.interrupt_at(kj::mv(expired), "timeout");
    failure error{errc::unreachable, "the TLS handshake with " + host + " did not finish"};
    try {
      auto stream = io.wait(credentials.secure(io.stream_of(std::move(dialed.socket)),
                                               server_name.empty() ? address.host : server_name));

      // After the handshake, the request may reach the server, so its outcome is unknown.
      error = {errc::io_failed, "timed out waiting for a response from " + host};
      auto client = kj::newHttpClient(kj_header_table(), *stream);
      kj::Own<kj::AsyncInputStream> body;
      auto response = io.wait(send_http_request(*client, request, host, body));
      const auto text = io.wait(body->readAllText());
      response.body.assign(text.cStr(), text.size());
      return response;
    } catch (const kj::Exception& e) {
      if (is_tls_exception(e)) error.text = host + ": " + e.getDescription().cStr();
      return error;
    }
  });
}

}  // namespace understudy
