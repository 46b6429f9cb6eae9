// Compares the round trip of a frame to a local actor with the round trip of a plain CAF message (a
// std::vector<char> of 128 bytes). Both kinds run in the same process, on the node's event loop and
// on CAF's scheduler. The kinds alternate, and the best round of each kind counts.
//
// Usage: frames_local_bench [round trips per round, default 300000]
#include "runtime/caf/loop_actor.hpp"
#include "runtime/live/live_system.hpp"
#include "runtime/live/output/live_log_sink.hpp"
#include "runtime/posix/live_clock.hpp"
#include "tests/bench/frames/frame_actors.hpp"

#include <caf/actor_system.hpp>
#include <caf/event_based_actor.hpp>
#include <caf/send.hpp>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <future>
#include <vector>

namespace understudy::bench {
namespace {

using bytes = std::vector<char>;

class plain_echo final : public loop_actor {
 public:
  using loop_actor::loop_actor;
  caf::behavior make_behavior() override {
    return {[](bytes& b) { return std::move(b); }};
  }
};

class plain_driver final : public loop_actor {
 public:
  plain_driver(caf::actor_config& config, actor_loop* loop, caf::actor echo, run spec,
               std::function<void()> done)
      : loop_actor(config, loop),
        echo_(std::move(echo)),
        run_(spec),
        done_(std::move(done)),
        payload_(payload_bytes, 'x') {}
  caf::behavior make_behavior() override {
    for (std::size_t i = 0; i < run_.window; ++i) send_one();
    return {[this](const bytes&) {
      if (++received_ == run_.round_trips) {
        quit();
        done_();
      } else if (sent_ < run_.round_trips) {
        send_one();
      }
    }};
  }

 private:
  void send_one() {
    ++sent_;
    send(echo_, payload_);
  }
  caf::actor echo_;
  run run_;
  std::function<void()> done_;
  bytes payload_;
  std::uint64_t sent_ = 0;
  std::uint64_t received_ = 0;
};

struct bench_target {
  const char* name;
  node_ptr node;
  caf::actor frame_echo;
  caf::actor plain_echo;
};

node_ptr make_node(live_system& system, actor_loop* loop) {
  auto node = std::make_shared<node_context>();
  node->name = "bench";
  node->id = node_id_of("bench");
  node->ports.clock = std::make_shared<live_clock>(system.actors());
  node->ports.log = std::make_shared<live_log_sink>(log_style{});
  node->metrics = std::make_shared<understudy::metrics>();
  node->registry = std::make_shared<understudy::actor_registry>();
  node->loop = loop;
  return node;
}

template <class Start>
double nanoseconds_each(const bench_target& target, const run& spec, Start start) {
  std::promise<void> done;
  auto started_at = target.node->ports.clock->now();
  start([&done] { done.set_value(); });
  done.get_future().wait();
  auto took = target.node->ports.clock->now() - started_at;
  return static_cast<double>(took.count()) / static_cast<double>(spec.round_trips);
}

void compare(live_system& system, const bench_target& target, run spec) {
  spec.echo = {target.node->id, echo_key()};
  double frames = 1e12;
  double plain = 1e12;
  for (int round = 0; round < 7; ++round) {
    frames = std::min(frames, nanoseconds_each(target, spec, [&](auto done) {
                        spawn_driver(system.actors(), target.node, spec, done);
                      }));
    plain = std::min(plain, nanoseconds_each(target, spec, [&](std::function<void()> done) {
                       system.actors().spawn<plain_driver>(target.node->loop, target.plain_echo,
                                                           spec, done);
                     }));
  }
  std::printf("local %-9s window %4zu: frame %6.0f ns, plain CAF %6.0f ns, ratio %.2f\n",
              target.name, spec.window, frames, plain, frames / plain);
}

void measure(live_system& system, const char* name, actor_loop* loop, std::uint64_t round_trips) {
  bench_target target{name, make_node(system, loop), {}, {}};
  target.frame_echo = spawn_echo(system.actors(), target.node);
  target.plain_echo = system.actors().spawn<plain_echo>(loop);
  for (std::size_t window : {1u, 100u}) compare(system, target, {round_trips, window, {}});
  caf::anon_send_exit(target.frame_echo, caf::exit_reason::user_shutdown);
  caf::anon_send_exit(target.plain_echo, caf::exit_reason::user_shutdown);
}

}  // namespace
}  // namespace understudy::bench

int main(int argc, char** argv) {
  const std::uint64_t round_trips = argc > 1 ? std::strtoull(argv[1], nullptr, 10) : 300'000;
  if (round_trips < 10) {
    std::fprintf(stderr, "usage: frames_local_bench [ROUND_TRIPS=300000]\n");
    return 2;
  }
  understudy::live_system system;
  understudy::bench::measure(system, "loop", system.loop(), round_trips);
  understudy::bench::measure(system, "scheduler", nullptr, round_trips);
}
