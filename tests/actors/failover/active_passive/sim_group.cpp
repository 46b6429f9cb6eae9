#include "tests/actors/failover/active_passive/sim_group.hpp"

#include "runtime/supervision/supervisor.hpp"

#include <caf/actor_system.hpp>

namespace understudy::test {

namespace {

using namespace std::chrono_literals;

node_program make_node_program(const std::shared_ptr<const sim_group_options>& options,
                               vip_tracker& tracker) {
  return [options, &tracker](caf::actor_system& system, const node_ptr& node) {
    supervisor_spec spec;
    spec.name = "node " + node->name;
    spec.children.push_back({.name = "role supervisor",
                             .start = [options, &tracker, node](caf::actor_system& child_system) {
                               active_passive::group config;
                               config.name = "vip";
                               config.safety = options->safety;
                               config.timing = options->timing;
                               config.preempt = options->preempt;
                               config.fence = options->fence;
                               config.selector_name = options->selector_name;
                               config.witness = node->name == options->witness;
                               if (const auto at = options->priorities.find(node->name);
                                   at != options->priorities.end())
                                 config.priority = at->second;
                               if (!config.witness) config.vip = tracker.make_manager(node);
                               return active_passive::spawn_role_supervisor(child_system, node,
                                                                            std::move(config));
                             }});
    return spawn_supervisor(system, node, std::move(spec)).root;
  };
}

}  // namespace

sim_group::sim_group(sim_group_options options)
    : options_(std::make_shared<const sim_group_options>(std::move(options))),
      sim_({.nodes = options_->nodes,
            .seed = options_->seed,
            .auto_start = false,
            .restart_delay = 200ms},
           make_node_program(options_, tracker_)) {
  tracker_.attach(sim_);
  for (const auto& name : options_->nodes) sim_.node(name).start();
}

void sim_group::at_step(const std::string& node, int steps, std::function<void()> f,
                        std::function<bool()> start_condition) {
  sim_.set_step_hook([node, left = steps, f = std::move(f),
                      start_condition = std::move(start_condition),
                      started = false](const std::string& now) mutable {
    if (now != node) return;
    started = started || !start_condition || start_condition();
    if (started && left-- == 0) f();
  });
}

std::string sim_group::holder() const {
  const auto found = tracker_.holders();
  return found.size() == 1 ? found.front() : "";
}

bool sim_group::held_by(const std::string& node, duration limit) {
  return sim_.run_until([&] { return holder() == node; }, limit);
}

bool sim_group::settles(const std::string& node, duration limit) {
  const auto end = sim_.now() + limit;
  auto since = sim_.now();
  auto before = holder();
  while (sim_.now() < end) {
    sim_.run_for(1ms);
    const auto now = holder();
    if (now != before || now.empty() || (!node.empty() && now != node)) since = sim_.now();
    before = now;
    if (sim_.now() - since >= 1s) return true;
  }
  return false;
}

}  // namespace understudy::test
