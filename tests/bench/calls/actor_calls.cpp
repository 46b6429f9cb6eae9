// Measures the calls between plain actors, with 128 bytes each way. An actor on node a calls an
// actor on node a, and then one on node b, with 1 and with 100 calls in flight. Each phase prints
// "RATE where window calls-per-second failed-calls". On any node, the request Repeat makes a given
// number of calls, for counts.py.
//
// Run: tests/bench/report.py build --sections actors
#include <understudy/app.hpp>

#include <cstdio>

#include "tests/bench/calls/actor_calls.capnp.h"

namespace us = understudy;
using namespace std::chrono_literals;

struct echo : us::actor {
  using requests = us::list<Ping>;
  void on(Ping::Reader ping, Pong::Builder pong) { pong.setPayload(ping.getPayload()); }
};

struct driver : us::actor {
  int phase = 0, in_flight = 0;
  long done = 0, failed = 0;
  us::time_point began;

  int window() const { return phase % 2 == 1 ? 100 : 1; }
  bool is_local() const { return phase < 2; }

  void start() {
    if (node().name == "a") after(2s, [this] { begin_phase(); });
  }
  void begin_phase() {
    began = now();
    done = failed = 0;
    for (in_flight = 0; in_flight < window(); ++in_flight) ping();
  }
  void ping() {
    call<Ping>(us::ref<echo>{is_local() ? "a" : "b"}, [](auto request) {
      request.initPayload(128);
    }).then([this](auto result) {
      ++(result.done() ? done : failed);
      const std::chrono::duration<double> elapsed = now() - began;
      if (elapsed < 1s) return ping();
      if (--in_flight > 0) return;
      std::printf("RATE %s %d %.0f %ld\n", is_local() ? "local" : "remote", window(),
                  static_cast<double>(done) / elapsed.count(), failed);
      std::fflush(stdout);
      if (++phase < 4) after(500ms, [this] { begin_phase(); });
    });
  }
};

/// Calls the echo of its own node, one call after the other, and replies after the last one.
struct repeater : us::actor {
  using requests = us::list<Repeat>;

  void on(Repeat::Reader repeat, us::responder<Pong> response) {
    calls_left = repeat.getCount();
    finished = std::move(response);
    ping();
  }
  void ping() {
    if (calls_left-- == 0) return finished->reply([](auto) {});
    call<Ping>(us::ref<echo>{node().name}, [](auto request) {
      request.initPayload(128);
    }).then([this](auto result) {
      if (!result.done()) return finished->reject("a call has failed");
      ping();
    });
  }

  std::uint32_t calls_left = 0;
  std::optional<us::responder<Pong>> finished;
};

int main(int argc, char** argv) {
  return us::main(argc, argv, [] {
    return us::app{.name = "calls",
                   .actors = {us::on_each_node<echo>("echo"), us::on_each_node<driver>("driver"),
                              us::on_each_node<repeater>("repeater")}};
  });
}
