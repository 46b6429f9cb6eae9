#pragma once
/// Schedules the periodic tasks of a service, such as expiring keys. The service's replication
/// pattern, such as leader-follower, decides on which replica the tasks run.

#include "actors/replication/replica/scheduling/request_queue.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/service/execute.hpp"

#include <functional>
#include <optional>
#include <string>

namespace understudy {

using periodic_task_executor =
    std::function<std::optional<periodic_task_result>(const service::periodic_task&)>;

/// One partition's copy of a periodic task. The captures of the copy belong to that partition.
struct partition_task {
  service::periodic_task definition;
  std::string last_error = {};

  /// Passes a copy of the task to `execute`, and keeps the copy only if it has run. A run whose
  /// changes are discarded thus does not move its cursor. Logs why a run in the replica group
  /// `group` has failed, unless the last one failed alike.
  std::optional<periodic_task_result> run(const node_context& node, const std::string& group,
                                          const periodic_task_executor& execute);
};

/// Calls `run` for each periodic task of `svc` at the task's interval, or sooner while the task
/// reports more work. If `run` returns nullopt, the task is not scheduled again. `group` names the
/// replica group in log messages. Each run waits for its turn in `queue`, which `self` must own.
void start_periodic_tasks(node_actor& self, request_queue& queue, const service& svc,
                          const std::string& group, periodic_task_executor run);

}  // namespace understudy
