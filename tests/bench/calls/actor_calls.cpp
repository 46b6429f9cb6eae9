// Measures the calls between actors. Node a runs one *phase* after the other, each with a style of
// calling, a number of calls in flight, and the size of both request and reply. It prints
// "RATE style window bytes calls-per-second CPU-nanoseconds-per-call failed-calls" for each, and
// then "DONE". With the only argument `caf`, the program instead measures CAF's own request(),
// without a node. On any node, the request Repeat makes a given number of calls, for counts.py.
//
// Run: tests/bench/report.py build --sections actors
#include <understudy/app.hpp>
#include <understudy/caf.hpp>

#include "runtime/caf/systems.hpp"

#include <cstdio>
#include <ctime>
#include <deque>

#include "tests/bench/calls/actor_calls.capnp.h"

namespace us = understudy;
using namespace std::chrono_literals;

constexpr std::array body_sizes{128u, 16u << 10};
constexpr std::array windows{1, 100};

struct phase {
  std::string_view style;
  int window = 0;
  unsigned bytes = 0;
};

/// Counts the calls of one phase, and prints its line.
class stopwatch {
 public:
  explicit stopwatch(const phase& measured) : phase_(measured), in_flight_(measured.window) {}

  /// Counts a call that has ended. Returns true if another one must follow it.
  bool count(bool is_done) {
    ++(is_done ? done_ : failed_);
    const std::chrono::duration<double> elapsed = std::chrono::steady_clock::now() - began_;
    if (elapsed < 500ms) return true;
    --in_flight_;
    if (has_ended()) print(elapsed.count());
    return false;
  }
  bool has_ended() const { return in_flight_ == 0; }

 private:
  void print(double seconds) const {
    const auto cpu_seconds = static_cast<double>(std::clock() - cpu_began_) / CLOCKS_PER_SEC;
    const auto calls = static_cast<double>(done_);
    std::printf("RATE %s %d %u %.0f %.0f %ld\n", std::string{phase_.style}.c_str(), phase_.window,
                phase_.bytes, calls / seconds, cpu_seconds / calls * 1e9, failed_);
    std::fflush(stdout);
  }

  phase phase_;
  int in_flight_;
  long done_ = 0;
  long failed_ = 0;
  std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
  std::clock_t cpu_began_ = std::clock();
};

// -- Ordinary CAF actors. The same code runs in a node, with a caf_message, and in CAF alone, with
// a string. Each request has a new body, which the echo returns without a copy.

template <class Body>
caf::behavior return_body(caf::event_based_actor*) {
  return {[](Body& body) { return std::move(body); }};
}

/// Runs one phase in the actor `self`, which must keep this object until `on_end` is called.
template <class Body>
struct caf_phase {
  void request() {
    self->request(echo, caf::infinite, make_body())
        .then([this](const Body&) { count(true); }, [this](const caf::error&) { count(false); });
  }
  void count(bool is_done) {
    if (watch.count(is_done)) return request();
    if (watch.has_ended()) on_end();
  }

  caf::event_based_actor* self;
  caf::actor echo;
  std::function<Body()> make_body;
  std::function<void()> on_end;
  stopwatch watch;
};

using ping_message = us::caf_message<Ping>;
using caf_echo = us::caf_actor<Ping(Ping)>;
using caf_driver = us::caf_actor<Measure(Measure)>;

caf::behavior drive_handle(caf::event_based_actor* self, const us::caf_context& context) {
  const auto echo = context.handle_of(us::ref<caf_echo>{context.node});
  const auto running = std::make_shared<std::optional<caf_phase<ping_message>>>();
  return {[self, echo, running](const us::caf_message<Measure>& measure) {
    const phase measured{"handle", windows.back(), measure->getBytes()};
    const auto make_body = [bytes = measured.bytes] {
      return ping_message{[bytes](Ping::Builder ping) { ping.initPayload(bytes); }};
    };
    auto reply = [promise = self->make_response_promise(), measure]() mutable {
      promise.deliver(measure);
    };
    *running = {self, echo, make_body, reply, stopwatch{measured}};
    for (int i = 0; i < measured.window; ++i) (*running)->request();
  }};
}

