#include "apps/guard/hook_runner.hpp"

#include <understudy/actor.hpp>

#include "actors/active_passive/roles.hpp"
#include "actors/client/service_client.hpp"
#include "actors/health/health_checker.hpp"
#include "runtime/live/probes/live_command.hpp"

#include <caf/actor_system.hpp>

#include <map>
#include <utility>

namespace guard {

namespace {

using understudy::active_passive::role;
using understudy::active_passive::role_changed;

/// Builds the command line of a hook. The event, epoch and reason are appended as arguments.
/// Environment variables provide the same values, plus the group, the node and the addresses.
understudy::command_line hook_command(const understudy::node_context& node, const config& settings,
                                      std::vector<std::string> argv, const std::string& event,
                                      understudy::epoch epoch, const std::string& reason) {
  std::string addresses;
  for (const auto& address : settings.addresses)
    addresses += (addresses.empty() ? "" : " ") + understudy::address_text(address);
  understudy::command_line command;
  command.environment = {
      "UNDERSTUDY_EVENT=" + event,    "UNDERSTUDY_GROUP=" + std::string{group_name},
      "UNDERSTUDY_NODE=" + node.name, "UNDERSTUDY_EPOCH=" + to_string(epoch),
      "UNDERSTUDY_REASON=" + reason,  "UNDERSTUDY_ADDRESSES=" + addresses};
  command.arguments = std::move(argv);
  for (const auto& argument : {event, to_string(epoch), reason})
    command.arguments.push_back(argument);
  command.timeout = settings.hooks.timeout;
  return command;
}

class hook_runner final : public understudy::node_actor {
 public:
  hook_runner(caf::actor_config& system, understudy::node_ptr node, const guard::config& settings,
              std::shared_ptr<understudy::executor> hook_executor)
      : node_actor(system, std::move(node)),
        settings_(settings),
        hook_executor_(std::move(hook_executor)) {
    for (const auto& check : settings_.checks) failing_checks_[check.name] = "no result yet";
  }

  const char* name() const override { return "hook runner"; }

  caf::behavior make_behavior() override {
    return serve({}, {[this](const understudy::check_changed& change) { on_check_changed(change); },
                      [this](const role_changed& transition) { on_role_changed(transition); }});
  }

 private:
  void on_check_changed(const understudy::check_changed& change) {
    node().ports.log->write(understudy::severity::event,
                            "check " + change.target + " is " +
                                understudy::to_string(change.state) +
                                (change.reason.empty() ? "" : ": " + change.reason));
    if (change.state == understudy::check_state::up)
      failing_checks_.erase(change.target);
    else
      failing_checks_[change.target] = change.reason;
    report_health();
  }

  void report_health() {
    understudy::active_passive::health_changed health;
    if (!failing_checks_.empty())
      health.health_error =
          "check " + failing_checks_.begin()->first + ": " + failing_checks_.begin()->second;
    if (auto group_supervisor = node().registry->find(understudy::replica_key(group_name)))
      understudy::post(group_supervisor, std::move(health));
  }

  void on_role_changed(const role_changed& transition) {
    update_role_metrics(*node().metrics, transition);
    // Resend the failing checks, because a restarted role supervisor has lost that state.
    if (!failing_checks_.empty()) report_health();
    if (transition.new_role == role::candidate ||
        std::exchange(last_hook_role_, transition.new_role) == transition.new_role)
      return;
    switch (transition.new_role) {
      case role::active: return run_hook("active", settings_.hooks.active, transition);
      case role::ineligible: return run_hook("fault", settings_.hooks.fault, transition);
      default: return run_hook("passive", settings_.hooks.passive, transition);
    }
  }

  void run_hook(const std::string& event, const std::vector<std::string>& argv,
                const role_changed& transition) {
    if (argv.empty()) return;
    auto command =
        hook_command(node(), settings_, argv, event, transition.epoch, transition.reason);
    auto log = node().ports.log;
    hook_executor_->run(understudy::lane::log,
                        [command = std::move(command), event, log] {
                          if (auto result = understudy::run_command(command); !result.succeeded)
                            log->write(understudy::severity::warning, "hook_failed",
                                       {{"hook", event}, {"reason", result.reason}});
                        },
                        {}, {});
  }

  guard::config settings_;
  std::shared_ptr<understudy::executor> hook_executor_;
  /// The failure reason of each failing check, keyed by check name.
  std::map<std::string, std::string> failing_checks_;
  std::optional<role> last_hook_role_;
};

}  // namespace

caf::actor spawn_hook_runner(caf::actor_system& system, understudy::node_ptr node,
                             const config& settings,
                             std::shared_ptr<understudy::executor> hook_executor) {
  return system.spawn<hook_runner>(std::move(node), settings, std::move(hook_executor));
}

understudy::active_passive::fence_function make_fence(
    const understudy::node_ptr& node, const config& settings,
    std::shared_ptr<understudy::executor> hook_executor) {
  if (settings.hooks.fence.empty()) return {};
  return [node, settings, hook_executor = std::move(hook_executor)](
             const understudy::active_passive::fence_request& request, caf::actor receiver,
             understudy::active_passive::fence_callback callback) {
    auto argv = settings.hooks.fence;
    argv.push_back(request.victim);
    auto command =
        hook_command(*node, settings, std::move(argv), "fence", request.epoch, request.reason);
    command.environment.push_back("UNDERSTUDY_VICTIM=" + request.victim);
    auto result = std::make_shared<understudy::command_result>();
    // Use a different lane from the other hooks, so that a slow hook cannot delay fencing.
    hook_executor->run(
        understudy::lane::bulk,
        [command = std::move(command), result] { *result = understudy::run_command(command); },
        std::move(receiver), understudy::task{[result, callback = std::move(callback)] {
          callback(result->succeeded, result->reason);
        }});
  };
}

}  // namespace guard
