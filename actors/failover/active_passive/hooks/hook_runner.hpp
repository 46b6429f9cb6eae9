#pragma once
/// The actor that connects an active-passive group to the operator's health checks and hooks, and
/// the supervision tree around it. `guard` and its simulation share this code.
///
/// The actor receives check_changed from the health checker. Once every check has a result, the
/// actor sends health_changed to the role supervisor. Until then, the node is ineligible.
///
/// The actor receives role_changed and peer_ran_hook from the group, and runs the hooks that
/// hook_rules.hpp makes due. It reports a failing hook by a notice and by metrics, and the hook
/// `active` also by workload_changed and hook_progress. At a shutdown, the actor completes the hook
/// that is due, without retries.
///
/// The actor also looks for the hooks' programs every few seconds. It reports a missing one by a
/// notice, and that of `fence` or `active` also by hook_obstacle_changed.
///
/// The group waits for no hook except `fence`, which runs beside the other hooks.

#include "actors/failover/active_passive/group.hpp"
#include "actors/failover/active_passive/hooks/hook_rules.hpp"
#include "runtime/health_checks/health_check.hpp"
#include "runtime/ports/prober.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace understudy::active_passive {

/// The port through which the hooks run.
class hook_executor {
 public:
  /// Receives the outcome. The text of a failure is a short cause, such as "exit code 1".
  using callback = std::function<void(const status&)>;

  virtual ~hook_executor() = default;
  /// Starts a hook without blocking, and runs `on_done` in the context of `receiver` when the hook
  /// has ended, or has been killed after its timeout. A fence does not wait for other hooks.
  virtual void run(const hook_call& call, caf::actor receiver, callback on_done) = 0;
  /// Looks for the program of a hook without running it or blocking. `on_done` receives a
  /// failure if the program could not be started.
  virtual void find_program(hook_kind kind, caf::actor receiver, callback on_done) = 0;
};

/// The health checks and the hooks of one node.
struct hooks_and_checks {
  std::vector<check_target> checks = {};
  std::shared_ptr<understudy::prober> prober = {};
  std::set<hook_kind> hooks = {};  ///< The configured hooks.
  duration hook_timeout = std::chrono::seconds{5};
  std::shared_ptr<hook_executor> executor = {};
};

/// Returns the hook runner, the health checker and the role supervisor of the group `settings`, for
/// a supervisor with the strategy rest_for_one. `spawn_group` receives the completed settings, and
/// returns the result of spawn_role_supervisor().
std::vector<child_spec> guarded_group_children(
    const node_ptr& node, group settings, hooks_and_checks guard,
    std::function<caf::actor(caf::actor_system&, group)> spawn_group);

}  // namespace understudy::active_passive
