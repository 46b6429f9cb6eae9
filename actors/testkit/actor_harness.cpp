#include "actors/testkit/actor_harness.hpp"

#include "actors/client/actor_transport.hpp"
#include "actors/entity/actor_proxy.hpp"
#include "runtime/simulation/simulation.hpp"

#include <stdexcept>

#include "messages/empty.capnp.h"

namespace understudy::detail {

actor_harness::actor_harness(receiver_info receiver, std::shared_ptr<actor> object,
                             std::string node)
    : receiver_(std::move(receiver)), node_(std::move(node)) {
  simulation_ = std::make_unique<simulation>(
      simulation_options{.nodes = {node_}, .auto_start = false},
      [this, object](caf::actor_system& system, const node_ptr& context) {
        const auto spawned = spawn_plain_actor(system, context, receiver_, object, this);
        // A call and the coroutine that awaits it own each other.
        spawned->attach_functor([this] {
          for (const auto& each : std::exchange(started_calls_, {}))
            if (const auto started = each.lock()) started->drop_callback();
        });
        return spawned;
      });
  auto& host = simulation_->node(node_);
  run_simulation([&] { host.start(); });
  host.spawn([](caf::actor_system& system, const node_ptr& context) {
    return entities::spawn_actor_proxy(system, context, std::make_shared<node_status_table>());
  });
}

actor_harness::~actor_harness() = default;

std::shared_ptr<call_state> actor_harness::call(std::uint64_t type,
                                                std::shared_ptr<capnp::MessageBuilder> body) {
  auto result = std::make_shared<call_state>([this](call_state& awaited) {
    run_simulation([&] {
      (void)simulation_->run_until([&] { return awaited.is_complete(); }, std::chrono::minutes{1});
    });
  });
  run_in_actor([this, type, body, result] {
    post(simulation_->node(node_).context()->registry->find(actor_proxy_key()),
         call_actor{node_, receiver_.name, type, body,
                    [result](call_outcome ended) { result->complete(std::move(ended)); }});
  });
  return result;
}

void actor_harness::advance(duration length) {
  run_simulation([&] { simulation_->run_for(length); });
}

std::shared_ptr<call_state> actor_harness::start_call(call_request request) {
  auto result = std::make_shared<call_state>();
  started_calls_.push_back(result);
  const auto respond = [this, result](bool is_done, const std::string& content,
                                      const std::string& code) {
    run_in_actor([result, is_done, content, code] {
      result->complete(is_done ? call_outcome{.kind = outcome_kind::done, .reply = content}
                               : call_outcome::rejected(message::Reason::FAILED, content, code));
    });
  };
  const auto body = request.body ? request.body->getRoot<capnp::AnyPointer>().asReader()
                                 : capnp::AnyPointer::Reader{};
  const auto type = request.body ? request.type : capnp::Schema::from<message::Empty>();
  probes_.at(request.to)->receive(std::make_shared<probed_message>(type, body, "", respond));
  return result;
}

void actor_harness::start_watch(std::shared_ptr<watch_state> watch) {
  auto& publish = probes_.at(watch->read.to)->publish;
  publish = [this, watch, earlier_watches = publish](const std::string& state) {
    if (earlier_watches) earlier_watches(state);
    run_in_actor([watch, state] { watch->deliver(state, /*is_stale=*/false); });
  };
}

void actor_harness::run_in_actor(std::function<void()> f) {
  auto& host = simulation_->node(node_);
  const auto send = [&] {
    post(host.context()->registry->find(entities::plain_actor_key(receiver_.name)), task{f});
  };
  if (is_running_) return send();
  run_simulation([&] {
    if (host.running()) host.call(send);
  });
}

void actor_harness::run_simulation(const std::function<void()>& step) {
  is_running_ = true;
  const auto done = kj::defer([this] { is_running_ = false; });
  step();
  if (const auto& host = simulation_->node(node_); !host.running())
    throw std::runtime_error{"the actor " + receiver_.name +
                             " has terminated: " + host.exit_message()};
}

}  // namespace understudy::detail
