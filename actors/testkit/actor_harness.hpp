#pragma once
/// Runs one plain actor on a single simulated node, for understudy::alone. The actor's timers, and
/// CAF's, follow virtual time. Every call and watch of the actor goes to a probe.

#include <understudy/plain_actor.hpp>

#include "actors/testkit/probe_state.hpp"

#include <memory>
#include <string>
#include <vector>

namespace understudy {
class simulation;
}

namespace understudy::detail {

class actor_harness final : private call_transport {
 public:
  /// Starts `object` on a node with the name `node`. This constructor and all functions that run
  /// the actor throw std::runtime_error if the actor terminates.
  actor_harness(receiver_info receiver, std::shared_ptr<actor> object, std::string node);
  ~actor_harness() override;

  /// Passes a request to the actor, and runs the actor until it is idle.
  std::shared_ptr<call_state> call(std::uint64_t type, std::shared_ptr<capnp::MessageBuilder> body);
  void advance(duration length);
  probe_table& probes() { return probes_; }

 private:
  std::shared_ptr<call_state> start_call(call_request request) override;
  void start_watch(std::shared_ptr<watch_state> watch) override;
  /// Runs `f` in the actor's context.
  void run_in_actor(std::function<void()> f);
  /// Runs `step`, which lets the simulation run, and then checks that the actor is still alive.
  void run_simulation(const std::function<void()>& step);

  receiver_info receiver_;
  std::string node_;
  probe_table probes_;
  std::vector<std::weak_ptr<call_state>> started_calls_;
  bool is_running_ = false;  ///< True while the simulation is running actors.
  std::unique_ptr<simulation> simulation_;
};

}  // namespace understudy::detail
