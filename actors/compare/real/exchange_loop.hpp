#pragma once
/// Many exchanges with servers at once, and timers, in one thread around poll(). An exchange is a
/// connection of its own: this side sends its bytes, and the server answers and ends it.
///
/// Times are the machine's. Nothing that is handed over is called but by run_until(), which throws
/// std::runtime_error when a signal asks this process to end: so all is cleaned up.

#include "actors/app/admin/descriptors.hpp"
#include "runtime/config/config.hpp"
#include "runtime/error.hpp"
#include "runtime/live/socket.hpp"
#include "runtime/ports/clock.hpp"

#include <functional>
#include <list>
#include <map>
#include <string>

namespace us::compare {

struct question {
  endpoint where;
  std::string bytes;
  /// This side ends its half of the connection behind them: for servers that end none by
  /// themselves.
  bool says_end = false;
};

class exchange_loop {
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
  void call(const question& what, duration limit, std::function<void(const tcp_response&)> then);

 private:
  struct exchange {
    owned_socket socket;
    std::string out;  ///< not sent yet
    std::string in;
    bool says_end;
    duration until;
    bool connected = false;
    std::function<void(const tcp_response&)> then;
  };

  void wait(duration until);
  void end(std::list<exchange>::iterator which, const tcp_response& how);
  /// Does what the socket is ready for.
  void on_ready(std::list<exchange>::iterator which);
  void send(std::list<exchange>::iterator which);
  void receive(std::list<exchange>::iterator which);
  void fire_timers();

  signal_queue signals_;
  std::multimap<duration, std::function<void()>> timers_;
  std::list<exchange> open_;
};

}  // namespace us::compare