/// CAF is fastest with one worker, because no message then changes threads.
void measure_caf_alone(const phase& measured) {
  caf::actor_system_config config;
  for (const auto* key : {"scheduler.max-threads", "caf.scheduler.max-threads"})  // 0.17, and 1.x
    caf::put(config.content, key, 1);
  std::optional<caf_phase<std::string>> running;
  caf::actor_system system{config};  // Its destructor waits for the actors.

  const auto drive = [&](caf::event_based_actor* self, const caf::actor& echo) {
    const auto make_body = [bytes = measured.bytes] { return std::string(bytes, '\0'); };
    running = {self, echo, make_body, [&running] { running->echo = nullptr; }, stopwatch{measured}};
    for (int i = 0; i < measured.window; ++i) running->request();
  };
  system.spawn(drive, system.spawn(return_body<std::string>));
}

// -- Plain actors

struct echo : us::actor {
  using requests = us::list<Ping>;
  void on(Ping::Reader ping, Pong::Builder pong) { pong.setPayload(ping.getPayload()); }
};

class driver : public us::actor {
 public:
  void start() {
    if (node().name != "a") return;
    for (const auto bytes : body_sizes) {
      for (const auto* style : {"callbacks", "coroutines", "remote"})
        for (const auto window : windows) phases_.push_back({style, window, bytes});
      phases_.push_back({"handle", windows.back(), bytes});
    }
    after(2s, [this] { begin_phase(); });
  }

 private:
  void begin_phase() {
    const auto& next = phases_.front();
    if (next.style == "handle") return let_caf_actors_call();
    to_ = us::ref<echo>{next.style == "remote" ? "b" : "a"};
    bytes_ = next.bytes;
    watch_.emplace(next);
    for (int i = 0; i < next.window; ++i) {
      if (next.style == "coroutines")
        spawn(&driver::call_in_coroutine);
      else
        call_with_callback();
    }
  }
  void end_phase() {
    phases_.pop_front();
    if (!phases_.empty()) return void(after(100ms, [this] { begin_phase(); }));
    std::puts("DONE");
    std::fflush(stdout);
  }

  us::call_result<Pong> ping() {
    return call<Ping>(to_, [this](Ping::Builder request) { request.initPayload(bytes_); });
  }
  void call_with_callback() {
    ping().then([this](const auto& result) {
      if (watch_->count(result.done())) return call_with_callback();
      if (watch_->has_ended()) end_phase();
    });
  }
  us::coroutine<> call_in_coroutine() {
    for (bool goes_on = true; goes_on;) {
      const auto result = co_await ping();
      goes_on = watch_->count(result.done());
    }
    if (watch_->has_ended()) end_phase();
  }
  void let_caf_actors_call() {
    const auto fill = [this](Measure::Builder measure) { measure.setBytes(phases_.front().bytes); };
    call<Measure>(us::ref<caf_driver>{"a"}, fill).then([this](const auto&) { end_phase(); });
  }

  std::deque<phase> phases_;  ///< The first one is running.
  us::ref<echo> to_;
  unsigned bytes_ = 0;
  std::optional<stopwatch> watch_;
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
  if (argc == 2 && std::string_view{argv[1]} == "caf") {
    us::register_caf_types();
    for (const auto bytes : body_sizes)
      for (const auto window : windows) measure_caf_alone({"caf", window, bytes});
    return 0;
  }
  return us::main(argc, argv, [] {
    return us::app{
        .name = "calls",
        .actors = {us::on_each_node<echo>("echo"),
                   us::on_each_node<caf_echo>("caf-echo", return_body<ping_message>),
                   us::on_each_node<caf_driver>("caf-driver", drive_handle, us::caf_context{}),
                   us::on_each_node<driver>("driver"), us::on_each_node<repeater>("repeater")}};
  });
}
