// Measures the overhead of a router: a routed request compared with the same request sent directly
// to the stateless worker. Both kinds use one node, one event loop and the same worker. The kinds
// alternate, and the best round of each kind counts.
//
// Usage: router_overhead_bench [REQUESTS per round=100000]
#include <understudy/actor.hpp>

#include "actors/router/router.hpp"
#include "actors/stateless/worker.hpp"
#include "runtime/live/live_system.hpp"
#include "runtime/live/output/live_log_sink.hpp"
#include "runtime/posix/live_clock.hpp"
#include "runtime/posix/live_random.hpp"
#include "tests/actors/router/echo_service.hpp"

#include <caf/send.hpp>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <future>

namespace understudy::bench {
namespace {

using namespace std::chrono_literals;

struct round {
  std::uint64_t requests = 0;
  std::size_t window = 1;
  std::shared_ptr<std::promise<double>> result;  ///< Receives the nanoseconds per request.
};

void fill(message::Request::Builder request, std::uint64_t number) {
  request.setType(capnp::typeId<test::Echo>());
  request.getBody().initAs<test::Echo>().setNumber(number);
}

/// A closed-loop client that sends a new request for each reply.
class driver : public node_actor {
 public:
  driver(caf::actor_config& config, node_ptr context, const round& spec)
      : node_actor(config, std::move(context)), round_(spec) {}

 protected:
  virtual void submit(std::uint64_t number) = 0;

  void begin() {
    started_at_ = now();
    for (std::size_t i = 0; i < round_.window; ++i) submit(++sent_);
  }
  void on_reply() {
    if (++received_ == round_.requests) {
      const auto took = now() - started_at_;
      round_.result->set_value(static_cast<double>(took.count()) /
                               static_cast<double>(round_.requests));
      return quit();
    }
    if (sent_ < round_.requests) submit(++sent_);
  }

 private:
  round round_;
  time_point started_at_;
  std::uint64_t sent_ = 0;
  std::uint64_t received_ = 0;
};

class direct_driver final : public driver {
 public:
  using driver::driver;

 protected:
  caf::behavior make_behavior() override {
    register_as(actor_key_of("direct"));
    (void)send_frame<message::OpenSession>(to(), {}, [](auto open) { open.setNonce(1); });
    return serve(
        dispatch_table{{on<message::SessionOpened>([this](auto opened, const understudy::sender&) {
                          session_ = opened.getSession();
                          begin();
                        }),
                        on<message::ReplyBatch>([this](auto replies, const understudy::sender&) {
                          for (auto reply : replies.getReplies())
                            if (reply.getOutcome() == message::Outcome::DONE) on_reply();
                        })}});
  }
  void submit(std::uint64_t number) override {
    (void)send_frame<message::SubmitBatch>(
        to(), {},
        [&](message::SubmitBatch::Builder batch) {
          batch.setSession(session_);
          batch.setFirstPending(1);
          auto request = batch.initRequests(1)[0];
          fill(request, number);
          request.setSequence(number);
        },
        64);
  }

 private:
  understudy::address to() const { return {node().id, replica_key("echo")}; }
  std::uint64_t session_ = 0;
};

class routed_driver final : public driver {
 public:
  using driver::driver;
  void on_exit() override {
    node_actor::on_exit();
    router_.reset();
  }

 protected:
  caf::behavior make_behavior() override {
    register_as(actor_key_of("routed"));
    router_ = router::make(shared_node(), handle(), key(),
                           {.service = "echo", .idempotent_types = {capnp::typeId<test::Echo>()}},
                           [this](request_sequence, const outcome& o) {
                             if (o.kind == outcome_kind::done) on_reply();
                           });
    wait();
    return serve(dispatch_table{router_->handlers()});
  }
  void submit(std::uint64_t number) override {
    router_->submit([number](message::Request::Builder request) { fill(request, number); });
  }

 private:
  void wait() {
    if (router_->healthy_count() == 0) return after(1ms, [this] { wait(); });
    begin();
  }
  std::shared_ptr<router> router_;
};

node_ptr make_node(live_system& system) {
  auto node = std::make_shared<node_context>();
  node->name = "a";
  node->id = node_id_of("a");
  node->views->publish({.nodes = {{node->id, "a"}}});
  node->ports.clock = std::make_shared<live_clock>(system.actors());
  node->ports.random = std::make_shared<live_random>();
  node->ports.log =
      std::make_shared<live_log_sink>(log_style{.min_severity = severity::error, .node = {}});
  node->metrics = std::make_shared<understudy::metrics>();
  node->registry = std::make_shared<understudy::actor_registry>();
  node->loop = system.loop();
  return node;
}

template <class Driver>
double measure(live_system& system, const node_ptr& node, round spec) {
  spec.result = std::make_shared<std::promise<double>>();
  auto future = spec.result->get_future();
  system.actors().spawn<Driver>(node, spec);
  return future.get();
}

void compare(std::size_t window, std::uint64_t requests) {
  live_system system;
  auto node = make_node(system);
  auto replica = spawn_stateless_worker(system.actors(), node, test::echo_service("a", nullptr));
  double direct = 1e12;
  double routed = 1e12;
  for (int i = 0; i < 5; ++i) {
    direct = std::min(direct, measure<direct_driver>(system, node, {requests, window, {}}));
    routed = std::min(routed, measure<routed_driver>(system, node, {requests, window, {}}));
  }
  std::printf("window %3zu: direct %5.0f ns, routed %5.0f ns, overhead %5.0f ns (%.2f times)\n",
              window, direct, routed, routed - direct, routed / direct);
  caf::anon_send_exit(replica, caf::exit_reason::kill);
}

}  // namespace
}  // namespace understudy::bench

int main(int argc, char** argv) {
  const std::uint64_t requests = argc > 1 ? std::strtoull(argv[1], nullptr, 10) : 100'000;
  if (requests < 1000) {
    std::fprintf(stderr, "usage: router_overhead_bench [REQUESTS=100000]\n");
    return 2;
  }
  understudy::bench::compare(1, requests);
  understudy::bench::compare(100, requests);
}
