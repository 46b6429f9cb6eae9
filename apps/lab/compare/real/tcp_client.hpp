#pragma once
/// Many exchanges with servers at once, and timers, in one thread around poll(). An exchange is a
/// connection of its own: this side sends its bytes, and the server answers and ends it.
///
/// Times are the machine's. Nothing that is handed over is called but by run_until(), which throws
/// std::runtime_error when a signal asks this process to end: so all is cleaned up.

#include <understudy/config.hpp>
#include <understudy/error.hpp>

#include "apps/cli/launcher/descriptors.hpp"
#include "runtime/net/socket.hpp"
#include "runtime/ports/clock.hpp"

#include <functional>
#include <list>
#include <map>
#include <string>

namespace understudy::compare {

struct tcp_request {
  endpoint address;
  std::string bytes;
  /// This side ends its half of the connection behind them: for servers that end none by
  /// themselves.
  bool half_close = false;
};

class tcp_client {
 public:
  /// What came until the connection ended; the server may have died in the middle of it.
  using tcp_response = result<std::string>;

  duration now() const;
  void after(duration delay, std::function<void()> f) {
    timers_.emplace(now() + delay, std::move(f));
  }
  /// False: the limit passed before `done()`.
  [[nodiscard]] bool run_until(const std::function<bool()>& done, duration limit);

  /// unreachable: the request was certainly not sent; io_failed: there is no answer within `limit`.
  /// The socket is made now, in the network namespace of this thread.
  void call(const tcp_request& request, duration limit,
            std::function<void(const tcp_response&)> callback);

 private:
  struct connection {
    owned_socket socket;
    std::string send_buffer;  ///< not sent yet
    std::string receive_buffer;
    bool half_close;
    duration deadline;
    bool connected = false;
    std::function<void(const tcp_response&)> callback;
  };

  void poll_once(duration deadline);
  void complete(std::list<connection>::iterator conn, const tcp_response& response);
  /// Does what the socket is ready for.
  void on_ready(std::list<connection>::iterator conn);
  void send(std::list<connection>::iterator conn);
  void receive(std::list<connection>::iterator conn);
  void fire_timers();

  signal_queue signals_;
  std::multimap<duration, std::function<void()>> timers_;
  std::list<connection> connections_;
};

}  // namespace understudy::compare
