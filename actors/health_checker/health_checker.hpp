#pragma once
/// The actor that runs periodic health checks and reports state changes.
///
/// The checker owns the check history of each target. The checker probes every target at startup
/// and then once per interval, through the `prober` interface. Each target's second probe has a
/// different delay within the first interval, so that the targets are not all probed at the same
/// time from then on.
///
/// The checker sends check_changed to the `watcher` actor whenever a target's state changes,
/// including the first result, and sends nothing while the state is unknown. The checker stops with
/// the parent actor or on any exit message.
///
/// Timers use the node's monotonic clock. A late timer delays one probe but does not shift the
/// schedule.

#include "runtime/health_checks/health_check.hpp"
#include "runtime/node/context.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <memory>
#include <string>
#include <vector>

namespace understudy {

/// Sent by the health checker to the watcher when the state of a target changes.
struct check_changed {
  std::string target;
  check_state state = check_state::unknown;
  /// The probe failure that caused the change, for example "connection refused". Empty if the
  /// target is up.
  std::string reason;
};

caf::actor spawn_checker(caf::actor_system& system, node_ptr node, std::shared_ptr<prober> prober,
                         std::vector<check_target> targets, caf::actor watcher);

}  // namespace understudy
