#include "tests/bench/frames/frame_actors.hpp"

#include <understudy/actor.hpp>

#include <cstring>

#include "tests/bench/frames/payload.capnp.h"

namespace understudy::bench {

namespace {

constexpr std::size_t words_of_payload = payload_bytes / 8 + 2;

class echo_actor final : public node_actor {
 public:
  echo_actor(caf::actor_config& config, node_ptr node) : node_actor(config, std::move(node)) {
    register_as(echo_key());
  }
  caf::behavior make_behavior() override {
    return serve(
        dispatch_table{{on<Payload>([this](Payload::Reader p, const understudy::sender& from) {
          (void)send_frame<Payload>(
              from.reply_address(), from.epoch,
              [&](Payload::Builder reply) { reply.setData(p.getData()); }, words_of_payload);
        })}});
  }
};

class driver_actor final : public node_actor {
 public:
  driver_actor(caf::actor_config& config, node_ptr context, const run& spec,
               std::function<void()> done)
      : node_actor(config, std::move(context)), run_(spec), done_(std::move(done)) {
    register_as(actor_key_of("driver"));
  }
  caf::behavior make_behavior() override {
    std::memset(bytes_, 'x', sizeof bytes_);
    for (std::size_t i = 0; i < run_.window; ++i) send_one();
    return serve(dispatch_table{{on<Payload>([this](Payload::Reader p, const understudy::sender&) {
      if (p.getData().size() != payload_bytes) return;
      if (++received_ == run_.round_trips) return finish();
      if (sent_ < run_.round_trips) send_one();
    })}});
  }

 private:
  void send_one() {
    ++sent_;
    (void)send_frame<Payload>(
        run_.echo, {},
        [this](Payload::Builder p) { p.setData(kj::arrayPtr(bytes_, sizeof bytes_)); },
        words_of_payload);
  }
  void finish() {
    quit();
    done_();
  }

  run run_;
  std::function<void()> done_;
  std::uint64_t sent_ = 0;
  std::uint64_t received_ = 0;
  kj::byte bytes_[payload_bytes];
};

}  // namespace

understudy::actor_key echo_key() {
  return actor_key_of("echo");
}

caf::actor spawn_echo(caf::actor_system& system, const node_ptr& node) {
  return system.spawn<echo_actor>(node);
}

caf::actor spawn_driver(caf::actor_system& system, const node_ptr& node, const run& spec,
                        std::function<void()> done) {
  return system.spawn<driver_actor>(node, spec, std::move(done));
}

}  // namespace understudy::bench
