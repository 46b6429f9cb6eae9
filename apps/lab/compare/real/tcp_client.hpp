#pragma once
/// A single-threaded, poll()-based TCP client with timers, for many concurrent requests. Each
/// request uses a new connection: the client sends the request, and the server replies and closes
/// the connection.
///
/// Times come from the machine's monotonic clock. Callbacks run only inside run_until(). If the
/// process receives a termination signal, run_until() throws std::runtime_error, so that stack
/// unwinding cleans up the child processes.

#include <understudy/config.hpp>
#include <understudy/error.hpp>

#include "apps/cli/launcher/descriptors.hpp"
#include "runtime/ports/clock.hpp"
#include "runtime/posix/socket.hpp"

#include <functional>
#include <list>
#include <map>
#include <string>

namespace understudy::compare {

struct tcp_request {
  endpoint address;
  std::string bytes;
};

class tcp_client {
 public:
  /// The bytes received until the connection closed. The bytes are incomplete if the server died
  /// while replying.
  using tcp_response = result<std::string>;

  duration now() const;
  void after(duration delay, std::function<void()> f) {
    timers_.emplace(now() + delay, std::move(f));
  }
  /// Processes I/O and timers until `done()` returns true. Returns false if `limit` elapses first.
  [[nodiscard]] bool run_until(const std::function<bool()>& done, duration limit);

  /// Sends `request` and passes the response to `callback`. The error errc::unreachable means that
  /// the request was definitely not sent. The error errc::io_failed means that sending failed or
  /// that no reply arrived within `limit`. The socket is created during this call, in the calling
  /// thread's network namespace.
  void call(const tcp_request& request, duration limit,
            std::function<void(const tcp_response&)> callback);

 private:
  struct connection {
    owned_socket socket;
    std::string send_buffer;  ///< The request bytes that have not been sent yet.
    std::string receive_buffer;
    duration deadline;
    bool connected = false;
    std::function<void(const tcp_response&)> callback;
  };

  void poll_once(duration deadline);
  void complete(std::list<connection>::iterator conn, const tcp_response& response);
  /// Handles a socket that poll() reported as ready. Depending on the state of `conn`, finishes
  /// connecting, sends request bytes or receives response bytes.
  void on_ready(std::list<connection>::iterator conn);
  void send(std::list<connection>::iterator conn);
  void receive(std::list<connection>::iterator conn);
  void fire_timers();

  signal_queue signals_;
  std::multimap<duration, std::function<void()>> timers_;
  std::list<connection> connections_;
};

}  // namespace understudy::compare
